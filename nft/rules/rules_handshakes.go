package rules

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// The rules log a sample of new flows, and what refuses them. The agent asks conntrack about the rest. Only
// packets of unfinished handshakes meet these rules, so an established flow pays nothing.

const (
	setSampled      = "sampled"
	setSampledHosts = "sampled_hosts"
	chainSample     = "take_sample"
	chainSighting   = "sighting"

	// hostPause is the time between two samples of one client, so that a few hosts cannot fill the sample.
	hostPause = 500 * time.Millisecond
	// maxLogged is how many samples, and how many later packets, all services together log in a second.
	maxLogged = 200
)

// addSampling adds the sets and chains that the rules of all services share.
func (t *table) addSampling() {
	size := 4 * maxLogged * int(spec.SampleTime/time.Second) // expired elements stay for a while
	for _, v6 := range []bool{false, true} {
		flows, hosts := ofFamily(setSampled, v6), ofFamily(setSampledHosts, v6)
		t.sets = append(t.sets,
			clientSet(flows, v6, size),
			set{name: hosts, key: addressType(v6), timeout: true, dynamic: true, size: size})
		t.chains = append(t.chains, chain{name: ofFamily(chainSample, v6), rules: []rule{when(isIP(inet, v6), within(maxLogged),
			noted(flows, clientOf(source(), v6), spec.SampleTime), noted(hosts, sourceAddress(v6), hostPause), toAgent())}})
	}
	t.chains = append(t.chains, chain{name: chainSighting, rules: []rule{when(within(maxLogged), toAgent())}})
}

// repeatRule logs a SYN that a sampled client repeats. Real clients do that, and a flood does not.
func repeatRule(v6 bool) rule {
	return when(isIP(inet, v6), isTCP(), bareSYN(), isSampled(source(), v6), jump(chainSighting))
}

// testSYNRule logs that a test handshake has come this far, so that clients would, too. Only a handshake that this node
// expects gets here.
func testSYNRule(v6 bool) rule {
	return when(isIP(inet, v6), hasTTL(v6, spec.HandshakeTTL), isTCP(), bareSYN(), toAgent())
}

// sampleRules are for the first packet of a flow. Local clients say nothing about the network.
func sampleRules(s spec.Service) []rule {
	v6 := s.Address.Is6()
	take := func(kind ...clause) rule {
		return when(slices.Concat([]clause{isIP(inet, v6), inBy(s.Interface)}, kind, []clause{
			sourceAddress(v6), notInSet(ofFamily(setSampledHosts, v6)), clientOf(source(), v6), notInSet(ofFamily(setSampled, v6)),
			within(spec.SampleRate), jump(ofFamily(chainSample, v6)),
		})...)
	}
	var rules []rule
	if s.Has(spec.TCP) {
		rules = append(rules, take(isTCP(), bareSYN()))
	}
	if s.Has(spec.UDP) {
		rules = append(rules, take(isUDP()))
	}
	return rules
}

// refusalRules log resets and ICMP errors on their way out: they leave no trace in conntrack. Nor does a
// firewall behind conntrack that drops the client's ACK, but then the server repeats its SYN-ACK.
func refusalRules(v6 bool) []rule {
	return []rule{
		when(isIP(inet, v6), isTCP(), isReset(), isSampled(dest(), v6), jump(chainSighting)),
		when(isIP(inet, v6), isTCP(), isSYNACK(), ctStatusAssured(), isSampled(dest(), v6), jump(chainSighting)),
		when(icmpError(v6), jump(chainSighting)),
	}
}

func isReset() clause {
	return clause{"tcp flags & rst == rst", []expr.Any{load(expr.PayloadBaseTransportHeader, 13, 1), masked(flagRST), equal(flagRST)}}
}

func isSampled(client end, v6 bool) clause {
	key, in := clientOf(client, v6), inSet(ofFamily(setSampled, v6))
	return clause{key.text + " " + in.text, append(key.exprs, in.exprs...)}
}

func sourceAddress(v6 bool) clause {
	name, offset, length := source().address(v6)
	return clause{name, []expr.Any{load(expr.PayloadBaseNetworkHeader, offset, length)}}
}

