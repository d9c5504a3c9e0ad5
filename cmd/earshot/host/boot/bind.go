package boot

import (
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"earshot/cmd/earshot/host/units"
	"earshot/nft/spec"
)

// binds finds servers that are bound to a virtual IP. At boot they start before the address is there.
func (m machine) binds() (findings []spec.Finding) {
	if !m.system {
		return nil
	}
	for _, d := range m.cfg.Services {
		vip := d.Address.Addr()
		key := nonlocalBind(vip)
		i := slices.IndexFunc(m.sockets, func(s units.Socket) bool {
			return s.Address.Addr() == vip && s.Serves(d) && !s.FreeBind && !m.followsAddresses(s)
		})
		if i < 0 || m.cfg.StartedByRole(d) {
			continue
		}
		why := key + " is off"
		switch on := strings.TrimSpace(m.read("/proc/sys/"+strings.ReplaceAll(key, ".", "/"))) == "1"; {
		case on && (!m.Runs() || m.setAtBoot(key)): // without systemd it is unknown what sets it
			continue
		case on:
			why = key + " is on only until then"
		}
		findings = append(findings, spec.Finding{
			Service: d.Name, Severity: spec.Warn,
			What: fmt.Sprintf("%s: its server is bound to %s, and may fail at the next boot: %s", m.sockets[i].Port(), vip, why),
			Fix:  AllowBind(vip),
		})
	}
	return findings
}

func nonlocalBind(family netip.Addr) string {
	if family.Is6() {
		return "net.ipv6.ip_nonlocal_bind"
	}
	return "net.ipv4.ip_nonlocal_bind"
}

// AllowBind is the command after which a server can bind to a virtual IP that the machine lacks, also at a boot.
func AllowBind(vip netip.Addr) string {
	// The name comes last, so that no other file overrides it.
	return fmt.Sprintf("echo %s=1 | sudo tee -a /etc/sysctl.d/zz-earshot.conf && sudo sysctl -w %[1]s=1", nonlocalBind(vip))
}

var bindDynamic = regexp.MustCompile(`(?m)^\s*bind-dynamic\b`)

// followsAddresses reports whether a server binds to addresses as they appear, and so needs none to start.
func (m machine) followsAddresses(s units.Socket) bool {
	switch program, _, _ := strings.Cut(strings.NewReplacer("@", ".", "-", ".").Replace(m.UnitOf(s)), "."); program {
	case "named", "bind9", "ntp", "ntpd", "ntpsec":
		return true
	case "dnsmasq":
		return slices.ContainsFunc(append(m.glob("/etc/dnsmasq.d/*"), "/etc/dnsmasq.conf"), func(file string) bool {
			return bindDynamic.MatchString(m.read(file))
		})
	}
	return false
}

func (m machine) glob(pattern string) []string {
	files, _ := filepath.Glob(filepath.Join(m.Root, pattern)) // the patterns are valid
	for i := range files {
		files[i] = strings.TrimPrefix(files[i], m.Root)
	}
	return files
}

// setAtBoot reports whether a setting is 1 after a boot: see sysctl.d(5). systemd reads /etc/sysctl.conf only
// through a link in that folder.
func (m machine) setAtBoot(key string) (on bool) {
	byName := map[string]string{}
	for _, folder := range []string{"/lib", "/usr/lib", "/usr/local/lib", "/etc"} {
		for _, file := range m.glob(folder + "/sysctl.d/*.conf") {
			byName[filepath.Base(file)] = file
		}
	}
	var lines []string
	for word := range strings.FieldsSeq(m.read("/proc/cmdline")) {
		lines = append(lines, strings.TrimPrefix(word, "sysctl."))
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		lines = append(lines, strings.Split(m.read(byName[name]), "\n")...)
	}
	if strings.Contains(m.read("/etc/ufw/ufw.conf"), "\nENABLED=yes") {
		lines = append(lines, strings.Split(m.read("/etc/ufw/sysctl.conf"), "\n")...)
	}
	for _, line := range lines {
		name, value, assigns := strings.Cut(line, "=")
		name = strings.ReplaceAll(strings.TrimPrefix(strings.TrimSpace(name), "-"), "/", ".")
		if matches, _ := filepath.Match(name, key); matches && assigns {
			on = strings.TrimSpace(value) == "1"
		}
	}
	return on
}
