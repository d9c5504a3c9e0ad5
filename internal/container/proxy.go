package container

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"earshot/internal/sockets"
)

// DockerProxy takes the clients of a published port that Docker's DNAT leaves out: other containers, and all of IPv6
// unless the container has such an address.
const DockerProxy = "docker-proxy"

// holders are the engines' programs that hold a published port. A program that is no proxy only reserves it for DNAT.
var holders = map[string]struct {
	proxy  bool
	target func(args []string, p Port) (netip.AddrPort, bool) // nil if its arguments do not tell
}{
	"dockerd":      {},
	"conmon":       {},
	DockerProxy:    {proxy: true, target: dockerTarget},
	"pasta":        {proxy: true, target: pastaTarget},
	"pasta.avx2":   {proxy: true, target: pastaTarget},
	"passt.avx2":   {proxy: true, target: pastaTarget},
	"rootlesskit":  {proxy: true},
	"rootlessport": {proxy: true},
	"slirp4netns":  {proxy: true},
}

// OfEngine reports whether a program holds ports for containers.
func OfEngine(program string) bool {
	_, known := holders[program]
	return known
}

// proxyTarget returns where an engine's proxy passes the clients of a port. Its arguments say so.
func proxyTarget(c census, p Port) (to netip.AddrPort, found bool) {
	for _, process := range c.proxies {
		parse := holders[programOf(process)].target
		if parse == nil || !p.sharesUser(process) {
			continue
		}
		args, _ := process.CmdLine()
		if len(args) == 0 { // the process has ended
			continue
		}
		to, found = parse(args, p)
		if found {
			return to, true
		}
	}
	return netip.AddrPort{}, false
}

// sharesUser reports whether a process runs as the user who holds the port. Anybody can give a program a proxy's name.
func (p Port) sharesUser(process procfs.Proc) bool {
	status, err := process.NewStatus()
	return err == nil && slices.ContainsFunc(p.Own, func(l sockets.Listener) bool {
		return l.Takes(p.At.Addr()) && status.UIDs[0] == uint64(l.User())
	})
}

// values are the arguments that follow an option.
func values(args []string, names ...string) (all []string) {
	for i := 1; i < len(args); i++ {
		if slices.Contains(names, args[i-1]) {
			all = append(all, args[i])
		}
	}
	return all
}

func dockerTarget(args []string, p Port) (netip.AddrPort, bool) {
	value := func(name string) string { return strings.Join(values(args, name), " ") }
	end := func(side string) netip.AddrPort {
		address, _ := netip.ParseAddr(value(side + "-ip"))
		port, _ := portRange(value(side + "-port"))
		return netip.AddrPortFrom(address, port)
	}
	host, to := end("-host"), end("-container")
	return to, value("-proto") == p.Network && host.Port() == p.At.Port() && p.reaches(host.Addr()) && to.IsValid()
}

// reaches reports whether the port's clients reach a socket that is bound to an address.
func (p Port) reaches(bound netip.Addr) bool {
	vip := p.At.Addr()
	return bound == vip || bound.IsUnspecified() && bound.Is4() == vip.Is4() && !p.boundTo(vip)
}

// pastaTarget reads "-t [ADDRESS/]3000-3001[:80-81][,…]".
func pastaTarget(args []string, p Port) (netip.AddrPort, bool) {
	if !strings.Contains(args[0], "pasta") { // as passt, the same program serves a virtual machine
		return netip.AddrPort{}, false
	}
	for _, ports := range values(args, "-"+p.Network[:1], "--"+p.Network+"-ports") {
		reached := !p.boundTo(p.At.Addr())
		if address, rest, bound := strings.Cut(ports, "/"); bound {
			host, _ := netip.ParseAddr(strings.Trim(address, "[]"))
			ports = rest
			reached = p.reaches(host)
		}
		if !reached || strings.Contains(ports, "~") { // that excludes ports
			continue
		}
		for mapping := range strings.SplitSeq(ports, ",") {
			outer, inner, mapped := strings.Cut(mapping, ":")
			first, last := portRange(outer)
			target := first
			if mapped {
				target, _ = portRange(inner)
			}
			if target != 0 && first <= p.At.Port() && p.At.Port() <= last {
				return netip.AddrPortFrom(netip.Addr{}, target+p.At.Port()-first), true
			}
		}
	}
	return netip.AddrPort{}, false
}

// portRange reads "80" or "80-81". Anything else is 0.
func portRange(text string) (first, last uint16) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	a, errA := strconv.ParseUint(from, 10, 16)
	b, errB := strconv.ParseUint(to, 10, 16)
	if errA != nil || errB != nil {
		return 0, 0
	}
	return uint16(a), uint16(b)
}
