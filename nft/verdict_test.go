package nft

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	specpkg "earshot/nft/spec"
)

// What happens to each kind of packet in each state of its bucket (rules P17, P19 and P20).
func TestVerdictTableP17P19(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) { verdictTable(t, v6) })
}

// With more than three services, other chains decide.
func TestVerdictTableBesideOtherServices(t *testing.T) {
	var others []specpkg.Service
	for addr := nfttest.SharedIP(false).Next(); len(others) < 3; addr = addr.Next() {
		s := ownAll()
		s.Name, s.Address, s.MAC = "other-"+addr.String(), addr, specpkg.DefaultMAC(addr)
		others = append(others, s)
	}
	verdictTable(t, false, others...)
}

func verdictTable(t *testing.T, v6 bool, beside ...specpkg.Service) {
	const bucket = 5
	all, none, one := hashmode.Range(0, 15), hashmode.Set{}, hashmode.NewSet(bucket)
	states := []struct {
		name    string
		service specpkg.Service
		want    map[string]bool
	}{
		{"own", nfttest.Web(v6, one, none, none), map[string]bool{
			"known": true, "known SYN": true, "SYN": true, "options": true, "mid-stream": true, "UDP": true, "known UDP": true,
			"echo": true, "other port": true, "fragments": true, "related error": true, "error": false}},
		{"inherit", nfttest.Web(v6, none, one, none), map[string]bool{
			"known": true, "known SYN": true, "SYN": true, "options": true, "mid-stream": false, "UDP": true, "known UDP": true,
			"echo": true, "other port": true, "fragments": true, "related error": true, "error": false}},
		{"drain", nfttest.Web(v6, none, none, one), map[string]bool{
			"known": true, "known SYN": false, "SYN": false, "options": false, "mid-stream": false, "UDP": false, "known UDP": false,
			"echo": false, "other port": false, "fragments": false, "related error": true, "error": false}},
		{"foreign", nfttest.Web(v6, all.Minus(one), none, none), map[string]bool{
			"known": false, "known SYN": false, "SYN": false, "options": false, "mid-stream": false, "UDP": false, "known UDP": false,
			"echo": false, "other port": false, "fragments": false, "related error": true, "error": false}},
	}
	for _, state := range states {
		t.Run(state.name, func(t *testing.T) {
			f := newPlaneFixture(t)
			p := f.plane()
			f.Serve()
			leased(t, p, 1, append(beside, nfttest.Web(v6, all, none, none))...)
			o := f.Observer()
			spec := state.service.Hash
			known, other := nfttest.ClientOf(v6, spec, bucket, 0), nfttest.ClientOf(v6, spec, bucket, 1)
			data := f.Handshake(o, known)
			require.Equal(t, 1, o.Passed(nfttest.UDPTo(known, 80)), "the flow that is to be known was not opened")
			require.NoError(t, p.Apply(specpkg.Ruleset{Index: 2, Services: append(beside, state.service)}))
			kinds := packets(known, other)
			kinds["known"] = data
			if v6 { // every node needs it
				kinds["solicitation"] = nfttest.Solicit(netip.AddrPortFrom(nfttest.ClientAddr(v6), 0), nfttest.SharedIP(v6), f.ClientMAC)
				state.want["solicitation"] = true
			}
			for _, name := range slices.Sorted(maps.Keys(kinds)) {
				assert.Equal(t, state.want[name], o.Passed(kinds[name]) == 1, "%s: passed", name)
			}
		})
	}
}

// packets are packets of two clients: one has a TCP and a UDP flow, the other has none.
func packets(known, other netip.AddrPort) map[string]nfttest.Packet {
	// Of a client whose packets without ports are in another bucket.
	fragments := nfttest.UDPTo(netip.AddrPortFrom(other.Addr().Next(), 0), 80)
	fragments.From = portIn(fragments.From.Addr(), ownAll().Hash.Bucket(other, 80))
	fragments.Fragments, fragments.ID = 24, 77
	answer := nfttest.Packet{From: nfttest.ToShared(known, 80), To: known, Protocol: nfttest.UDP, Payload: make([]byte, 64)}
	unknown := answer
	unknown.To = netip.AddrPortFrom(known.Addr(), 9)
	router := nfttest.Remote(known.Addr().Is6(), 200<<16)
	options := nfttest.TCPTo80(other, nfttest.SYN)
	options.Options, options.Seq = true, 2000
	return map[string]nfttest.Packet{
		"known SYN":     nfttest.TCPTo80(known, nfttest.SYN),
		"SYN":           nfttest.TCPTo80(other, nfttest.SYN),
		"mid-stream":    nfttest.TCPTo80(portIn(other.Addr(), ownAll().Hash.Bucket(other, 80)), nfttest.ACK),
		"UDP":           nfttest.UDPTo(other, 80),
		"known UDP":     nfttest.UDPTo(known, 80),
		"echo":          nfttest.Echo(other, nfttest.ToShared(other, 0).Addr(), 7, 1),
		"options":       options,
		"other port":    nfttest.UDPTo(other, 4711),
		"fragments":     fragments,
		"related error": nfttest.TooBig(router, answer),
		"error":         nfttest.TooBig(router, unknown),
	}
}

// portIn returns a port of the address that puts packets to port 80 into a bucket. nfttest.ClientOf
// does not use it.
func portIn(addr netip.Addr, b hashmode.Bucket) netip.AddrPort {
	for port := uint16(3000); ; port++ {
		if client := netip.AddrPortFrom(addr, port); ownAll().Hash.Bucket(client, 80) == b {
			return client
		}
	}
}

// A connection is half open here when its bucket goes, and another node opens it at the client's
// next SYN. The client's ACK to that node must not come in, because our kernel would reset the
// connection. Its ACK to this node must.
func TestHalfOpenConnectionDropsTheACKForAnotherNode(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for _, state := range []string{"inherit", "take", "drain"} {
			t.Run(state, func(t *testing.T) {
				f := newPlaneFixture(t)
				f.Serve()
				p := f.plane()
				leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
				o := f.Observer()
				ours := f.HalfOpen(o, nfttest.ClientOf(v6, ownAll().Hash, 5, 0))
				require.NoError(t, p.Apply(nfttest.WithQueue(2, nfttest.InState(v6, state, 5))))
				theirs := ours
				theirs.Ack -= 1 << 30 // of another node's SYN-ACK
				assert.Zero(t, o.Passed(theirs), "the answer to another node is let in")
				assert.Equal(t, 1, o.Passed(ours), "the answer to this node is dropped")
			})
		}
	})
}
