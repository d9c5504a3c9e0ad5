package rules

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// features are parts of the kernel that the rules use if they are there.
type features struct {
	queue  spec.QueueKind
	reject bool // for Service.MayRefuse
	count  bool // for Service.CountNew
	egress bool // rules where frames leave an interface
	forget bool // timeouts of our own in conntrack
	log    bool // frames for the agent
	sample bool // handshakes
	write  bool // into packets, which a user namespace may forbid (rule O3)
}

// findNFTables sends a plain request before the first transaction. Otherwise a kernel without nf_tables would seem to
// lack only the first feature.
func (t *Tables) findNFTables() error {
	err := t.lists.Ping()
	switch {
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EPROTONOSUPPORT):
		return &spec.UnsupportedError{Feature: "nf_tables", Needs: "the kernel module nf_tables: modprobe nf_tables"}
	case err != nil:
		return fmt.Errorf("ask nf_tables: %w", err)
	}
	return t.conn.Dial()
}

// findFeatures first tries all features in one transaction, because most kernels have them all. Each trial waits for
// all processors when the kernel rolls it back, and after a crash clients may be waiting for this agent.
func (t *Tables) findFeatures(served bool) features {
	all := append(slices.Concat(requiredFeatures(), writeFeatures()), rejectFeature(), countFeature(), egressFeature(), forgetFeature(), logFeature(), sampleFeature(), renewalFeature())
	queue := spec.QueueNone
	if served && release(5, 16) { // only saves time: an older kernel mostly lacks some of the others
		queue = firstQueue(func(q feature) bool { return t.seeTogether(append(all, q)) })
	}
	has := func(f feature) bool { return t.try(f) == nil }
	if queue == spec.QueueNone {
		t.seeTogether(all)
		if served {
			queue = firstQueue(has)
		}
	}
	return features{queue: queue, reject: has(rejectFeature()), count: has(countFeature()), egress: has(egressFeature()),
		forget: has(forgetFeature()), log: has(logFeature()), sample: has(sampleFeature()), write: has(writeFeatures()[0])}
}

// seeTogether reports whether the kernel has all of the features, and then remembers them.
func (t *Tables) seeTogether(all []feature) bool {
	if err := t.tryTogether(all...); err != nil {
		return false
	}
	t.seenFeatures = all
	return true
}

// firstQueue returns the first kind of queue that works. nf_tables' own comes first, because nft lists it in full.
func firstQueue(works func(feature) bool) spec.QueueKind {
	for _, kind := range []spec.QueueKind{spec.QueueExpression, spec.QueueTarget} {
		if works(queueFeature(kind)) {
			return kind
		}
	}
	return spec.QueueNone
}

// withoutMissingNAT is the ruleset without redirects if the kernel has no NAT. The kernel is asked only when a service
// wants them, because the trial loads modules.
func (t *Tables) withoutMissingNAT(rs spec.Ruleset) spec.Ruleset {
	if slices.ContainsFunc(rs.Services, func(s spec.Service) bool { return s.MayRedirect }) && !t.hasNAT() {
		for i := range rs.Services {
			rs.Services[i].MayRedirect = false
		}
	}
	return rs
}

func redirectFeature() feature {
	own, source := []rule{when(isIP(inet, false), dnatTo(netip.IPv4Unspecified()))}, []rule{when(masquerade())}
	return feature{name: "nf_tables NAT", needs: "a kernel with CONFIG_NFT_NAT and CONFIG_NFT_MASQ", modules: []string{"nft_chain_nat", "nft_nat", "nft_masq"},
		uses: table{family: inet, chains: natChains(own, own, source)}}
}

// supported is the ruleset without what this kernel lacks.
func (f features) supported(rs spec.Ruleset) spec.Ruleset {
	rs.QueuePackets = rs.QueuePackets && f.queue != spec.QueueNone
	rs.Services = slices.Clone(rs.Services)
	for i := range rs.Services {
		s := &rs.Services[i]
		s.MayRefuse = s.MayRefuse && f.reject
		s.Refuse = s.Refuse && f.reject
		s.CountNew = s.CountNew && f.count
	}
	return rs
}

// A feature is a part of the kernel, with a table that uses it.
type feature struct {
	name    string
	needs   string   // such as "Linux 4.9 with CONFIG_NFT_HASH"
	modules []string // that may only have to be loaded
	uses    table
	// confirm is a second trial. It is for a feature that an older kernel silently ignores, or refuses only at the end
	// of a transaction. On the release named by since, and on later ones, the trial is skipped to save time. An older
	// number proves nothing: RHEL's kernels are newer than theirs.
	confirm func(*Tables) error
	since   [2]int
}

// fix says what brings the feature.
func (f feature) fix() string { return sysctl.ModuleHint(f.needs, f.modules...) }

// try returns an error if the kernel lacks a feature.
func (t *Tables) try(f feature) error {
	if slices.ContainsFunc(t.seenFeatures, func(seen feature) bool { return seen.name == f.name }) {
		return nil
	}
	return t.tryTogether(f)
}

// tryTogether makes the tables of features in a transaction whose last request is wrong: it deletes a table
// that does not exist. So the kernel takes all of it back. The features are there if the kernel refuses
// only that request.
func (t *Tables) tryTogether(all ...feature) error {
	const name = "earshot_probe"
	err := t.conn.TransactWith(nil, func(c *nftables.Conn) ([]netlink.Message, error) {
		sets := uint32(0)
		for i, f := range all {
			probe := &nftables.Table{Name: fmt.Sprint(name, i), Family: f.uses.family}
			c.AddTable(probe)
			if f.uses.timeouts != nil {
				addTimeouts(c, probe, f.uses.timeouts)
			}
			for _, s := range f.uses.sets {
				sets++
				if err := addSet(c, probe, s, sets); err != nil {
					return nil, err
				}
			}
			for _, ch := range f.uses.chains {
				addChain(c, probe, ch)
				for _, r := range ch.rules {
					addRule(c, probe, ch, r)
				}
			}
		}
		c.DelTable(&nftables.Table{Name: name, Family: arp})
		return nil, nil
	})
	if err := butLast(err); err != nil {
		return err
	}
	for _, f := range all {
		if f.confirm == nil || release(f.since[0], f.since[1]) {
			continue
		}
		if err := f.confirm(t); err != nil {
			return err
		}
	}
	return nil
}

