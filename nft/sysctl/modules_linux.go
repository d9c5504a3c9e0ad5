package sysctl

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// ModuleHint says how to get a missing feature: load its missing modules, or use another kernel. Try the feature first,
// so that the kernel has loaded the modules that it can find.
func ModuleHint(kernel string, modules ...string) string {
	return moduleHint(os.DirFS("/sys/module"), kernel, modules)
}

func moduleHint(loaded fs.FS, kernel string, modules []string) string {
	missing := slices.DeleteFunc(slices.Clone(modules), func(name string) bool {
		_, err := fs.Stat(loaded, name)
		return err == nil
	})
	switch len(missing) {
	case 0:
		return "use " + kernel
	case 1:
		return fmt.Sprintf("load its module (modprobe %s), or use %s", missing[0], kernel)
	}
	return fmt.Sprintf("load its modules (modprobe -a %s), or use %s", strings.Join(missing, " "), kernel)
}
