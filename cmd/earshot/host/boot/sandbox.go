package boot

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"earshot/cmd/earshot/host/units"
	"earshot/internal/text/shell"
	"earshot/nft/spec"
)

const sandboxProperties = "ProtectSystem,ProtectHome,PrivateTmp,ReadWritePaths,BindPaths,BindReadOnlyPaths," +
	"StateDirectory,RuntimeDirectory,CacheDirectory,LogsDirectory"

// A need is a path that the agent must reach.
type need struct {
	key, path string
	writes    bool // to this folder
}

// sandbox finds paths of the config that the agent's unit keeps from it.
func (m machine) sandbox(unit units.Properties) (findings []spec.Finding) {
	severity := spec.Fail
	if unit["UnitFileState"] != "enabled" { // the agent may be started in another way
		severity = spec.Warn
	}
	file, _ := filepath.Abs(m.cfg.File)
	for _, n := range []need{
		{"data_dir", m.cfg.DataDir, true}, {"the folder of socket", filepath.Dir(m.cfg.Socket), true},
		{"key_file", m.cfg.KeyFile, false}, {"the config", file, false},
	} {
		if why, fix := n.refused(unit); why != "" {
			findings = append(findings, spec.Finding{Severity: severity, What: fmt.Sprintf("%s, %s, %s", n.key, n.path, why), Fix: fix})
		}
	}
	if below(resolved(m.cfg.DataDir), "/run", "/dev/shm") {
		findings = append(findings, spec.Finding{
			Severity: spec.Warn, What: "data_dir, " + m.cfg.DataDir + ", is erased at each boot", Fix: "stop the agent, move the folder to a disk, and change data_dir",
		})
	}
	return findings
}

// refused says why a unit's sandbox refuses a need, or "".
func (n need) refused(unit units.Properties) (why, fix string) {
	path := resolved(n.path)
	bound := paths(unit, "BindPaths", "")
	if !n.writes {
		bound = append(bound, paths(unit, "BindReadOnlyPaths", "")...)
	}
	allow := func(lines ...string) string {
		command := addToUnit("paths.conf", append([]string{"[Service]"}, lines...)...)
		if n.writes { // systemd does not start a unit whose path is missing
			command = "sudo mkdir -p -m 700 " + shell.Quote(path) + " && " + command
		}
		return command
	}
	home, protectHome := below(path, "/home", "/root", "/run/user"), unit["ProtectHome"]
	switch {
	case below(path, bound...) && (!home || protectHome != "yes"):
		return "", ""
	case below(path, "/tmp", "/var/tmp") && unit["PrivateTmp"] != "no":
		return "is hidden from " + unit["Id"] + " by PrivateTmp=", "move it out of the temporary folders, and change the config"
	case home && (protectHome == "yes" || protectHome == "tmpfs"):
		bind := "BindReadOnlyPaths="
		if n.writes {
			bind = "BindPaths="
		}
		return "is hidden from " + unit["Id"] + " by ProtectHome=", allow("ProtectHome=tmpfs", bind+unitWord(path, `:`))
	}
	readOnly := map[string][]string{"strict": {"/"}, "full": {"/usr", "/boot", "/efi", "/etc"}, "yes": {"/usr", "/boot", "/efi"}}[unit["ProtectSystem"]]
	writable := slices.Concat([]string{"/dev", "/tmp", "/var/tmp"}, paths(unit, "ReadWritePaths", ""),
		paths(unit, "StateDirectory", "/var/lib"), paths(unit, "RuntimeDirectory", "/run"),
		paths(unit, "CacheDirectory", "/var/cache"), paths(unit, "LogsDirectory", "/var/log"))
	if home && protectHome == "no" {
		writable = append(writable, path)
	}
	if n.writes && (home || below(path, readOnly...)) && !below(path, writable...) {
		return "is read-only for " + unit["Id"] + ", whose ReadWritePaths= lacks it", allow("ReadWritePaths=" + unitWord(path, ""))
	}
	return "", ""
}

// paths reads a property that lists paths, which may be relative to a folder.
func paths(unit units.Properties, key, folder string) (all []string) {
	for _, item := range unit.List(key) {
		item = strings.TrimLeft(item, "-+")
		if parts := strings.Split(item, ":"); strings.HasPrefix(key, "Bind") { // source:destination:options
			item = parts[min(1, len(parts)-1)]
		}
		all = append(all, resolved(filepath.Join(folder, item)))
	}
	return all
}

// resolved is a path without symbolic links, as far as it exists.
func resolved(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolved(parent), filepath.Base(path))
	}
	return path
}

func below(path string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool {
		return strings.HasPrefix(path+"/", strings.TrimSuffix(folder, "/")+"/")
	})
}

// unitWord writes a path as one word of a unit file. Some settings have more characters that divide words.
func unitWord(path, dividers string) string {
	path = strings.ReplaceAll(path, "%", "%%")
	if strings.ContainsAny(path, " \t\n\"'\\"+dividers) {
		return strconv.Quote(path)
	}
	return path
}
