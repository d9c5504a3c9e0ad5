package sim

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// traffic is the clients' packets, and the conntrack tables of all kernels. A packet reaches all
// kernels, but not at the same time.
//
// It checks rule P24: a packet that was queued and accepted is answered by no other node, and a flow
// keeps its node while its bucket moves.
type traffic struct {
	world  *world
	random *random

	mu     sync.Mutex
	tables []*table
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

// table is one kernel's conntrack, with its rules and its packet queue. It outlives processes.
type table struct {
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

func newTable() *table {
	return &table{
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
func (v *traffic) run() {
	for wait(v.random.around(v.world.timing.Lease/6), v.world.ended) == nil {
		v.send(v.next(), nil)
	}
}

// send brings a packet to all kernels but one.
func (v *traffic) send(p packet, but *node) {
	gets := v.world.fabric.receivers(p)
	for _, n := range v.world.all() {
		if n.witness || n == but || !gets(n) {
			continue
		}
		delay := v.random.around(200 * time.Microsecond)
		if v.random.chance(0.05) {
			delay = v.random.upTo(v.world.timing.Lease / 2)
		}
		time.AfterFunc(delay, func() {
			v.mu.Lock()
			defer v.mu.Unlock()
			v.receive(n, p)
		})
	}
}

// next is the first packet of a new flow, or another one of a UDP flow that goes on.
func (v *traffic) next() packet {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	v.open = slices.DeleteFunc(v.open, func(p packet) bool { return now.After(p.until) })
	if len(v.open) > 0 && v.random.chance(0.5) {
		return v.open[v.random.below(len(v.open))]
	}
	p := v.syn("web", hashmode.Bucket(v.random.below(webBuckets)))
	if v.random.chance(0.3) {
		p.service, p.bucket = "dns", hashmode.Bucket(v.random.below(dnsBuckets))
	}
	if len(v.open) < 4 && v.random.chance(0.2) {
		if v.world.asInit { // web has only TCP ports
			p.service, p.bucket = "dns", p.bucket%dnsBuckets
		}
		p.flow.Protocol = spec.UDP
		p.until = now.Add(v.random.upTo(20 * v.world.timing.Lease))
		v.open = append(v.open, p)
	}
	p.fastOpen = v.sent%16 == 0
	return p
}

// modelServer is the server of all flows. Their packets name the service.
var modelServer = netip.MustParseAddrPort("192.0.2.20:80")

// syn opens a connection. The caller holds the lock.
func (v *traffic) syn(service string, b hashmode.Bucket) packet {
	v.sent++
	p := packet{service: service, bucket: b}
	client := netip.AddrFrom4([4]byte{198, 18, byte(v.sent >> 8), byte(v.sent)})
	p.flow = spec.Flow{
		Protocol: spec.TCP,
		Client:   netip.AddrPortFrom(client, uint16(1024+v.sent>>16)),
		Server:   modelServer,
	}
	p.life = v.random.upTo(v.world.drain * 4 / 5)
	if v.random.chance(0.05) {
		p.life *= 3
	}
	return p
}

// table returns the kernel's. The caller holds the lock.
func (v *traffic) table(n *node) *table {
	for len(v.tables) <= n.i {
		v.tables = append(v.tables, newTable())
	}
	return v.tables[n.i]
}

// verdict is what a kernel's rules do with a packet.
type verdict int

const (
	dropped verdict = iota
	accepted
	queued
)

// receive does with a packet what the rules of package nft do. The caller holds the lock.
func (v *traffic) receive(n *node, p packet) {
	t := v.table(n)
	hears, leased := v.kernelOf(n)
	verdict := dropped
	if leased && !p.ends {
		verdict = v.verdictOf(t, p)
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
		time.AfterFunc(v.random.upTo(4*time.Millisecond), func() {
			v.mu.Lock()
			defer v.mu.Unlock()
			if v.table(n) != t { // the machine has lost its power
				return
			}
			if _, still := t.flows[p.flow]; known && !still && !p.tcp() {
				v.deliver(n, p) // the packet does not bring back an entry that was deleted meanwhile
				return
			}
			v.accept(n, p)
		})
	case queued:
		v.queue(t, p)
	}
}

// reaches reports whether a node gets packets, and has a lease.
func (v *traffic) reaches(n *node) bool {
	hears, leased := v.kernelOf(n)
	return hears && leased
}

func (v *traffic) kernelOf(n *node) (hears, leased bool) {
	v.world.checker.mu.Lock()
	defer v.world.checker.mu.Unlock()
	o := v.world.checker.openings[n.i]
	return !o.unreachable, time.Now().Before(o.until)
}

func (v *traffic) verdictOf(t *table, p packet) verdict {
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

func (v *traffic) queue(t *table, p packet) {
	if t.queue == nil {
		return
	}
	t.last++
	select {
	case t.queue <- spec.QueuedPacket{ID: t.last, Service: p.service, Bucket: p.bucket, Flow: p.flow, Opens: p.tcp()}:
		t.waiting[t.last] = p
		v.queued++
	default:
	}
}

// answers reports whether the node answers a packet if it knows its flow.
func (t *table) answers(p packet) bool {
	s, b := t.sets[p.service], p.bucket
	return s.Own.Has(b) || s.TakenOver.Has(b) || s.TakingOver.Has(b) || s.Draining.Has(b) && (p.tcp() || !s.Fenced.Has(b))
}

// accept adds a flow that a node answers. The caller holds the lock.
func (v *traffic) accept(n *node, p packet) {
	now, t := time.Now(), v.table(n)
	for i, other := range v.tables {
		o := v.world.machine(i)
		if f := other.flows[p.flow]; o != n && f.alive(now) && other.answers(p) && v.reaches(o) {
			if p.tcp() && p.released && t.sets[p.service].Spared.Has(p.bucket) {
				continue // the client ignores the second SYN-ACK, and opens judges it
			}
			if v.world.excusedIf(v.mayAnswerTwice(n, o, p), splitFlow) {
				continue
			}
			v.world.checker.fail("I1: %s and %s both answer %v of %s/%d (%s since %v)", n.name, o.name, p.flow, p.service, p.bucket, o.name, now.Sub(f.began))
		}
	}
	if !v.opens(n, p) {
		return
	}
	f, known := t.flows[p.flow]
	if !known || !f.alive(now) {
		f = flow{packet: p, began: now, index: t.index(n), claimed: t.claims}
		v.world.count(func(c *coverage) { c.Flows++ })
	}
	t.accepted[p.service]++
	t.lastPacket[p.service] = now
	f.seen = now
	f.timeout = cmp.Or(t.sets[p.service].UDPTimeout, udpTimeout)
	t.flows[p.flow] = f
	v.deliver(n, p)
}

// mayAnswerTwice reports whether a node may answer a flow that another one has. One of them must claim, and the fault
// must be between them.
func (v *traffic) mayAnswerTwice(n, o *node, p packet) bool {
	w, t, other := v.world, v.table(n), v.table(o)
	first := other.flows[p.flow]
	byClaim := t.claims || other.claims || p.amidClaim || first.claimed || first.amidClaim
	if !byClaim {
		return false
	}
	if w.randomFaults {
		// Clients reach both sides of a partition here. It is the split brain that checker.update allows.
		// A packet that one node has answered in it may reach the other one late.
		if w.maySplitBetween(n.i, o.i, p.mask(), w.healsIn) || w.maySplitBefore(n.i, o.i, p.mask(), first.seen) {
			return true
		}
		// So may one from the last moment of a claim that outlasts the partition a little, and then yields.
		justYielded := first.claimed && !other.claims && time.Since(other.claimEnded) < w.timing.Lease/2
		return justYielded && p.tcp() && w.maySplitBetween(n.i, o.i, p.mask(), w.timing.Lease)
	}
	// The other one had the flow before it was cut off, and has not heard a beacon yet. A claimant may release a SYN
	// that its peer has answered: opens judges that (rule K4).
	beacon := w.timing.Renew * 5 / 4
	unheard := w.air.excuses(time.Now(), beacon) && w.air.wereSeparated(n.i, o.i, beacon)
	// With unicast, the entry's copy of a SYN may pass the repaired network before the first beacon does.
	relayedFirst := w.unicast && !w.air.excuses(time.Now(), 0)
	return (!p.tcp() || p.released && t.claims || relayedFirst) && w.claimable(p.mask()) && unheard
}

func (t *table) index(n *node) uint64 { return n.world.checker.mapOf(n.i) }

// mapOf is the index of a kernel's map.
func (j *checker) mapOf(i int) uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.openings[i].index
}

// follow gives the table a ruleset, and checks that it loses no connection without a reason (I3).
func (v *traffic) follow(n *node, st *cluster.State, rs spec.Ruleset) {
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.table(n)
	before := &table{sets: t.sets}
	if t.claims && !rs.Claim {
		t.claimEnded = time.Now()
	}
	t.keeps, t.claims, t.state = rs.KeepSYNs > 0, rs.Claim, st
	v.sendLate(n, t, rs)
	t.sets = map[string]spec.Service{}
	for _, s := range rs.Services {
		t.sets[s.Name] = s
	}
	v.judgeGivenUp(n, before)
	v.judgeResets(n)
}

// sendLate sends a SYN at the worst moment. The node accepts it by rules that it is about to change,
// and conntrack confirms the flow when the bucket is already another node's.
func (v *traffic) sendLate(n *node, t *table, rs spec.Ruleset) {
	if !v.world.sendsPackets || !v.random.chance(0.5) {
		return
	}
	for _, s := range rs.Services {
		before := t.sets[s.Name]
		for b := range before.Own.Union(before.TakenOver).Minus(s.Own).Minus(s.TakenOver).All() {
			p := v.syn(s.Name, b)
			v.receive(n, p)
			v.send(p, n)
			return
		}
	}
}

// restart empties a kernel's table, because the machine was restarted.
func (v *traffic) restart(n *node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.judgePowerLoss(n)
	v.tables[n.i] = newTable()
}