// butLast returns why the kernel refused a transaction, unless it refused only the last request.
func butLast(err error) error {
	if conn.RefusedOnlyLast(err) {
		return nil
	}
	if cause, ok := errors.AsType[unix.Errno](err); ok {
		return cause
	}
	return err
}

// withRules is a table with a chain that nothing calls.
func withRules(f nftables.TableFamily, sets []set, rules ...rule) table {
	return table{family: f, sets: sets, chains: []chain{{name: "test", rules: rules}}}
}

// withHook is a table with an empty chain at a hook.
func withHook(f nftables.TableFamily, num nftables.ChainHook, device string) table {
	return table{family: f, chains: []chain{{name: "test", hook: &hook{num: num, device: device}}}}
}

// queueFeature is one kind of queue.
func queueFeature(q spec.QueueKind) feature {
	f := feature{name: q.String(), needs: "a kernel with CONFIG_NFT_QUEUE, CONFIG_NFT_LIMIT and CONFIG_NETFILTER_NETLINK_QUEUE",
		modules: []string{"nfnetlink_queue", "nft_limit", "nft_queue"}}
	if q == spec.QueueTarget {
		f.needs, f.modules = "a kernel with CONFIG_NFT_COMPAT and CONFIG_NETFILTER_XT_TARGET_NFQUEUE", []string{"nfnetlink_queue", "nft_limit", "nft_compat", "xt_NFQUEUE"}
	}
	f.uses = withRules(inet, nil, when(more(queueRate, queueRate), drop()), when(toQueue(q, spec.QueueNumber)))
	return f
}

func rejectFeature() feature {
	return feature{name: "nf_tables reject in prerouting", needs: "Linux 5.9 with CONFIG_NFT_REJECT_INET", modules: []string{"nft_reject_inet"},
		since: [2]int{5, 9}, confirm: func(t *Tables) error { return t.tryRejectAt(*nftables.ChainHookPrerouting) },
		uses: withRules(inet, nil, when(isTCP(), rejectReset()), when(rejectUnreachable()))}
}

func countFeature() feature {
	flows := set{name: "flows", key: nftables.TypeMark, size: 16, counter: true}
	spec := hashmode.Spec{Mode: hashmode.SourceIP, Buckets: 16, Seed: 1}
	return feature{name: "nf_tables counters in sets", needs: "Linux 5.7",
		since: [2]int{5, 7}, confirm: func(t *Tables) error { return t.tryExpressionInSet(setExpression) },
		uses: withRules(inet, []set{flows}, when(isIP(inet, false), bucketHash(spec, source(), false), inSet(flows.name), accept()))}
}

func egressFeature() feature {
	return feature{name: "nf_tables netdev egress", needs: "Linux 5.16 with CONFIG_NETFILTER_EGRESS",
		uses: withHook(netdev, *nftables.ChainHookEgress, "lo")}
}

func forgetFeature() feature {
	f := feature{name: "nf_tables timeouts for conntrack", needs: "a kernel with CONFIG_NF_CONNTRACK_TIMEOUT and, before Linux 6.2, CONFIG_NFT_OBJREF",
		modules: []string{"nft_ct"}, uses: withRules(inet, nil, when(setEndedTimeouts()))}
	if !release(6, 2) { // only for the hint: later it is a part of nf_tables
		f.modules = append(f.modules, "nft_objref")
	}
	f.uses.timeouts = timeouts{expr.CtStateTCPTIMEWAIT: 1}
	return f
}

func logFeature() feature {
	return feature{name: "nf_tables log for programs", needs: "a kernel with CONFIG_NFT_LOG and CONFIG_NETFILTER_NETLINK_LOG", modules: []string{"nft_log", "nfnetlink_log"},
		uses: withRules(netdev, nil, when(toAgent()))}
}

// renewalFeature is what packets need to renew the lease.
func renewalFeature() feature {
	uses := withLease(table{family: netdev}, renewalLengths(time.Second))
	return feature{name: "nf_tables rules that renew the lease", needs: "Linux 5.16 with CONFIG_NETFILTER_EGRESS", uses: uses}
}

// release reports whether the running kernel is of a release or a later one. It may only save time or word a
// hint, and never decides that a feature is missing.
func release(major, minor int) bool {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return false
	}
	var x, y int
	if n, _ := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &x, &y); n != 2 {
		return false
	}
	return x > major || x == major && y >= minor
}

// forwards reports whether the node forwards packets that come by an interface of the services, as
// to a container. Only such packets can leave past the other rules. Asking for the lease once more
// makes sending a datagram 5 % slower, so nodes that forward nothing do without.
func (t *Tables) forwards(services []spec.Service) (is bool) {
	err := t.ns.Do(func() error {
		is = slices.ContainsFunc(services, func(s spec.Service) bool {
			v, err := sysctl.Read("net/" + ipVersion(s.Address) + "/conf/" + s.Interface + "/forwarding")
			return err == nil && v != 0
		})
		return nil
	})
	return is && err == nil
}

func ipVersion(a netip.Addr) string {
	if a.Is6() {
		return "ipv6"
	}
	return "ipv4"
}
