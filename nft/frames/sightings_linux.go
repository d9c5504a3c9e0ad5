package frames

import (
	"bytes"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// An inbox keeps what was heard until somebody asks. Beyond maxInbox the rest is lost.
type inbox[T any] struct {
	mu  sync.Mutex
	all []T
}

const maxInbox = 1024

func (b *inbox[T]) put(one T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.all) < maxInbox {
		b.all = append(b.all, one)
	}
}

func (b *inbox[T]) take() []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.all
	b.all = nil
	return all
}

// lastFlows keeps the newest flows until somebody takes them.
type lastFlows struct {
	mu  sync.Mutex
	all []spec.Flow
}

const maxLastFlows = 128

func (l *lastFlows) put(f spec.Flow) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all[max(len(l.all)+1-maxLastFlows, 0):], f)
}

func (l *lastFlows) take(wanted func(spec.Flow) bool) (taken []spec.Flow) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.all {
		if wanted(f) {
			taken = append(taken, f)
		}
	}
	l.all = slices.DeleteFunc(l.all, wanted)
	return taken
}

// Sightings returns the packets of sampled flows that the rules have logged since the last call.
func (t *Tester) Sightings() []spec.Sighting { return t.taps.sightings.take() }

// Questions returns who has asked for a virtual IP since the last call. They are heard while a ConflictWatcher runs.
func (t *Tester) Questions() []spec.Question { return t.taps.questions.take() }

func (t *Taps) hearSample(hook byte, frame []byte) {
	s, ok := parseSighting(frame)
	switch {
	case !ok:
	case hook == unix.NF_INET_LOCAL_IN, hook == unix.NF_INET_FORWARD:
		t.passed.put(s.Flow)
	default:
		t.sightings.put(s)
	}
}

func parseSighting(frame []byte) (s spec.Sighting, ok bool) {
	if len(frame) < 14 {
		return s, false
	}
	s.To, s.From = [6]byte(frame), [6]byte(frame[6:])
	s.Flow, s.Refusal, ok = parseOpening(frame[14:])
	_, body, _ := rawsock.ParseIP(frame[14:])
	hasACK := s.Protocol == spec.TCP && len(body) > rawsock.TCPFlagsAt && body[rawsock.TCPFlagsAt]&rawsock.ACK != 0
	if ok && s.Refusal == "" && hasACK { // the server repeats its SYN-ACK
		s.Client, s.Server, s.Refusal = s.Server, s.Client, spec.StepNoACK
	}
	if ttlAt := 14 + 8; ok && s.Refusal == "" {
		if s.Client.Addr().Is6() {
			ttlAt = 14 + 7
		}
		s.Test = frame[ttlAt] == spec.HandshakeTTL
	}
	return s, ok
}

// parseOpening reads a client's first packet, or what refuses one.
func parseOpening(packet []byte) (f spec.Flow, refusal spec.Step, ok bool) {
	f, body, ok := rawsock.ParseIP(packet)
	switch {
	case !ok:
	case f.Kind() == spec.ICMPFlow: // it quotes the client's packet
		f, _, ok = rawsock.ParseIP(body[8:])
		return f, spec.StepUnreachable, ok && f.Kind() == spec.PortFlow
	case f.Protocol == spec.TCP && len(body) > rawsock.TCPFlagsAt && body[rawsock.TCPFlagsAt]&rawsock.RST != 0:
		f.Client, f.Server, refusal = f.Server, f.Client, spec.StepReset
	}
	return f, refusal, ok && f.Kind() == spec.PortFlow
}

// parseQuestion finds a host that asks all others for an address. A host that checks its cache asks by unicast, and a
// probe for conflicts has no sender, or the agent's mark.
func parseQuestion(about netip.Addr, data []byte) (q spec.Question, ok bool) {
	var frame ethernet.Frame
	if frame.UnmarshalBinary(data) != nil || frame.Destination[0]&1 == 0 || hasMark(data) {
		return q, false
	}
	var asker netip.Addr
	var request arp.Packet
	if f, body, ok := rawsock.ParseIP(frame.Payload); about.Is6() {
		if ok && f.Protocol == unix.IPPROTO_ICMPV6 && f.Server.Addr().IsMulticast() &&
			body[0] == byte(ipv6.ICMPTypeNeighborSolicitation) && bytes.HasPrefix(body[8:], about.AsSlice()) {
			asker = f.Client.Addr()
		}
	} else if bytes.Equal(frame.Destination, ethernet.Broadcast) && request.UnmarshalBinary(frame.Payload) == nil &&
		request.Operation == arp.OperationRequest && request.TargetIP == about {
		asker = request.SenderIP
	}
	q = spec.Question{About: about, Asker: asker, MAC: [6]byte(frame.Source), At: time.Now()}
	return q, asker.IsValid() && !asker.IsUnspecified() && asker != about
}

// aboutFilter accepts claims of an address, and requests for it.
func aboutFilter(addr netip.Addr) []bpf.Instruction {
	question := rawsock.AddressAt(14+24, addr)
	if addr.Is6() {
		const message = 14 + 40
		question = append(rawsock.AddressAt(message+8, addr), rawsock.Byte(14+6, unix.IPPROTO_ICMPV6), rawsock.Byte(message, uint32(ipv6.ICMPTypeNeighborSolicitation)))
	}
	claim := claimFilter(addr)
	return slices.Concat(claim[:len(claim)-1], rawsock.AllOf(question...)) // in place of the instruction that refuses
}
