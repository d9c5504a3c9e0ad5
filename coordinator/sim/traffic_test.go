package sim

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// trafficModel is the clients' packets, and the conntrack tables of all kernels. A packet reaches all
// kernels, but not at the same time.
//
// It checks rule P24: a packet that was queued and accepted is answered by no other node, and a flow
// keeps its node while its bucket moves.
type trafficModel struct {
	sim    *simCluster
	random *random

	mu     sync.Mutex
	tables []*conntrackTable
	open   []packet // UDP flows that clients go on with
	sent   int
	queued int // packets that were queued
	passed int // of these, the accepted ones

	servers   servers
	failovers failovers
}

// packet is a SYN or a datagram.
type packet struct {
	service string
	bucket  hashmode.Bucket
	flow    spec.Flow
	life    time.Duration // of a TCP connection
	until   time.Time     // a UDP flow's last datagram
	serial  int           // of a datagram that must be answered only once; 0 for others
	control spec.Flow     // of a data connection: the one that it belongs to

	ends     bool // it is a FIN
	fastOpen bool // a SYN with data
	released bool // a kernel has kept it
	// amidClaim: the rules of a claim have accepted it. The claim may end before conntrack confirms the flow.
	amidClaim bool
}

func (p packet) tcp() bool { return p.flow.Protocol == spec.TCP }

// conntrackTable is one kernel's conntrack, with its rules and its packet queue. It outlives processes.
type conntrackTable struct {
	sets          map[string]spec.Service
	flows         map[spec.Flow]flow
	peerOwned     map[spec.Flow]time.Time
	waiting       map[spec.PacketID]packet
	queue         chan spec.QueuedPacket // nil while no process reads it
	kept          *keptQueue             // nil while no process reads it
	keeps, claims bool                   // as the ruleset says
	state         *cluster.State         // that the ruleset was made from
	last          spec.PacketID
	read          spec.PacketID            // the newest that its process has read
	accepted      map[string]uint64        // packets, by service
	slowMap       time.Time                // when it last took over a third of a lease for a map
	requestsSeen  time.Time                // when an agent that shuts down last looked for requests
	becameLast    bool                     // in its shutdown, no other node could serve at some time since then
	lastPacket    map[string]time.Time     // by service
	idle          map[string]time.Duration // how long each had had no packet at that look
	stuck         map[string]time.Time     // when its buckets last could not move in a shutdown
	claimEnded    time.Time
}

func newConntrackTable() *conntrackTable {
	return &conntrackTable{
		state: cluster.NewState(), sets: map[string]spec.Service{}, flows: map[spec.Flow]flow{}, peerOwned: map[spec.Flow]time.Time{},
		lastPacket: map[string]time.Time{}, idle: map[string]time.Duration{}, stuck: map[string]time.Time{}, accepted: map[string]uint64{},
	}
}

// flow is a confirmed entry of conntrack.
type flow struct {
	packet
	began   time.Time
	index   uint64 // the kernel's map then
	seen    time.Time
	timeout time.Duration // of a UDP flow

	drained, lost bool // as the checker has counted it
	// claimed: it began in a claim. logged: since the end of that, the peer has had a map that knows of it.
	claimed, logged bool
}

// udpTimeout is half of conntrack's. A drain without a limit waits for it, and a run for the drain.
const udpTimeout = 15 * time.Second

func (f flow) alive(now time.Time) bool {
	if f.tcp() {
		return now.Before(f.began.Add(f.life))
	}
	return now.Before(f.seen.Add(f.timeout))
}

// run sends packets until the run ends.
func (tm *trafficModel) run() {
	for wait(tm.random.around(tm.sim.timing.Lease/6), tm.sim.ended) == nil {
		tm.send(tm.next(), nil)
	}
}

