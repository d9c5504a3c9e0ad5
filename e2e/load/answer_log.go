package load

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sort"
	"strings"
	"time"
)

// tickleDelay is how long a busy agent may take from its look at conntrack to a tickle.
const tickleDelay = 250 * time.Millisecond

// questionKey is one attempt of a client. A SYN with another sequence number is another question.
type questionKey struct {
	proto          Proto
	client, server netip.AddrPort
	id             uint64
}

// exchange is a question and all replies.
type exchange struct {
	first        time.Time            // when the client sent it first
	times        int                  // how often the client sent it: TCP repeats itself
	answered     time.Time            // the first reply; zero: none
	replies      map[string]int       // SYN-ACKs, datagrams, echo replies, resets and errors, per node
	firstReplies map[string]time.Time // when each node replied first
	sequences    map[uint32]bool      // of the SYN-ACKs
	senders      map[string]bool      // nodes that sent any frame
	ticklers     []string             // nodes whose first reply was a tickle
	lateTickler  string               // the last node that tickled after the end
	ended        bool                 // by a FIN or a reset
	intruder     segment              // the first frame of a second node
	lastAcked    map[string]uint32    // by each node, in its newest segment
	earlier      *exchange            // the connection that had these ports before
	trace        trace
}

// answerLog has the questions of one client and their replies. It is not safe for concurrent use.
type answerLog struct {
	names     map[[6]byte]string
	own       [6]byte
	exchanges map[questionKey]*exchange
	current   map[questionKey]uint64 // the newest id for a pair of ports, under id 0
	excused   [][2]time.Time         // times in which a question may be answered twice

	declared, claimed deaths
	refusing          map[string]bool // nodes whose firewall resets SYNs
}

func newAnswerLog(own [6]byte, names map[[6]byte]string) *answerLog {
	return &answerLog{names: names, own: own, exchanges: map[questionKey]*exchange{}, current: map[questionKey]uint64{}, refusing: map[string]bool{}}
}

// add adds one frame.
func (l *answerLog) add(f frame) {
	if f.from == l.own {
		l.addSent(f)
		return
	}
	node, known := l.names[f.from]
	if !known {
		node = fmt.Sprintf("unknown host %x", f.from)
	}
	l.addReceived(f, node)
}

// addSent adds a frame of the client if it is a question.
func (l *answerLog) addSent(f frame) {
	key := questionKey{proto: f.proto, client: f.src, server: f.dst, id: f.id}
	switch {
	case f.proto == TCP && f.flags&(flagSYN|flagACK) == flagSYN:
		key.id = uint64(f.sequence)
	case f.proto == Datagram, f.proto == Echo && f.request:
	default:
		key.id = 0
		if key.id = l.current[key]; l.exchanges[key] != nil && f.flags&(flagFIN|flagRST) != 0 {
			l.exchanges[key].ended = true
			l.exchanges[key].trace.add(f, "client")
		}
		return
	}
	ports := key
	ports.id = 0
	x := l.exchanges[key]
	if x == nil {
		x = &exchange{first: f.at, replies: map[string]int{}, firstReplies: map[string]time.Time{}, sequences: map[uint32]bool{}, senders: map[string]bool{}}
		if f.proto == TCP {
			earlier := ports
			earlier.id = l.current[ports]
			x.earlier, x.lastAcked = l.exchanges[earlier], map[string]uint32{}
		}
		l.exchanges[key] = x
	}
	x.times++
	x.trace.add(f, "client")
	l.current[ports] = key.id
}

