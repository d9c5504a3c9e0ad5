package segment

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/readiness/handshake"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

var nearHost, farHost = netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("198.51.100.7")

// routeFixture is a node's routes and clients. All hosts but nearHost take the default route.
type routeFixture struct {
	Network
	Readiness
	peer               PathReport
	route              spec.ReplyRoute
	sampled, connected []handshake.Host
	monitor            *Monitor
	path               *path
}

func (f *routeFixture) ReplyRoute(spec.Address) (spec.ReplyRoute, error) { return f.route, nil }
func (f *routeFixture) Sampled(netip.Addr) []handshake.Host              { return slices.Clone(f.sampled) }
func (f *routeFixture) Connected(netip.Addr) []handshake.Host            { return slices.Clone(f.connected) }

func (f *routeFixture) RepliesBy(_ spec.Address, ifname string, hosts []netip.Addr) ([]netip.Addr, error) {
	return slices.DeleteFunc(hosts, func(h netip.Addr) bool { return h == nearHost || ifname != f.route.By }), nil
}

func ownedBy(node string) *cluster.State {
	return &cluster.State{Services: map[string]cluster.Service{"web": {Map: coordtest.MapOf(cluster.Slot{Owner: node})}}}
}

var directPeer = observation{Way: spec.WayDirect, Helps: true}

// run takes the steps of some time, beside a peer with a direct route.
func (f *routeFixture) run(d time.Duration) {
	peers := []peer{{report: Report{Paths: map[netip.Addr]PathReport{{}: f.peer}}}}
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(f.monitor.pace.Interval) {
		f.monitor.lookUpRoute(f.path, peers)
		f.path.fault.Text = map[bool]string{true: "yields"}[f.path.hasWorseRoute(directPeer)]
	}
}

func (f *routeFixture) result() string {
	for _, w := range f.path.routeWarnings([]observation{directPeer}) {
		return cmp.Or(f.path.fault.Text, w.Code+" "+string(w.Clients))
	}
	return f.path.fault.Text
}

