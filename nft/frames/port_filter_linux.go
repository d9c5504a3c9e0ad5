package frames

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/ipv4"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// A hypervisor's port filter passes ARP only from a guest's addresses, so it drops a probe, which has none. A request
// from the node's own address passes. But proxies and the caches of switches reply to requests for hosts that do not
// exist, so a probe is better wherever it passes.

// A portTest is what the default gateway has shown of this node's switch port.
type portTest struct {
	gateway     net.HardwareAddr // nil if no gateway replies: then nothing is known
	gatewayIP   netip.Addr
	dropsProbes bool
	own         netip.Addr // from which requests pass
}

// mayBeProxy reports that the gateway has replied for an address other than its own in the route.
func (t portTest) mayBeProxy(about netip.Addr, mac net.HardwareAddr) bool {
	return about != t.gatewayIP && bytes.Equal(mac, t.gateway)
}

// errMayBeProxy is the result for a gateway that drops pings.
var errMayBeProxy = fmt.Errorf("either proxy ARP, or %w", spec.ErrAddressInUse)

// gatewayHolds finds out why the gateway replies to ARP for an address, by a ping with TTL 1. A holder of the address
// replies to the ping, and a proxy reports its expiry.
func (t portTest) gatewayHolds(ns *conn.Namespace, a spec.Address) (bool, error) {
	const quotedTarget = icmpTypeAt + 8 + 16
	replied := rawsock.AllOf(echoReplyFields(a.Addr, t.own)...)
	expired := rawsock.AllOf(append(icmpFields(ipv4.ICMPTypeTimeExceeded), rawsock.AddressAt(quotedTarget, a.Addr)...)...)
	either := slices.Concat(replied[:len(replied)-1], expired) // in place of the instruction that refuses
	p, err := newEarlyProber(ns, a.Interface, a.Addr, either)
	if err != nil {
		return false, err
	}
	defer p.conn.Close()
	reply, err := p.probeWithRetries(func() error { return p.ping(t.own, t.gateway, 1) })
	switch {
	case err != nil:
		return false, err
	case reply == nil:
		return false, errMayBeProxy
	case reply[icmpTypeAt] == byte(ipv4.ICMPTypeTimeExceeded):
		return false, nil
	case !bytes.Equal(reply[6:12], t.gateway): // a firewall that counts no hops may have passed it to a node
		return false, errMayBeProxy
	}
	return true, nil
}

// testPort takes up to half a second. The request goes first: a router that is just starting could take a probe for a
// conflict.
func testPort(ns *conn.Namespace, ifi *net.Interface) portTest {
	var gateway netip.Addr
	_ = ns.Do(func() error { gateway = route.DefaultGateway(ifi, false); return nil })
	if !gateway.IsValid() {
		return portTest{}
	}
	p, err := newProber(ns, spec.Address{Addr: gateway, Interface: ifi.Name})
	if err != nil {
		return portTest{}
	}
	defer p.conn.Close()
	own := p.source(ns)
	mac, _ := p.ask(func() error { return p.request(own) }, anyFrame)
	if mac == nil {
		return portTest{}
	}
	probed, err := p.ask(p.probeARP, answersProbe)
	return portTest{gateway: mac, gatewayIP: gateway, dropsProbes: probed == nil && err == nil, own: own}
}

// portTestLasts is how long a result counts. An admin may turn the filter on at any time.
const portTestLasts = time.Minute

// portTests has the last result of each interface.
type portTests struct {
	mu    sync.Mutex
	last  map[string]portTest
	began map[string]time.Time
}

// of returns the last result for an address's interface. It never waits for the network. IPv6 has no such test.
func (t *portTests) of(a spec.Address) portTest {
	if a.Addr.Is6() {
		return portTest{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last[a.Interface]
}

// refresh repeats the test if that is due. The last result stays if the gateway is gone.
func (t *portTests) refresh(ns *conn.Namespace, ifi *net.Interface) {
	due := t.begin(ifi.Name)
	if !due {
		return
	}
	result := testPort(ns, ifi)
	t.mu.Lock()
	defer t.mu.Unlock()
	if result.gateway != nil {
		t.last[ifi.Name] = result
	}
}

func (t *portTests) begin(ifname string) (due bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.began[ifname]) < portTestLasts {
		return false
	}
	if t.began == nil {
		t.last, t.began = map[string]portTest{}, map[string]time.Time{}
	}
	t.began[ifname] = time.Now()
	return true
}