// addReceived adds a frame of a node if it belongs to a question.
func (l *answerLog) addReceived(f frame, node string) {
	about := f
	if f.proto == unreachable {
		about = *f.about
		about.src, about.dst = about.dst, about.src
	}
	if about.proto == Echo && f.proto == Echo && f.request {
		return
	}
	key := questionKey{proto: about.proto, client: about.dst, server: about.src, id: about.id}
	if about.proto == TCP || f.proto == unreachable {
		key.id = 0
		key.id = l.current[key]
	}
	x := l.exchanges[key]
	if x == nil {
		return
	}
	x.trace.add(f, node)
	if l.ticklesEnded(f, key) {
		x.lateTickler = node
		return
	}
	if x.ended && x.lateTickler == node && f.flags&flagRST != 0 { // a client in TIME-WAIT has replied
		return
	}
	if x.comesFromTimeWait(f, node) {
		return
	}
	if f.proto == TCP && f.flags&flagACK != 0 {
		x.lastAcked[node] = f.acked
	}
	synAck := f.proto == TCP && f.flags&(flagSYN|flagACK) == flagSYN|flagACK
	// A tickle (rule K5) does not acknowledge the SYN. It does nothing to a client that still connects.
	tickle := synAck && f.acked == uint32(key.id)
	if tickle && len(x.replies) == 0 {
		return
	}
	if len(x.senders) == 1 && !x.senders[node] {
		x.intruder = segment{f.at, node, f.flags, f.sequence, f.acked}
	}
	x.senders[node] = true
	// A successor does not know who has accepted a SYN that it released. After the grace it tickles what it has answered second.
	// And its kernel may accept a repeated SYN between its look at conntrack and the tickle (rule K5).
	justAccepted := x.times > 1 && f.at.Sub(x.firstReplies[node]) < tickleDelay
	again := (len(x.replies) > 1 || justAccepted) && x.replies[node] > 0
	if tickle && x.replies[node] == 0 {
		x.ticklers = append(x.ticklers, node)
	}
	x.ended = x.ended || f.flags&(flagFIN|flagRST) != 0
	if synAck && !(tickle && again) {
		x.sequences[f.sequence] = true
	}
	if f.proto != TCP || synAck || f.flags&flagRST != 0 && len(x.replies) == 0 && !l.refusing[node] {
		if x.replies[node]++; x.replies[node] == 1 {
			x.firstReplies[node] = f.at
		}
		if x.answered.IsZero() {
			x.answered = f.at
		}
	}
}

// ticklesEnded reports whether a frame is part of a tickle for a connection that is over. A successor does not hear
// the resets of other nodes.
func (l *answerLog) ticklesEnded(f frame, current questionKey) bool {
	key := current
	switch f.flags {
	case flagSYN | flagACK:
		key.id = uint64(f.acked)
	case flagACK:
		key.id = uint64(f.acked - 1)
	default:
		return false
	}
	x := l.exchanges[key]
	return x != nil && (x.ended || key != current)
}

// comesFromTimeWait reports whether a frame repeats a node's last ACK of an earlier connection with the same ports. A
// client in TIME-WAIT replies to a tickle. The tickler resets that, unless it has an old socket in TIME-WAIT itself.
func (x *exchange) comesFromTimeWait(f frame, node string) bool {
	if !x.ended || x.lateTickler != node || f.flags != flagACK {
		return false
	}
	for old := x.earlier; old != nil; old = old.earlier {
		if old.ended && old.replies[node] > 0 && old.lastAcked[node] == f.acked {
			return true
		}
	}
	return false
}

// onlyTickled reports that one node has answered, and others have tickled. That counts as their reset does.
func (x *exchange) onlyTickled() bool {
	return len(x.ticklers) > 0 && len(x.replies) == len(x.ticklers)+1 && len(x.sequences) <= len(x.replies)
}

// whyTwice explains why a question counts as answered twice; empty if it was not.
func (x *exchange) whyTwice(key questionKey) string {
	switch {
	case len(x.replies) > 1:
		return "answered by " + x.replyTimes()
	case len(x.sequences) > 1:
		return fmt.Sprintf("%d SYN-ACKs with different sequence numbers from %s (%s)", len(x.sequences), join(x.replies), x.trace)
	case key.proto != TCP && total(x.replies) > x.times:
		return fmt.Sprintf("asked %d times, answered %d times by %s", x.times, total(x.replies), join(x.replies))
	}
	return ""
}

// mixture has the segments of a connection on which several nodes sent frames.
func (x *exchange) mixture(key questionKey) string {
	if key.proto != TCP {
		return ""
	}
	return fmt.Sprintf(" (at %s, %s; the first of a second node: %s)", x.first.Format(time.StampMilli), x.trace, x.intruder.since(x.first))
}

// isExcused reports whether the last node that answered did so in a time that is excused.
func (l *answerLog) isExcused(x *exchange) bool {
	var last time.Time
	for _, at := range x.firstReplies {
		if at.After(last) {
			last = at
		}
	}
	return slices.ContainsFunc(l.excused, func(e [2]time.Time) bool { return !last.Before(e[0]) && last.Before(e[1]) })
}

