package firewall

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"

	"earshot/hashmode"
)

// Firewalld compares what firewalld allows at present with its permanent configuration.
type Firewalld struct {
	run                Run
	runtime, permanent map[string]section // by zone
	answers            map[string]string  // firewall-cmd is slow
}

// A section has the words of each line of a zone or a service. A rich rule is one word.
type section map[string][]string

// AskFirewalld reads the zones.
func AskFirewalld(ctx context.Context, run Run) *Firewalld {
	f := &Firewalld{run: run, answers: map[string]string{}}
	var asking sync.WaitGroup
	asking.Go(func() { f.runtime = parseSections(run(ctx, "firewall-cmd", "--list-all-zones")) })
	f.permanent = parseSections(run(ctx, "firewall-cmd", "--permanent", "--list-all-zones"))
	asking.Wait()
	return f
}

func parseSections(text string) map[string]section {
	all, s, key := map[string]section{}, section{}, ""
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); {
		case len(words) == 0:
		case line[0] == '\t':
			s[key] = append(s[key], strings.TrimSpace(line))
		case line[0] == ' ':
			var value string
			key, value, _ = strings.Cut(strings.TrimSpace(line), ":")
			s[key] = strings.Fields(value)
		default:
			s = section{}
			all[words[0]] = s
		}
	}
	return all
}

func (f *Firewalld) ask(ctx context.Context, args ...string) string {
	key := strings.Join(args, " ")
	if _, known := f.answers[key]; !known {
		f.answers[key] = strings.TrimSpace(f.run(ctx, append([]string{"firewall-cmd"}, args...)...))
	}
	return f.answers[key]
}

// Silent reports that firewall-cmd has not listed the zones, so Forgets finds nothing.
func (f *Firewalld) Silent() bool { return len(f.runtime) == 0 || len(f.permanent) == 0 }

// Forgets reports whether a zone lets a packet in only until the next reload or boot.
func (f *Firewalld) Forgets(ctx context.Context, p Packet) bool {
	if f.Silent() || p.Interface == "" {
		return false
	}
	nowZone, laterZone := zoneWith(f.runtime, p.Interface), zoneWith(f.permanent, p.Interface)
	if nowZone != "" && laterZone == "" { // NetworkManager's profile may name the zone
		laterZone = f.ask(ctx, "--permanent", "--get-zone-of-interface="+p.Interface)
	}
	now, later := f.grants(ctx, f.runtime, nowZone, p), f.grants(ctx, f.permanent, laterZone, p)
	opens := func(g grant) bool { return f.opens(ctx, g, p.Ports) }
	return slices.ContainsFunc(now, func(g grant) bool { return !slices.Contains(later, g) && opens(g) }) && !slices.ContainsFunc(later, opens)
}

// A grant is one item of a zone or a service, such as "ports" and "80/tcp".
type grant struct{ key, value string }

func zoneWith(zones map[string]section, iface string) string {
	for name, z := range zones {
		if slices.Contains(z["interfaces"], iface) {
			return name
		}
	}
	return ""
}

// grants lists what the zones allow that may get a packet: the zones of its source, or else the zone of its interface.
func (f *Firewalld) grants(ctx context.Context, zones map[string]section, zone string, p Packet) (all []grant) {
	for _, z := range zones {
		for _, source := range z["sources"] {
			switch fromAddress(source)(p) {
			case yes:
				return z.grants(p)
			case maybe:
				all = append(all, z.grants(p)...)
			}
		}
	}
	if zone == "" {
		zone = f.ask(ctx, "--get-default-zone")
	}
	return append(all, zones[zone].grants(p)...)
}

var (
	richSource  = regexp.MustCompile(`source address="([^"]+)"`)
	richService = regexp.MustCompile(`service name="([^"]+)"`)
	richPort    = regexp.MustCompile(` port port="([^"]+)" protocol="([^"]+)"`)
	richOther   = regexp.MustCompile(` (protocol value|icmp-type name)="`)
)

func (s section) grants(p Packet) (all []grant) {
	for _, key := range []string{"target", "ports", "protocols", "services", "includes"} {
		for _, value := range s[key] {
			all = append(all, grant{key, value})
		}
	}
	for _, rule := range s["rich rules"] {
		source, service, port := richSource.FindStringSubmatch(rule), richService.FindStringSubmatch(rule), richPort.FindStringSubmatch(rule)
		switch {
		case !strings.Contains(rule, " accept"), source != nil && fromAddress(source[1])(p) == no:
		case service != nil:
			all = append(all, grant{"services", service[1]})
		case port != nil:
			all = append(all, grant{"ports", port[1] + "/" + port[2]})
		case !richOther.MatchString(rule) || strings.Contains(rule, `value="`+p.Ports.Protocol):
			all = append(all, grant{"target", "ACCEPT"})
		}
	}
	return all
}

func (f *Firewalld) opens(ctx context.Context, g grant, ports hashmode.Ports) bool {
	switch g.key {
	case "target":
		return g.value == "ACCEPT"
	case "protocols":
		return g.value == ports.Protocol
	case "ports":
		numbers, protocol, _ := strings.Cut(g.value, "/")
		return protocol == ports.Protocol && portsIn(ports.First, ports.Last, strings.Replace(numbers, "-", ":", 1)) != no
	}
	service := parseSections(f.ask(ctx, "--info-service="+g.value))[g.value]
	return slices.ContainsFunc(service.grants(Packet{}), func(g grant) bool { return f.opens(ctx, g, ports) })
}