func TestWhatClientsSayOfARouteF4N5(t *testing.T) {
	type step func(*routeFixture)
	way := func(w spec.Way, by string) step {
		return func(f *routeFixture) { f.route = spec.ReplyRoute{Way: w, By: by, Overrides: by != ""} }
	}
	direct, none, tunnel, card := way(spec.WayDirect, ""), way(spec.WayNone, ""), way(spec.WayTunnel, "wg0"), way(spec.WayOtherNetwork, "eth2")
	comes := func(addr netip.Addr, admitted, receives, misses bool) step {
		return func(f *routeFixture) {
			i := slices.IndexFunc(f.sampled, func(h handshake.Host) bool { return h.Addr == addr })
			if i < 0 {
				i, f.sampled = len(f.sampled), append(f.sampled, handshake.Host{Addr: addr})
			}
			h := &f.sampled[i]
			h.Came, h.Admitted = time.Now(), h.Admitted || admitted
			if receives {
				h.Received = h.Came
			}
			if misses {
				h.Missed = h.Came
			}
		}
	}
	near, far := comes(nearHost, true, true, false), comes(farHost, true, true, false)
	farUDP, farFails, farBanned := comes(farHost, true, false, false), comes(farHost, true, false, true), comes(farHost, false, false, true)
	holds := func(addr netip.Addr) step {
		return func(f *routeFixture) {
			f.connected = append(f.connected, handshake.Host{Addr: addr, Admitted: true, Received: time.Now()})
		}
	}
	forgets := func(f *routeFixture) { f.sampled = nil }
	filtered := func(f *routeFixture) { f.route.Filtered = true }
	pause := func(f *routeFixture) { f.run(presentFor) }
	both := func(a, b step) step { return func(f *routeFixture) { a(f); f.run(400 * time.Millisecond); b(f) } }
	standsBy := func(f *routeFixture) { f.monitor.state = ownedBy("b") }
	peerServes := func(hosts ...netip.Addr) step { return func(f *routeFixture) { f.peer.Hosts = hosts } }
	unasked := func(f *routeFixture) { f.peer.Helps = false }
	waits := func(d time.Duration) step { return func(f *routeFixture) { f.run(d) } }
	unwatched := func(f *routeFixture) { f.monitor.Clients = nil }
	type steps []step
	for name, c := range map[string]struct {
		steps steps
		want  string
	}{
		"a tunnel without clients":                     {steps{direct, tunnel}, "yields"},
		"nobody watches them":                          {steps{unwatched, direct, tunnel}, "route_detour maybe"},
		"local clients":                                {steps{direct, near, tunnel}, ""},
		"local connections":                            {steps{direct, holds(nearHost), tunnel}, ""},
		"a routed client":                              {steps{direct, near, far, tunnel}, "yields"},
		"its sample is late":                           {steps{direct, both(tunnel, far)}, "yields"},
		"a routed connection":                          {steps{direct, near, holds(farHost), tunnel}, "yields"},
		"a routed client of long ago":                  {steps{direct, far, pause, near, tunnel}, ""},
		"and none since":                               {steps{direct, far, pause, tunnel}, "yields"},
		"the yield outlasts the client":                {steps{direct, holds(nearHost), far, tunnel, pause}, "yields"},
		"a banned host":                                {steps{tunnel, near, farBanned}, ""},
		"and no other":                                 {steps{tunnel, farBanned}, "route_detour none"},
		"rp_filter drops it":                           {steps{tunnel, filtered, near, farBanned}, "yields"},
		"the tunnel delivers":                          {steps{tunnel, far, farFails}, ""},
		"another one takes its place":                  {steps{tunnel, far, way(spec.WayTunnel, "wg1")}, "yields"},
		"the agent starts beside connections":          {steps{both(holds(farHost), tunnel)}, ""},
		"the last agent has yielded":                   {steps{standsBy, peerServes(farHost), tunnel}, "yields"},
		"nobody needs that tunnel":                     {steps{standsBy, tunnel}, "route_detour none"},
		"a second card without clients":                {steps{direct, card}, "yields"},
		"beside a local client":                        {steps{direct, near, card}, ""},
		"it delivers":                                  {steps{direct, far, card, far}, ""},
		"UDP cannot show that":                         {steps{direct, card, farUDP}, "yields"},
		"unless the card was there before":             {steps{card, farUDP}, "route_detour maybe"},
		"or no route before it":                        {steps{none, card, farUDP}, "route_detour maybe"},
		"such a card without clients":                  {steps{card}, ""},
		"a new client fails by it":                     {steps{card, farFails}, "yields"},
		"it gets a trial":                              {steps{card, farFails, waits(30 * time.Second)}, "route_detour maybe"},
		"and passes it":                                {steps{card, farFails, waits(30 * time.Second), far, farFails}, ""},
		"or fails it":                                  {steps{card, farFails, waits(30 * time.Second), farFails, waits(time.Minute)}, "yields"},
		"with a new client":                            {steps{card, farFails, waits(30 * time.Second), forgets, farFails}, "yields"},
		"the next trial comes later":                   {steps{card, farFails, waits(30 * time.Second), farFails, waits(2 * time.Minute)}, "route_detour maybe"},
		"a card that has never served gets none":       {steps{direct, far, card, farFails, waits(time.Hour)}, "yields"},
		"nor does a tunnel":                            {steps{direct, far, tunnel, farFails, waits(time.Hour)}, "yields"},
		"a standby has no route to its peer's clients": {steps{standsBy, peerServes(nearHost, farHost), none}, "yields"},
		"these are local":                              {steps{standsBy, peerServes(nearHost), none}, ""},
		"a peer has named no clients yet":              {steps{standsBy, unasked, none}, "route_lost none"},
		"the first one comes later":                    {steps{standsBy, none, peerServes(nearHost)}, ""},
		"a standby has a second card":                  {steps{standsBy, peerServes(farHost), card}, "route_detour maybe"},
		"it gets one":                                  {steps{standsBy, peerServes(farHost), direct, card}, "yields"},
		"the route is lost without clients":            {steps{direct, none}, "yields"},
		"or where nobody watches them":                 {steps{unwatched, direct, none}, "yields"},
		"beside local clients":                         {steps{direct, near, none}, "route_lost none"},
		"it has never had one":                         {steps{none}, "route_lost none"},
		"where nobody watches":                         {steps{unwatched, none}, "route_lost maybe"},
		"and needs none":                               {steps{none, near}, ""},
		"until rp_filter drops a routed request":       {steps{none, filtered, near, farBanned}, "yields"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &routeFixture{path: &path{services: []string{"web"}}, peer: directPeer.PathReport}
			f.monitor = New(Config{Node: "a", Network: f, Clients: f, Ready: f, Log: slog.New(slog.DiscardHandler)})
			f.monitor.state = ownedBy("a")
			for _, do := range c.steps {
				do(f)
				f.run(4 * time.Second)
			}
			got := f.result()
			assert.Equal(t, c.want, got, name)
		})
	}
}

// A node that drains owns no bucket, but a yield would end its UDP flows.
func TestTheClientsOfADrainingNodeGetTimeToProveADetourF4N5(t *testing.T) {
	direct, tunnel := spec.ReplyRoute{Way: spec.WayDirect}, spec.ReplyRoute{Way: spec.WayTunnel, By: "wg0"}
	for name, c := range map[string]struct {
		before spec.ReplyRoute // empty: the agent starts beside the tunnel
		former string
		waits  bool
	}{
		"it drains":                  {direct, "a", true},
		"another node drains":        {direct, "c", false},
		"it has yielded":             {spec.ReplyRoute{Way: spec.WayNone}, "a", false},
		"the last agent has yielded": {spec.ReplyRoute{}, "a", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &routeFixture{path: &path{services: []string{"web"}}, peer: directPeer.PathReport, route: c.before}
			f.peer.Hosts = []netip.Addr{farHost}
			f.monitor = New(Config{Node: "a", Network: f, Clients: f, Ready: f, Log: slog.New(slog.DiscardHandler)})
			f.monitor.state = ownedBy("b")
			f.monitor.state.Services["web"] = cluster.Service{Map: coordtest.MapOf(cluster.Slot{Owner: "b", FormerOwners: []string{c.former}})}
			f.run(4 * time.Second)
			f.route = tunnel
			f.run(confirmTime - 200*time.Millisecond)
			assert.Equal(t, !c.waits, f.path.faulty(), name)
			f.run(2 * time.Second)
			assert.True(t, f.path.faulty(), "%s, and no client speaks for the tunnel", name)
		})
	}
}