// send brings a packet to all kernels but one.
func (tm *trafficModel) send(p packet, but *node) {
	gets := tm.sim.fabric.receivers(p)
	for _, n := range tm.sim.all() {
		if n.witness || n == but || !gets(n) {
			continue
		}
		delay := tm.random.around(200 * time.Microsecond)
		if tm.random.chance(0.05) {
			delay = tm.random.upTo(tm.sim.timing.Lease / 2)
		}
		time.AfterFunc(delay, func() {
			tm.mu.Lock()
			defer tm.mu.Unlock()
			tm.receive(n, p)
		})
	}
}

// next is the first packet of a new flow, or another one of a UDP flow that goes on.
func (tm *trafficModel) next() packet {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	now := time.Now()
	tm.open = slices.DeleteFunc(tm.open, func(p packet) bool { return now.After(p.until) })
	if len(tm.open) > 0 && tm.random.chance(0.5) {
		return tm.open[tm.random.below(len(tm.open))]
	}
	p := tm.syn("web", hashmode.Bucket(tm.random.below(webBuckets)))
	if tm.random.chance(0.3) {
		p.service, p.bucket = "dns", hashmode.Bucket(tm.random.below(dnsBuckets))
	}
	if len(tm.open) < 4 && tm.random.chance(0.2) {
		if tm.sim.asInit { // web has only TCP ports
			p.service, p.bucket = "dns", p.bucket%dnsBuckets
		}
		p.flow.Protocol = spec.UDP
		p.until = now.Add(tm.random.upTo(20 * tm.sim.timing.Lease))
		tm.open = append(tm.open, p)
	}
	p.fastOpen = tm.sent%16 == 0
	return p
}

// modelServer is the server of all flows. Their packets name the service.
var modelServer = netip.MustParseAddrPort("192.0.2.20:80")

// syn opens a connection. The caller holds the lock.
func (tm *trafficModel) syn(service string, b hashmode.Bucket) packet {
	tm.sent++
	p := packet{service: service, bucket: b}
	client := netip.AddrFrom4([4]byte{198, 18, byte(tm.sent >> 8), byte(tm.sent)})
	p.flow = spec.Flow{
		Protocol: spec.TCP,
		Client:   netip.AddrPortFrom(client, uint16(1024+tm.sent>>16)),
		Server:   modelServer,
	}
	p.life = tm.random.upTo(tm.sim.drain * 4 / 5)
	if tm.random.chance(0.05) {
		p.life *= 3
	}
	return p
}

// table returns the kernel's. The caller holds the lock.
func (tm *trafficModel) table(n *node) *conntrackTable {
	for len(tm.tables) <= n.i {
		tm.tables = append(tm.tables, newConntrackTable())
	}
	return tm.tables[n.i]
}

// verdict is what a kernel's rules do with a packet.
type verdict int

const (
	dropped verdict = iota
	accepted
	queued
)

// receive does with a packet what the rules of package nft do. The caller holds the lock.
func (tm *trafficModel) receive(n *node, p packet) {
	t := tm.table(n)
	hears, leased := tm.kernelOf(n)
	verdict := dropped
	if leased && !p.ends {
		verdict = tm.verdictOf(t, p)
	}
	if !hears {
		return
	}
	switch verdict {
	case dropped:
		if s := t.sets[p.service]; !leased || !s.Opening().Has(p.bucket) {
			t.keep(p)
		}
	case accepted:
		// The rules have accepted it. Conntrack confirms the flow a little later.
		_, known := t.flows[p.flow]
		p.amidClaim = t.claims
		time.AfterFunc(tm.random.upTo(4*time.Millisecond), func() {
			tm.mu.Lock()
			defer tm.mu.Unlock()
			if tm.table(n) != t { // the machine has lost its power
				return
			}
			if _, still := t.flows[p.flow]; known && !still && !p.tcp() {
				tm.deliver(n, p) // the packet does not bring back an entry that was deleted meanwhile
				return
			}
			tm.accept(n, p)
		})
	case queued:
		tm.queue(t, p)
	}
}

// reaches reports whether a node gets packets, and has a lease.
func (tm *trafficModel) reaches(n *node) bool {
	hears, leased := tm.kernelOf(n)
	return hears && leased
}

