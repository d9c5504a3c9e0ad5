package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

// roleTry is the role of the child process that tries whether namespaces work.
const roleTry = "try"

var errNamespaces = errors.New("this user cannot create network namespaces here")

// exitNoRules is the exit status of that child if the kernel refuses a rule.
const exitNoRules = 3

// preflight returns an error with a hint if a lab cannot work here.
func preflight(agents bool) error {
	root := os.Geteuid() == 0
	if agents && !root && testing.Testing() {
		return errors.New("they need root: run sudo make integration, or make test without root")
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Args[0] = rolePrefix + roleTry
	cmd.SysProcAttr = namespaceAttr()
	out, err := cmd.Output()
	switch {
	case err == nil:
		return nil
	case cmd.ProcessState.ExitCode() == exitNoRules:
		if !agents {
			return nil
		}
		return fmt.Errorf("the kernel refuses nf_tables rules that change packets (%s)\n"+
			"hint: run it as root, outside a user namespace, on a kernel with nf_tables", bytes.TrimSpace(out))
	}
	return fmt.Errorf("%w (%w)\n%s", errNamespaces, err, namespaceHint(root, readSysctl))
}

// tryNamespaces is the child process. AppArmor can let a user create namespaces and still forbid to
// use them.
func tryNamespaces() int {
	if unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") != nil {
		return exitFailed
	}
	if canLoadModules() {
		return 0
	}
	if err := tryRule(); err != nil {
		fmt.Println(err)
		return exitNoRules
	}
	return 0
}

// canLoadModules reports whether this is the machine's root on a kernel with modules. Trying a rule
// would load some, and tests of a first start need them unloaded.
func canLoadModules() bool {
	_, err := os.Stat("/proc/modules")
	return err == nil && testenv.Capable(unix.CAP_NET_ADMIN)
}

// tryRule adds `ip ttl set 64` to the child's own namespace. Newer kernels refuse such rules in a user
// namespace. It uses none of Earshot's code, so a bug there cannot skip the tests.
func tryRule() error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "try"})
	conn.AddRule(&nftables.Rule{Table: table, Chain: conn.AddChain(&nftables.Chain{Table: table, Name: "try"}), Exprs: []expr.Any{
		&expr.Immediate{Register: 1, Data: []byte{64}},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 8, Len: 1},
	}})
	return conn.Flush()
}

// namespaceHint names the settings that have to change.
func namespaceHint(root bool, sysctl func(name string) string) string {
	if root {
		return "hint: root lacks CAP_SYS_ADMIN here; in a container, start it with --privileged"
	}
	var changes []string
	for _, s := range []struct{ name, bad, good string }{
		{"user.max_user_namespaces", "0", "10000"},
		{"kernel.unprivileged_userns_clone", "0", "1"},
		{"kernel.apparmor_restrict_unprivileged_userns", "1", "0"},
	} {
		if sysctl(s.name) == s.bad {
			changes = append(changes, "  sudo sysctl "+s.name+"="+s.good)
		}
	}
	if len(changes) == 0 {
		return "hint: run it as root. No sysctl forbids user namespaces, so a container or a security\n" +
			"module does. Start a container with --privileged."
	}
	return "hint: run it as root, or allow user namespaces:\n" + strings.Join(changes, "\n")
}

// readSysctl reads a setting. It is empty if this kernel does not have it.
func readSysctl(name string) string {
	text, _ := os.ReadFile("/proc/sys/" + strings.ReplaceAll(name, ".", "/"))
	return strings.TrimSpace(string(text))
}
