package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/hashmode"
	"earshot/nft"
	specpkg "earshot/nft/spec"
)

// The ways to decide about a frame, and the plain drops with which they are compared.
const (
	wayXDPDrop     = "drop by XDP"
	wayIngressDrop = "drop at netdev ingress"
	wayMangleDrop  = "drop by iptables, mangle"
	wayNFTDrop     = "drop by nft, prerouting"
	wayNothing     = "no rules"
	wayConntrack   = "connection tracking alone"
	wayEarshot     = "Earshot"
	wayNoKeeping   = "Earshot, keep_syns: 0"
	wayAgent       = "Earshot while its agent listens"
	wayCard        = "Earshot, frames of a card"
	wayXDP         = "the same with xdp: true"
	wayPorts       = "Earshot, 1,000 ports"
	wayServices    = "Earshot, 50 services of 10 ports"
	wayXTCluster   = "xt_cluster recipe"
	wayPacemaker   = "Pacemaker's nft rules"
)

const (
	frameDevice = "eth1"
	frameSeed   = 0x6ea45407
	framePort   = 80
	frameBudget = 2000 // the default of keep_syns
)

// frameWay is a node with one kind of rules.
type frameWay struct {
	name     string
	base     string // the plain drop at the same hook; "": this way is one
	rules    func(context.Context, *lab.Namespace) error
	to       []netip.AddrPort  // the servers of the clients
	services []specpkg.Service // of Earshot
	keepSYNs int               // its budget
	card     bool              // the frames come as from a network card
	// owns reports whether the node answers a client. Without it, all frames are of each kind.
	owns  func(from, to netip.AddrPort) bool
	kinds []frameKind // nil: all

	node  *lab.Namespace
	plane *nft.Plane // of Earshot's ways
	end   func()     // before the plane is closed
	sends [frameKinds]*frameSend
	took  [frameKinds][]float64 // ns per frame in each round
}

// frameWays returns all ways. Each node owns a third of the buckets, or is the first of three
// nodes.
func frameWays() []*frameWay {
	// The other two also use a hash of the address.
	byAddress := hashmode.Spec{Mode: hashmode.SourceIP, Buckets: frameNodes, Seed: frameSeed}
	first := func(from, _ netip.AddrPort) bool { return byAddress.Bucket(from, 0) == 0 }
	one := []netip.AddrPort{netip.AddrPortFrom(shared, framePort)}
	foreign, own := []frameKind{foreignFrames}, []frameKind{openingFrames, knownFrames}
	return []*frameWay{
		{name: wayXDPDrop, card: true, rules: byXDP(xdpDrop), to: one, kinds: foreign},
		{name: wayIngressDrop, rules: dropAtIngress, to: one, kinds: foreign},
		earshotWay(wayEarshot, 1, 1),
		withoutKeeping(earshotWay(wayNoKeeping, 1, 1)),
		withAgent(earshotWay(wayAgent, 1, 1)),
		ofCard(earshotWay(wayCard, 1, 1), false),
		ofCard(earshotWay(wayXDP, 1, 1), true),
		earshotWay(wayPorts, 1, 1000),
		earshotWay(wayServices, 50, 10),
		{name: wayMangleDrop, rules: dropByIPTables, to: one, kinds: foreign},
		{name: wayXTCluster, base: wayMangleDrop, rules: xtClusterRules, to: one, owns: first},
		{name: wayNFTDrop, rules: dropByNFT, to: one, kinds: foreign},
		{name: wayPacemaker, base: wayNFTDrop, rules: pacemakerRules, to: one, owns: first},
		{name: wayNothing, rules: func(_ context.Context, n *lab.Namespace) error { return sharedHere(n) }, to: one, kinds: own},
		{name: wayConntrack, rules: trackAlone, to: one, kinds: own},
	}
}

// earshotWay has services, each with an address and ports of its own.
func earshotWay(name string, services, ports int) *frameWay {
	spec := hashmode.Spec{Mode: hashmode.SourceIPSourcePort, Buckets: buckets, Seed: frameSeed}
	own := thirdOf(spec.Buckets, 0)
	w := &frameWay{
		name: name, base: wayIngressDrop, keepSYNs: frameBudget,
		owns: func(from, _ netip.AddrPort) bool { return own.Has(spec.Bucket(from, framePort)) },
	}
	var all []specpkg.Service
	mac, _ := net.ParseMAC(clusterMAC)
	for addr := shared; len(all) < services; addr = addr.Next() {
		s := specpkg.Service{
			Name: fmt.Sprint(service, len(all)), Address: addr, Interface: frameDevice, MAC: mac, Hash: spec, Own: own,
			Successor: thirdOf(spec.Buckets, 1),
		}
		for port := uint16(framePort); len(s.Ports) < ports; port++ {
			s.Ports = append(s.Ports, specpkg.Port{Protocol: specpkg.TCP, Number: port})
			w.to = append(w.to, netip.AddrPortFrom(addr, port))
		}
		all = append(all, s)
	}
	w.rules, w.services = w.earshotRules(false), all
	return w
}

