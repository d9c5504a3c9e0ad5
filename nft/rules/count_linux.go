package rules

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// NewFlows returns how many flows have begun, by service and bucket, for the services that count
// them. A count starts from zero when its bucket comes to this node, and when somebody has removed
// the rules. While the rules change, some buckets may be missing. A service that this kernel cannot
// count is missing, too.
func (t *Tables) NewFlows(services []spec.Service) (map[string]map[hashmode.Bucket]uint64, error) {
	serviceOf := map[string]string{} // by set
	for _, s := range services {
		if s.CountNew && t.can.count {
			serviceOf[setNew(s.Name)] = s.Name
		}
	}
	if len(serviceOf) == 0 {
		return nil, nil
	}
	counts := map[string]map[hashmode.Bucket]uint64{}
	err := t.counters.Read(func(c *nftables.Conn) error {
		present, err := presentFamilies(c)
		if err != nil || !slices.Contains(present, inet) {
			return err
		}
		sets, err := c.GetSets(tableOf(inet))
		if err != nil {
			return err
		}
		for _, s := range sets {
			service, ok := serviceOf[s.Name]
			if !ok {
				continue
			}
			elements, err := c.GetSetElements(s)
			if err != nil {
				return err
			}
			counts[service] = countsOf(elements)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read counters of new flows: %w", err)
	}
	return counts, nil
}

func countsOf(elements []nftables.SetElement) map[hashmode.Bucket]uint64 {
	counts := map[hashmode.Bucket]uint64{}
	for _, e := range elements {
		if len(e.Key) == 4 && e.Counter != nil {
			counts[hashmode.Bucket(binary.NativeEndian.Uint32(e.Key))] = e.Counter.Packets
		}
	}
	return counts
}

// reasonOf reads from a rule's comment why it counts packets. It is empty for test frames, ARP and
// neighbour discovery, which are no client's.
func reasonOf(comment string) spec.Reason {
	for _, known := range []struct {
		begin  string
		reason spec.Reason
	}{
		{"foreign bucket", spec.Foreign},
		{"SYN-ACK: another node's bucket", spec.Foreign},
		{"sent from another node's bucket", spec.Foreign},
		{"another node is active", spec.Foreign},
		{"heard by the service's interface, too", spec.Foreign},
		{"no lease", spec.NoLease},
		{"inherit: ", spec.OldFlow},
		{"take: ", spec.OldFlow},
		{"drain: ", spec.OldFlow},
		{"doubt: ", spec.OldFlow},
		{"ended here", spec.OldFlow},
		{"half open here", spec.OldFlow},
		{"of a flow that a peer has", spec.OldFlow},
		{"sent to a client that a peer has", spec.OldFlow},
		{"ICMP error about no flow here", spec.OldFlow},
		{"held: more than ", spec.Overload},
		{"not held: ", spec.Overload},
		{"held: ", spec.Queued},
		{whyKept, spec.Kept},
		{"nobody can serve it", spec.Refused},
		{whyClosed, spec.Closed},
		{whyRelayed, spec.Relayed},
		{whyCopied, spec.Copied},
		{whyNotCopied, spec.CopyLimit},
	} {
		if strings.HasPrefix(comment, known.begin) {
			return known.reason
		}
	}
	return ""
}

// packetCounts sums what rules have counted. A rule that is written anew begins at zero.
type packetCounts struct {
	mu    sync.Mutex
	rules *conn.Lister
	last  map[ruleID]count
	sums  map[spec.Packets]uint64

	traffic trafficCounts
}

// ruleID names a rule in our tables.
type ruleID struct {
	family nftables.TableFamily
	chain  string
	handle uint64
}

// count is what a rule has counted.
type count struct {
	kind    spec.Packets
	packets uint64
}

func (p *packetCounts) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rules.Close()
}

// Packets returns how many packets the rules have dropped or queued. The sums include what the rules had counted before
// the first call. What a rule counts between the last call and its deletion is lost.
func (t *Tables) Packets() (map[spec.Packets]uint64, error) {
	p := &t.packets
	p.mu.Lock()
	defer p.mu.Unlock()
	now, err := countsOfRules(p.rules)
	if err != nil {
		return nil, fmt.Errorf("read counters of rules: %w", err)
	}
	sums := maps.Clone(p.sums)
	if sums == nil {
		sums = map[spec.Packets]uint64{}
	}
	for id, rule := range now {
		n := rule.packets
		if before := p.last[id].packets; before <= n {
			n -= before
		}
		sums[rule.kind] += n
	}
	counted := map[string]bool{"": true}
	for _, rule := range now {
		counted[rule.kind.Service] = true
	}
	if len(now) > 0 { // otherwise somebody has removed the rules, and they will be back
		maps.DeleteFunc(sums, func(kind spec.Packets, _ uint64) bool { return !counted[kind.Service] })
	}
	p.last, p.sums = now, sums
	return sums, nil
}

// errRulesChange: another program changes rules all the time.
var errRulesChange = errors.New("the rules changed while they were read")

// countsOfRules reads the counters of our rules that have a reason. If rules change meanwhile, the kernel's
// list may lack some, so it is read again.
func countsOfRules(lists *conn.Lister) (map[ruleID]count, error) {
	for range 3 {
		before := lists.Generation()
		all := map[ruleID]count{}
		for _, f := range families() {
			if err := lists.Rules(f, TableName, func(r conn.ListedRule) {
				if reason := reasonOf(r.Comment); reason != "" {
					all[ruleID{f, r.Chain, r.Handle}] = readCount(r, reason)
				}
			}); err != nil {
				return nil, err
			}
		}
		if lists.Generation() == before {
			return all, nil
		}
	}
	return nil, errRulesChange
}

// readCount reads what a rule has counted, and for which service.
func readCount(r conn.ListedRule, reason spec.Reason) count {
	c := count{kind: spec.Packets{Reason: reason}}
	for _, prefix := range []string{chainService(""), chainSent(""), chainRefuse("")} {
		if service, ok := strings.CutPrefix(r.Chain, prefix); ok {
			c.kind.Service = service
		}
	}
	r.EachExpression(func(name string, attributes []byte) {
		switch name {
		case "counter":
			if n := conn.Attribute(attributes, unix.NFTA_COUNTER_PACKETS); len(n) == 8 {
				c.packets = binary.BigEndian.Uint64(n)
			}
		case "lookup":
			if service, ok := strings.CutSuffix(conn.Text(conn.Attribute(attributes, unix.NFTA_LOOKUP_SET)), setHeard("")); ok {
				c.kind.Service = service
			}
		}
	})
	return c
}