func (tm *trafficModel) kernelOf(n *node) (hears, leased bool) {
	tm.sim.checker.mu.Lock()
	defer tm.sim.checker.mu.Unlock()
	o := tm.sim.checker.openings[n.i]
	return !o.unreachable, time.Now().Before(o.until)
}

func (tm *trafficModel) verdictOf(t *conntrackTable, p packet) verdict {
	s, now := t.sets[p.service], time.Now()
	known := t.flows[p.flow].alive(now)
	switch {
	case s.Own.Has(p.bucket):
		return accepted
	case s.Draining.Has(p.bucket):
		if known && !p.tcp() && !s.Fenced.Has(p.bucket) {
			return accepted
		}
	case s.TakenOver.Has(p.bucket), s.TakingOver.Has(p.bucket):
		switch {
		case known, p.tcp() && s.TakenOver.Has(p.bucket):
			return accepted
		case p.tcp() || !now.Before(t.peerOwned[p.flow]):
			return queued
		}
	}
	return dropped
}

func (tm *trafficModel) queue(t *conntrackTable, p packet) {
	if t.queue == nil {
		return
	}
	t.last++
	select {
	case t.queue <- spec.QueuedPacket{ID: t.last, Service: p.service, Bucket: p.bucket, Flow: p.flow, Opens: p.tcp()}:
		t.waiting[t.last] = p
		tm.queued++
	default:
	}
}

// answers reports whether the node answers a packet if it knows its flow.
func (t *conntrackTable) answers(p packet) bool {
	s, b := t.sets[p.service], p.bucket
	return s.Own.Has(b) || s.TakenOver.Has(b) || s.TakingOver.Has(b) || s.Draining.Has(b) && (p.tcp() || !s.Fenced.Has(b))
}

// accept adds a flow that a node answers. The caller holds the lock.
func (tm *trafficModel) accept(n *node, p packet) {
	now, t := time.Now(), tm.table(n)
	for i, other := range tm.tables {
		o := tm.sim.machine(i)
		if f := other.flows[p.flow]; o != n && f.alive(now) && other.answers(p) && tm.reaches(o) {
			if p.tcp() && p.released && t.sets[p.service].Spared.Has(p.bucket) {
				continue // the client ignores the second SYN-ACK, and opens judges it
			}
			if tm.sim.excusedIf(tm.mayAnswerTwice(n, o, p), splitFlow) || tm.sim.followsFromOverlap(p.mask(), n, o) {
				continue
			}
			if t.claims && tm.sim.excusesOverlap(n, o, p.mask()) || other.claims && tm.sim.excusesOverlap(o, n, p.mask()) {
				continue
			}
			if tm.sim.excusedIf(tm.isLateAfterYield(o, p), lateAfterYield) {
				continue
			}
			tm.sim.checker.fail("I1: %s and %s both answer %v of %s/%d (%s since %v)", n.name, o.name, p.flow, p.service, p.bucket, o.name, now.Sub(f.began))
		}
	}
	if !tm.opens(n, p) {
		return
	}
	f, known := t.flows[p.flow]
	if !known || !f.alive(now) {
		f = flow{packet: p, began: now, index: t.index(n), claimed: t.claims}
		tm.sim.count(func(c *coverage) { c.Flows++ })
	}
	t.accepted[p.service]++
	t.lastPacket[p.service] = now
	f.seen = now
	f.timeout = cmp.Or(t.sets[p.service].UDPTimeout, udpTimeout)
	t.flows[p.flow] = f
	tm.deliver(n, p)
}