func withoutKeeping(w *frameWay) *frameWay {
	w.keepSYNs = 0
	return w
}

// withAgent listens to the network and watches the rules, as an agent does.
func withAgent(w *frameWay) *frameWay {
	rules := w.rules
	w.rules = func(ctx context.Context, n *lab.Namespace) error {
		if err := rules(ctx, n); err != nil {
			return err
		}
		w.beside(ctx, func(ctx context.Context) error { return w.plane.Network().Run(ctx, []string{frameDevice}) },
			func(ctx context.Context) error { return w.plane.Watch(ctx, func() {}) })
		return nil
	}
	return w
}

// ofCard gives a way foreign frames as from a network card.
func ofCard(w *frameWay, xdp bool) *frameWay {
	w.card, w.base, w.kinds = true, wayXDPDrop, []frameKind{foreignFrames}
	w.rules = w.earshotRules(xdp)
	if !xdp {
		rules := w.rules
		w.rules = func(ctx context.Context, n *lab.Namespace) error {
			return errors.Join(byXDP(xdpPass)(ctx, n), rules(ctx, n))
		}
	}
	return w
}

func thirdOf(buckets, first int) hashmode.Set {
	var s hashmode.Set
	for b := first; b < buckets; b += frameNodes {
		s.Add(hashmode.Bucket(b))
	}
	return s
}

// dropping installs a chain that drops everything.
func dropping(family nftables.TableFamily, chain *nftables.Chain, before ...expr.Any) error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	chain.Table, chain.Type = c.AddTable(&nftables.Table{Name: "bench", Family: family}), nftables.ChainTypeFilter
	c.AddChain(chain)
	c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: append(before, &expr.Verdict{Kind: expr.VerdictDrop})})
	return c.Flush()
}

func dropAtIngress(_ context.Context, n *lab.Namespace) error {
	return n.Do(func() error {
		return dropping(nftables.TableFamilyNetdev, &nftables.Chain{
			Name: "drop", Hooknum: nftables.ChainHookIngress, Priority: nftables.ChainPriorityRef(-500), Device: frameDevice,
		})
	})
}

func dropByNFT(_ context.Context, n *lab.Namespace) error {
	return n.Do(func() error {
		return dropping(nftables.TableFamilyIPv4, &nftables.Chain{
			Name: "drop", Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityMangle,
		})
	})
}

// frameLease is longer than a round takes on a busy machine. Packets renew it, as those of the agent do.
const frameLease = time.Minute

// frameLife is how long the virtual IPs last without an agent that renews them.
const frameLife = time.Hour

// earshotRules installs Earshot's rules with a lease.
func (w *frameWay) earshotRules(xdp bool) func(context.Context, *lab.Namespace) error {
	return func(ctx context.Context, n *lab.Namespace) error {
		return n.Do(func() (err error) {
			if w.plane, err = nft.Open(slog.New(slog.DiscardHandler), frameLease, frameLife); err != nil {
				return err
			}
			if xdp {
				w.plane.UseXDP()
			}
			rs := specpkg.Ruleset{Index: 1, Services: w.services, QueuePackets: w.keepSYNs > 0, KeepSYNs: w.keepSYNs}
			err = errors.Join(w.plane.Apply(rs), w.renewLease())
			if !xdp || err != nil {
				return err
			}
			if _, err := w.plane.XDP(); err != nil {
				return fmt.Errorf("%s: %w: %w", n.Name, errNoRules, err)
			}
			// Without an agent, XDP soon lets everything pass.
			w.beside(ctx, func(ctx context.Context) error { return w.plane.Watch(ctx, func() {}) })
			return nil
		})
	}
}

// beside runs parts of the agent until the way is closed.
func (w *frameWay) beside(ctx context.Context, parts ...func(context.Context) error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, run := range parts {
		running.Go(func() { _ = run(ctx) })
	}
	w.end = func() { cancel(); running.Wait() }
}

