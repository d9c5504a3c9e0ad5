package keepalived

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/readiness/health"
	"earshot/internal/container"
	"earshot/nft"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
	"earshot/raftstore/cluster"
)

// Dependents finds what depends on this keepalived although its config does not say so. Each is a TODO. cfg has the
// imported services.
func (d Daemon) Dependents(cfg config.Config) (todo []string) {
	for _, unit := range d.dependents {
		todo = append(todo, unit+" stops with keepalived, or starts it: remove that dependency")
	}
	todo = append(todo, slowStops(d.execStop)...)
	var vips []netip.Addr
	for _, service := range cfg.Services {
		vips = append(vips, service.Address.Addr())
		todo = append(todo, routing(service)...)
		for _, check := range cfg.Checks[service.Name] {
			todo = append(todo, scriptFaults(check)...)
		}
	}
	for _, f := range nft.ProbeSNAT(vips) {
		if f.Severity != spec.OK && f.Err == nil {
			todo = append(todo, f.What)
		}
	}
	slices.Sort(todo)
	return slices.Compact(todo)
}

// stopProgram matches the program of each command in systemd's property ExecStop.
var stopProgram = regexp.MustCompile(`(?m)^\{ path=(\S+)`)

// slowStops finds commands that systemd runs before it ends keepalived. Meanwhile keepalived keeps its addresses, and
// takes over from any master that has stopped.
func slowStops(execStop string) (todo []string) {
	for _, match := range stopProgram.FindAllStringSubmatch(execStop, -1) {
		onlySignals := strings.Contains(filepath.Base(match[1]), "kill")
		if !onlySignals {
			todo = append(todo, Unit+" runs "+match[1]+" before it stops: if that can take more than a second, remove this ExecStop")
		}
	}
	return todo
}

// routing reports an address that may be a gateway: the machine forwards what comes in there to another network.
func routing(service cluster.Definition) []string {
	vip := service.Address.Addr()
	if !forwards(service.Interface, vip) {
		return nil
	}
	all, _ := net.Interfaces() // the caller has listed them, too
	for _, other := range all {
		isOwn := other.Name == service.Interface || other.Flags&net.FlagLoopback != 0
		if !isOwn && !container.IsInnerInterface(other.Name) && hasAddressLike(other, vip) {
			return []string{fmt.Sprintf("this machine routes between %s and %s, so %s may be a gateway. Earshot cannot move a gateway: keep keepalived, unless clients only connect to the address",
				service.Interface, other.Name, vip)}
		}
	}
	return nil
}

func forwards(ifname string, family netip.Addr) bool {
	setting := "net/ipv4/conf/" + ifname + "/forwarding"
	if family.Is6() {
		setting = "net/ipv6/conf/all/forwarding"
	}
	value, _ := sysctl.Read(setting) // a missing interface is reported elsewhere
	return value == 1
}

func hasAddressLike(i net.Interface, family netip.Addr) bool {
	addresses, _ := i.Addrs() // it may be gone
	return slices.ContainsFunc(addresses, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr().IsGlobalUnicast() && p.Addr().Is4() == family.Is4()
	})
}

// aboutKeepalived matches a line of a script that starts, stops or tests keepalived, or reads its state.
var aboutKeepalived = regexp.MustCompile(`(?m)^[^#\n]*(\b(systemctl|service|killall|pkill|pidof|pgrep)\b[^#\n;|&]*\s|init\.d/|/run/)keepalived\b`)

// hiddenFile matches a path that the agent's sandbox hides, unless only output goes there. A test of such a file would
// pass or fail for ever.
var hiddenFile = regexp.MustCompile(`(?m)^(?:[^#\n]*[^>\s]\s+|[^#\n]*[=<("'])?\s*(/(?:tmp|var/tmp|home|root)\b[\w./-]*)`)

// A program is a file that an exec check names.
type program struct {
	path string
	info os.FileInfo
	// script is its text, or "" if it is no script.
	script string
}

func commandOf(check health.Spec) string {
	return check.Target + " " + strings.Join(check.Command, " ")
}

func programsOf(check health.Spec) (all []program) {
	for word := range strings.FieldsSeq(commandOf(check)) {
		info, err := os.Stat(word)
		if !filepath.IsAbs(word) || err != nil || !info.Mode().IsRegular() {
			continue
		}
		p := program{path: word, info: info}
		file, _ := read(word) // a program is too large, or has no such line
		if strings.HasPrefix(file.Text, "#!") || strings.HasSuffix(word, ".sh") {
			p.script = file.Text
		}
		all = append(all, p)
	}
	return all
}

// scriptFaults reads the scripts that an exec check names.
func scriptFaults(check health.Spec) (todo []string) {
	if check.Kind != "exec" {
		return nil
	}
	todo = hiddenFiles(commandOf(check))
	for _, p := range programsOf(check) {
		if aboutKeepalived.MatchString(p.script) {
			todo = append(todo, p.path+" controls or tests keepalived, which will be stopped: write a check that only fails by its exit status")
		}
		todo = append(todo, hiddenFiles(p.script)...)
		// keepalived may have run it as another user.
		othersMayWrite := p.info.Sys().(*syscall.Stat_t).Uid != 0 || p.info.Mode()&0o002 != 0
		if othersMayWrite && (p.script != "" || p.info.Mode()&0o111 != 0) {
			todo = append(todo, p.path+" will run as root, but another user can change it: give it to root")
		}
	}
	return todo
}

// startsServer matches a command that starts a server without systemd: by its program, or by an init script.
var startsServer = regexp.MustCompile(`(?m)^(?:[^#\n]*(?:;|&&|\|\||\bthen|\belse|\bdo))?[ \t]*(?:nohup |sudo )?(?:/\S*/)?` +
	`(?:(nginx|openresty|haproxy|httpd|apache2|dnsmasq)(?: +-[cfpD]\b[^;&|\n]*)?|(apachectl|apache2ctl|init\.d/[\w.-]+) +(?:-k +)?(?:re)?start)[ \t]*(?:$|[;&>#])`)

// Notes name the checks that start a dead server again. The agent's sandbox keeps them from that.
func Notes(cfg config.Config) (notes []string) {
	for _, service := range cfg.Services {
		for _, check := range cfg.Checks[service.Name] {
			if check.Kind != "exec" {
				continue
			}
			for _, p := range programsOf(check) {
				if startsServer.MatchString(p.script) {
					notes = append(notes, p.path+" seems to start a dead server, which a check cannot do in the agent's sandbox: "+
						"give the server's unit Restart=always, or start it with systemctl")
				}
			}
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

func hiddenFiles(script string) (todo []string) {
	for _, match := range hiddenFile.FindAllStringSubmatch(script, -1) {
		todo = append(todo, "a check uses "+match[1]+", which the agent's sandbox hides: move the file to /run or /etc")
	}
	return todo
}