// mayAnswerTwice reports whether a node may answer a flow that another one has. One of them must claim, and the fault
// must be between them.
func (tm *trafficModel) mayAnswerTwice(n, o *node, p packet) bool {
	sim, t, other := tm.sim, tm.table(n), tm.table(o)
	first := other.flows[p.flow]
	byClaim := t.claims || other.claims || p.amidClaim || first.claimed || first.amidClaim
	if !byClaim {
		return false
	}
	if sim.randomFaults {
		// Clients reach both sides of a partition here. It is the split brain that checker.update allows.
		// A packet that one node has answered in it may reach the other one late.
		return sim.maySplitBetween(n.i, o.i, p.mask(), sim.healsIn) || sim.maySplitBefore(n.i, o.i, p.mask(), first.seen)
	}
	// The other one had the flow before it was cut off, and has not heard a beacon yet. A claimant may release a SYN
	// that its peer has answered: opens judges that (rule K4).
	beacon := sim.timing.Renew * 5 / 4
	unheard := sim.lan.excuses(time.Now(), beacon) && sim.lan.wereSeparated(n.i, o.i, beacon)
	// With unicast, the entry's copy of a SYN may pass the repaired network before the first beacon does.
	relayedFirst := sim.unicast && !sim.lan.excuses(time.Now(), 0)
	return (!p.tcp() || p.released && t.claims || relayedFirst) && sim.claimable(p.mask()) && unheard
}

// isLateAfterYield reports that a claimant has accepted the SYN just before it yielded. A switch of the model may delay
// the owner's copy by half a lease, and the owner does not ask a fenced node.
func (tm *trafficModel) isLateAfterYield(claimant *node, p packet) bool {
	t := tm.table(claimant)
	first := t.flows[p.flow]
	justAccepted := (first.claimed || first.amidClaim) && time.Since(first.began) <= tm.sim.timing.Lease/2
	return p.tcp() && !p.released && justAccepted && !t.claims && t.sets[p.service].Fenced.Has(p.bucket)
}

func (t *conntrackTable) index(n *node) uint64 { return n.sim.checker.mapOf(n.i) }

// mapOf is the index of a kernel's map.
func (c *checker) mapOf(i int) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.openings[i].index
}

// follow gives the table a ruleset, and checks that it loses no connection without a reason (I3).
func (tm *trafficModel) follow(n *node, st *cluster.State, rs spec.Ruleset) {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	t := tm.table(n)
	before := &conntrackTable{sets: t.sets}
	tm.sendLate(n, t, rs)
	if t.claims && !rs.Claim {
		t.claimEnded = time.Now()
	}
	t.keeps, t.claims, t.state = rs.KeepSYNs > 0, rs.Claim, st
	t.sets = map[string]spec.Service{}
	for _, s := range rs.Services {
		t.sets[s.Name] = s
	}
	tm.judgeGivenUp(n, before)
	if !differOnlyInOwnMAC(before.sets, t.sets) {
		tm.judgeResets(n)
	}
}

// differOnlyInOwnMAC reports a change of the MAC that a node gives to clients (N9). It changes no flow's fate.
func differOnlyInOwnMAC(before, after map[string]spec.Service) (differ bool) {
	return maps.EqualFunc(before, after, func(a, b spec.Service) bool {
		differ = differ || a.OwnMAC != b.OwnMAC
		a.OwnMAC = b.OwnMAC
		return reflect.DeepEqual(a, b)
	}) && differ
}

// sendLate sends a SYN at the worst moment. The node accepts it by rules that it is about to change,
// and conntrack confirms the flow when the bucket is already another node's.
func (tm *trafficModel) sendLate(n *node, t *conntrackTable, rs spec.Ruleset) {
	if !tm.sim.sendsPackets || !tm.random.chance(0.5) {
		return
	}
	for _, s := range rs.Services {
		before := t.sets[s.Name]
		for b := range before.Own.Union(before.TakenOver).Minus(s.Own).Minus(s.TakenOver).All() {
			p := tm.syn(s.Name, b)
			tm.receive(n, p)
			tm.send(p, n)
			return
		}
	}
}

// restart empties a kernel's table, because the machine was restarted.
func (tm *trafficModel) restart(n *node) {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	tm.judgePowerLoss(n)
	tm.tables[n.i] = newConntrackTable()
}