// noted puts a key into a set for some time.
func noted(set string, key clause, lasts time.Duration) clause {
	return clause{fmt.Sprintf("update @%s { %s timeout %v }", set, key.text, lasts), append(key.exprs,
		&expr.Dynset{SrcRegKey: reg, SetName: set, Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: lasts})}
}

// within matches packets up to a rate. Half a second's worth may come at once.
func within(perSecond uint32) clause {
	return clause{fmt.Sprintf("limit rate %d/second burst %d packets", perSecond, perSecond/2), []expr.Any{
		&expr.Limit{Type: expr.LimitTypePkts, Rate: uint64(perSecond), Burst: perSecond / 2, Unit: expr.LimitTimeSecond},
	}}
}

func sampleFeature() feature {
	uses := table{family: inet}
	uses.addSampling()
	return feature{name: "nf_tables samples of handshakes", needs: "a kernel with CONFIG_NFT_LOG, CONFIG_NFT_LIMIT and CONFIG_NETFILTER_NETLINK_LOG",
		modules: []string{"nft_log", "nfnetlink_log", "nft_limit"}, uses: uses}
}

// testHandshakeRules let only the node that expects a test handshake reply to it, whoever owns its bucket (rule H6).
// The rules count its client among the clients that only this node hears, so the SYN-ACK may leave.
func testHandshakeRules(v6 bool) []rule { return expectedOnly(v6, isTCP()) }

// testDatagramRules are testHandshakeRules for UDP.
func testDatagramRules(v6 bool) []rule { return expectedOnly(v6, isUDP(), isEmpty()) }

func expectedOnly(v6 bool, kind ...clause) []rule {
	test := append([]clause{isIP(inet, v6), hasTTL(v6, spec.HandshakeTTL)}, kind...)
	return []rule{
		when(append(slices.Clip(test), clientOf(source(), v6), inSet(ofFamily(setAlone, v6)), accept())...).because("a test handshake with this node"),
		dropped("a test handshake with another node", test...),
	}
}

func isUDP() clause { return l4proto(unix.IPPROTO_UDP, "udp") }

func isEmpty() clause {
	return clause{"udp length 8", []expr.Any{load(expr.PayloadBaseTransportHeader, 4, 2), equal(0, 8)}}
}

func hasUDP(a spec.Address) bool {
	return slices.ContainsFunc(a.Services, func(s spec.Service) bool { return s.Has(spec.UDP) })
}

// afterFirewalls is behind the chains of other programs, and before conntrack confirms a flow.
const afterFirewalls nftables.ChainPriority = 1 << 20

// addTestEnds logs and drops the test datagrams that have passed the firewall, on the way to a server or a container.
func (t *table) addTestEnds(all []spec.Address, env environment) {
	if !env.log || !slices.ContainsFunc(all, hasUDP) {
		return
	}
	const chainPassed = "test_passed"
	end := chain{name: chainPassed}
	for _, v6 := range []bool{false, true} {
		for _, ttl := range []byte{spec.HandshakeTTL, spec.HandshakeTTL - 1} { // forwarding counts a hop
			expected := []clause{isIP(inet, v6), hasTTL(v6, ttl), clientOf(source(), v6), inSet(ofFamily(setAlone, v6)), toAgent()}
			end.rules = append(end.rules, dropped("a test handshake by UDP has passed the firewall", expected...))
		}
	}
	empty := []rule{when(isUDP(), isEmpty(), goTo(chainPassed))}
	t.hook("test_input", hook{"input", *nftables.ChainHookInput, afterFirewalls, ""}, empty)
	t.hook("test_forward", hook{"forward", *nftables.ChainHookForward, afterFirewalls, ""}, empty)
	t.chains = append(t.chains, end)
}

// ExpectHandshake has the rules accept a test handshake from a client, for spec.ExpectTime.
func (t *Tables) ExpectHandshake(client netip.AddrPort) error {
	key := append(binary.BigEndian.AppendUint16(client.Addr().AsSlice(), client.Port()), 0, 0)
	err := t.marks.Transact(func(c *nftables.Conn) error {
		set := &nftables.Set{Table: tableOf(inet), Name: ofFamily(setAlone, client.Addr().Is6()), HasTimeout: true}
		return c.SetAddElements(set, []nftables.SetElement{{Key: key, Timeout: spec.ExpectTime}})
	})
	if err != nil {
		return fmt.Errorf("expect a test handshake: %w", err)
	}
	return nil
}