// The peers have just booted, so they report their routes late, and know no client.
func TestTheFirstClientsOfANewOwnerGetTimeToSpeakForADetourF4N5(t *testing.T) {
	for name, c := range map[string]struct {
		before, after PathReport // of the peer
		waits         bool
	}{
		"no client is known":       {after: directPeer.PathReport, waits: true},
		"the node has yielded":     {before: directPeer.PathReport, after: directPeer.PathReport},
		"the peer has routed ones": {after: PathReport{Way: spec.WayDirect, Helps: true, Hosts: []netip.Addr{farHost}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &routeFixture{path: &path{services: []string{"web"}}, peer: c.before}
			f.route, f.path.route.best = spec.ReplyRoute{Way: spec.WayTunnel, By: "wg0"}, spec.WayDirect
			f.monitor = New(Config{Node: "a", Network: f, Clients: f, Ready: f, Log: slog.New(slog.DiscardHandler)})
			f.monitor.state = ownedBy("b")
			f.run(4 * time.Second)
			f.monitor.state, f.peer = ownedBy("a"), c.after
			f.run(confirmTime)
			assert.Equal(t, !c.waits, f.path.faulty(), name)
			f.run(2 * time.Second)
			assert.True(t, f.path.faulty(), "%s, and no client speaks for the tunnel", name)
		})
	}
}

func TestServedClientsSpeakForAnIdleAddressF4(t *testing.T) {
	for name, c := range map[string]struct {
		busy, idle effect
		yields     bool
	}{
		"all clients are local":      {busy: notTaken, idle: noClient},
		"the detour delivers":        {busy: delivers, idle: taken},
		"no address has clients":     {busy: noClient, idle: noClient, yields: true},
		"its own clients need it":    {busy: notTaken, idle: taken, yields: true},
		"its own clients fail by it": {busy: delivers, idle: losesSome, yields: true},
	} {
		var busy, idle path
		busy.route.effect = c.busy
		idle.route.effect, idle.route.needsProof = c.idle, true
		New(Config{}).shareEffects([]*path{&idle, &busy})
		assert.Equal(t, c.yields, idle.route.harms(), name)
	}
}

// All nodes have the same route, so none yields.
func TestServedClientsThatFailByANewRouteShowAnOutageN5(t *testing.T) {
	card, none := spec.ReplyRoute{Way: spec.WayOtherNetwork, By: "eth2"}, spec.ReplyRoute{Way: spec.WayNone}
	for name, c := range map[string]struct {
		route               spec.ReplyRoute
		wasServed, receives bool
		alone, dropped      bool
		want                []string
	}{
		"a second card":          {route: card, wasServed: true, want: []string{"replies_lost"}},
		"it serves the next":     {route: card, wasServed: true, receives: true},
		"only one client fails":  {route: card, wasServed: true, alone: true, want: []string{"route_detour"}},
		"the firewall bans them": {route: card, wasServed: true, dropped: true, want: []string{"route_detour"}},
		"only strangers fail":    {route: card, want: []string{"route_detour"}},
		"no route":               {route: none, wasServed: true, want: []string{"route_lost", "replies_lost"}},
		"none for strangers":     {route: none, want: []string{"route_lost"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &routeFixture{path: &path{services: []string{"web"}}, route: spec.ReplyRoute{Way: spec.WayDirect}}
			f.monitor = New(Config{Node: "a", Network: f, Clients: f, Ready: f, Log: slog.New(slog.DiscardHandler)})
			f.monitor.state = ownedBy("a")
			h := handshake.Host{Addr: farHost, Admitted: true, Dropped: c.dropped}
			if c.wasServed {
				h.Received = time.Now()
			}
			f.run(4 * time.Second)
			f.route = c.route
			f.run(4 * time.Second)
			h.Came, h.Missed = time.Now(), time.Now()
			if c.receives {
				h.Received = time.Now()
			}
			f.sampled = []handshake.Host{h}
			if !c.alone {
				h.Addr = farHost.Next()
				f.sampled = append(f.sampled, h)
			}
			f.run(time.Second)
			var codes []string
			for _, w := range f.path.routeWarnings(nil) {
				codes = append(codes, w.Code)
			}
			assert.Equal(t, c.want, codes, name)
		})
	}
}