// replyTimes lists the nodes that replied, and after what time.
func (x *exchange) replyTimes() string {
	var all []string
	for _, node := range slices.Sorted(maps.Keys(x.replies)) {
		all = append(all, fmt.Sprintf("%s after %v", node, x.firstReplies[node].Sub(x.first).Round(100*time.Microsecond)))
	}
	return strings.Join(all, " and ")
}

// join lists the keys of a map.
func join[V any](m map[string]V) string {
	return strings.Join(slices.Sorted(maps.Keys(m)), " and ")
}

func total(m map[string]int) int {
	n := 0
	for _, v := range m {
		n += v
	}
	return n
}

func (a questionKey) String() string {
	return fmt.Sprintf("%s %s to %s", a.proto, a.client, a.server)
}

// Answers are the figures for one kind of question.
type Answers struct {
	Asked      int            // without repetitions
	Unanswered int            // no node sent anything
	Nodes      map[string]int // questions that each node answered
	Twice      []string       // questions with more than one answer
	FirstTwice time.Time      // when the first of them was asked
	Excused    int            // the same, at a time that Capture.Excuse allows
	AfterDeath int            // TCP: a successor answered again what a dead node had answered
	Mixed      []string       // connections on which several nodes sent frames
	Repeated   []string       // TCP: SYNs that the client had to repeat
	// Waits are the times from each question to its first reply, the shortest first. They are
	// measured on the wire, so a busy client does not change them.
	Waits []time.Duration
}

func (l *answerLog) answers(proto Proto) Answers {
	v := Answers{Nodes: map[string]int{}}
	for key, x := range l.exchanges {
		if key.proto != proto {
			continue
		}
		v.Asked++
		if len(x.senders) == 0 {
			v.Unanswered++
		}
		for node := range x.replies {
			v.Nodes[node]++
		}
		if !x.answered.IsZero() {
			v.Waits = append(v.Waits, x.answered.Sub(x.first))
		}
		if key.proto == TCP && x.times > 1 {
			v.Repeated = append(v.Repeated, fmt.Sprintf("%s: sent %d times, at first %s", key, x.times, x.first.Format(time.StampMilli)))
		}
		if why := x.whyTwice(key); why != "" && proto == TCP && l.afterDeaths(x) {
			v.AfterDeath++
		} else if why != "" && l.isExcused(x) {
			v.Excused++
		} else if why != "" && !x.onlyTickled() {
			if v.FirstTwice.IsZero() || x.first.Before(v.FirstTwice) {
				v.FirstTwice = x.first
			}
			v.Twice = append(v.Twice, fmt.Sprintf("%s: %s; asked %d times, at first %s", key, why, x.times, x.first.Format(time.StampMilli)))
		} else if len(x.senders) > 1 {
			v.Mixed = append(v.Mixed, key.String()+": frames came from "+join(x.senders)+x.mixture(key))
		}
	}
	slices.Sort(v.Twice)
	slices.Sort(v.Mixed)
	slices.Sort(v.Repeated)
	slices.Sort(v.Waits)
	return v
}

// Waited describes how long questions waited, and how many waited longer than a limit.
func (v Answers) Waited(limit time.Duration) string {
	late := len(v.Waits) - sort.Search(len(v.Waits), func(i int) bool { return v.Waits[i] > limit })
	return fmt.Sprintf("answered after %v (p50), %v (p99), %v at the latest, %d later than %v",
		quantile(v.Waits, 0.5), quantile(v.Waits, 0.99), quantile(v.Waits, 1), late, limit)
}

// nodeFor is the one node that answered the newest question of these ports. A successor's SYN-ACK only
// resets what the dead node has accepted (rule K4).
func (l *answerLog) nodeFor(proto Proto, client, server netip.AddrPort) (string, bool) {
	key := questionKey{proto: proto, client: client, server: server}
	key.id = l.current[key]
	x := l.exchanges[key]
	if x == nil || len(x.replies) != 1 && !x.onlyTickled() && !(proto == TCP && l.afterDeaths(x)) {
		return "", false
	}
	return x.repliers()[0], true
}

// repliers are the nodes that replied, the earliest first.
func (x *exchange) repliers() []string {
	return slices.SortedFunc(maps.Keys(x.firstReplies), func(a, b string) int { return x.firstReplies[a].Compare(x.firstReplies[b]) })
}