func (w *frameWay) renewLease() error {
	if w.plane == nil {
		return nil
	}
	return w.plane.Lease(time.Now().Add(frameLease))
}

// What an XDP program returns.
const (
	xdpDrop = 1
	xdpPass = 2
)

// byXDP attaches the shortest program there is. A veth takes frames of a card only with a program.
func byXDP(action int32) func(context.Context, *lab.Namespace) error {
	return func(_ context.Context, n *lab.Namespace) error {
		return n.Do(func() error { return attachXDP(frameDevice, asm.Mov.Imm(asm.R0, action), asm.Return()) })
	}
}

func attachXDP(ifname string, code ...asm.Instruction) error {
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.XDP, Instructions: code})
	if err != nil {
		return fmt.Errorf("%w: %w", errNoRules, err)
	}
	defer program.Close()
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return err
	}
	return netlink.LinkSetXdpFdWithFlags(link, program.FD(), unix.XDP_FLAGS_DRV_MODE)
}

// trackAlone turns connection tracking on, which needs a rule that asks for it.
func trackAlone(ctx context.Context, n *lab.Namespace) error {
	return errors.Join(sharedHere(n), command(ctx, n, "nft",
		"table ip track {\n chain forward {\n type filter hook forward priority 0;\n ct state new accept;\n }\n}\n", "-f", "-"))
}

// errNoRules says that this machine does not support some rules.
var errNoRules = errors.New("rules cannot be installed")

// command runs an installed program in the node.
func command(ctx context.Context, n *lab.Namespace, program, stdin string, args ...string) error {
	path, err := lab.FindProgram(program)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", n.Name, errNoRules, err)
	}
	r, err := n.Run(ctx, lab.Command{Path: path, Args: args, Stdin: strings.NewReader(stdin)})
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s: %w: %s %s: %s", n.Name, errNoRules, program, strings.Join(args, " "), lab.LastLine([]byte(r.Stderr)))
	}
	return err
}

// needRuleTools installs the programs that load the peers' rules.
func needRuleTools(log io.Writer) {
	if err := lab.Need(log, map[string]string{"nft": "nftables", "iptables-legacy": "iptables"}); err != nil {
		fmt.Fprintf(log, "bench: WARNING: no comparison with other rulesets, because nft or iptables cannot be installed: %v\n", err)
	}
}

// sharedHere gives the node the virtual IP.
func sharedHere(n *lab.Namespace) error {
	return n.Do(func() error {
		link, err := netlink.LinkByName(frameDevice)
		if err != nil {
			return err
		}
		return netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: shared.AsSlice(), Mask: net.CIDRMask(32, 32)}})
	})
}

func dropByIPTables(ctx context.Context, n *lab.Namespace) error {
	return command(ctx, n, "iptables-legacy", "", "-w", "-t", "mangle", "-A", "PREROUTING", "-i", frameDevice, "-j", "DROP")
}

// xtClusterRules are the example of iptables-extensions(8) with one interface. Node 1 has the first
// third of the hash.
func xtClusterRules(ctx context.Context, n *lab.Namespace) error {
	mangle := []string{"-w", "-t", "mangle", "-A", "PREROUTING", "-i", frameDevice}
	return errors.Join(
		sharedHere(n),
		command(ctx, n, "iptables-legacy", "", append(mangle, "-m", "cluster", "--cluster-total-nodes", fmt.Sprint(frameNodes),
			"--cluster-local-node", "1", "--cluster-hash-seed", fmt.Sprint(frameSeed), "-j", "MARK", "--set-mark", "0xffff")...),
		command(ctx, n, "iptables-legacy", "", append(mangle, "-m", "mark", "!", "--mark", "0xffff", "-j", "DROP")...),
	)
}

// pacemakerRules are the rules of the first node that the resource agent IPaddr2 of ClusterLabs
// installs (resource-agents since June 2026, clusterip_firewall=nft).
func pacemakerRules(ctx context.Context, n *lab.Namespace) error {
	return errors.Join(sharedHere(n), command(ctx, n, "nft", fmt.Sprintf(`table ip IPaddr2 {
	chain prerouting {
		type filter hook prerouting priority mangle;
		iif %q ip daddr %s jhash ip saddr mod %d seed %d offset 1 == 1 meta pkttype set host accept comment "cip-node-1"
		iif %[1]q ip daddr %[2]s drop
	}
}
`, frameDevice, shared, frameNodes, frameSeed), "-f", "-"))
}
