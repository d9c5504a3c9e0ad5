package sim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/services/servicetext"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// TestSequencesOfCommands gives random commands through the control socket, with failures of nodes between them.
// After each one that succeeds, what its plan said is true, other services have lost no client, and its undo
// restores the services.
//
//	go test ./coordinator/sim -run SequencesOfCommands -sim.sequences=10000 -timeout=0
func TestSequencesOfCommands(t *testing.T) {
	const inOneCluster = 5
	sequences, done := option[int]("sequences"), map[string]int{}
	if sequences == 0 {
		sequences = map[bool]int{true: 30, false: 300}[testing.Short()]
	}
	overlay, _ := overlaySeed()
	first := cmp.Or(option[uint64]("seed"), overlay*100_000+1)
	for seed := first; seed < first+uint64(sequences/inOneCluster) && !t.Failed(); seed++ {
		s := setting{seed: seed, nodes: 3 + int(seed/6%4/3), lease: 10 * time.Second, noClients: true, commanded: true, joined: seed%2 == 0}
		o := bubble(t, s, func(sim *simCluster) {
			f := commandFixture{simCluster: sim, done: done}
			f.start()
			for range inOneCluster {
				f.sequence()
			}
		})
		if o.violation != "" {
			t.Errorf("%s\n%s\n%s\nagain: -run SequencesOfCommands -sim.seed=%d -sim.sequences=%d", o.violation, o.story, o.violation, seed, inOneCluster)
		}
	}
	t.Logf("%d sequences: %v", sequences, done)
	if done["undo"] < sequences/2 {
		t.Errorf("only %d changes were made and undone", done["undo"])
	}
}

var macModes = []string{"multicast", "stealth", "unicast"}

// firstService is that of the config files.
func firstService(sim *simCluster) cluster.Definition {
	d, _, err := config.ParseService("c", []string{
		"address: 192.0.2.20/24", "interface: eth1", "ports: 3", fmt.Sprint("buckets: ", fewBuckets), "mac_mode: " + macModes[sim.seed%3],
	})
	if err != nil {
		panic(err)
	}
	return d
}

// commandFixture is a cluster in which an operator types all commands.
type commandFixture struct {
	*simCluster
	down *node
	done map[string]int
}

func (f *commandFixture) start() {
	for _, n := range f.all() {
		n.start()
	}
	f.rest("the start")
}

func (f *commandFixture) sequence() {
	for range 2 + f.faultRandom.below(3) {
		if f.faultRandom.chance(0.15) && f.checker.ok() {
			f.fault()
		}
		if f.checker.ok() {
			f.command()
		}
	}
}

// fault lets one node at a time die, and come back: with its disk, or as a new node after it was forgotten.
func (f *commandFixture) fault() {
	f.checker.setBound("a fault", 0)
	n := f.down
	if n == nil {
		f.down = pick(f, f.all())
		f.log.fault("%s dies", f.down.name)
		f.down.kill()
		f.down.kernel.reboot()
		f.done["death"]++
	} else if f.down = nil; f.faultRandom.chance(0.3) && voters(f.leader().running().store.Servers()) > 1 {
		if _, err := tell[struct{}](f.leader(), "/v1/forget", api.ForgetRequest{Node: n.name}); err == nil {
			n.wipe()
			f.done["forget"]++
		}
	}
	if n != nil {
		n.start()
	}
	f.rest("a fault")
}

func pick[T any](f *commandFixture, all []T) T { return all[f.faultRandom.below(len(all))] }

func (f *commandFixture) state() *cluster.State { return f.leader().running().store.State() }

// somewhere is a node on which the operator can type.
func (f *commandFixture) somewhere() *node {
	return pick(f, slices.DeleteFunc(slices.Clone(f.all()), func(n *node) bool { return n == f.down || n.witness }))
}

// setting is a random KEY=VALUE for a service. Each service has the port of its name, and may take one of two more.
func (f *commandFixture) setting(service string) string {
	own := fmt.Sprint(service[0] - 'a' + 1)
	return pick(f, []string{
		"ports=" + own + pick(f, []string{"", ",8", ",9", ",esp"}), "hash=" + pick(f, []string{"sourceip", "sourceip", "sourcenet", "sourceip-sourceport"}),
		"buckets=" + pick(f, []string{"8", "8", "6"}), "nodes=" + pick(f, []string{"all", "all", "n1", "n3", "n1,n2", "n2,n3"}),
		"mac_mode=" + pick(f, []string{"unicast", macModes[f.seed%3], "multicast"}), "other_ports=" + pick(f, []string{"open", "closed"}),
		"drain=" + pick(f, []string{"0s", "10m"}), "fallback=" + pick(f, []string{"keep", "refuse"}),
		"move_when=" + pick(f, []string{"now", "idle"}), "balance=" + pick(f, []string{"even", "load"}), "quorum_loss=" + pick(f, []string{"fence", ""}),
	})
}

// command gives one random command, and checks what it has done.
func (f *commandFixture) command() {
	before, name, node := f.state(), pick(f, []string{"a", "b", "c", "d", "e"}), pick(f, f.all()).name
	v, known := before.Services[name]
	var words []string
	switch kind := f.faultRandom.below(12); {
	case kind == 0:
		words = []string{"out", node}
	case kind <= 2:
		words = []string{"in", node}
	case !known:
		address := pick(f, []string{"192.0.2.20/24", "192.0.2.20/24", "192.0.2.21/24"})
		words = []string{"service", "add", address, "--name", name, fmt.Sprint("ports=", name[0]-'a'+1), fmt.Sprint("buckets=", fewBuckets)}
		if extra := f.setting(name); !strings.HasPrefix(extra, "ports") && !strings.HasPrefix(extra, "buckets") {
			words = append(words, extra)
		}
	case kind == 3:
		words = []string{"move", name, fmt.Sprint(f.faultRandom.below(3)), pick(f, []string{node, ""})}
	case kind == 4:
		words = []string{"apply", name, f.setting(name), pick(f, []string{"a", "b", "c", "", ""})}
	case kind == 5:
		words = []string{"service", "set", name, fmt.Sprint("seed=", pick(f, append(before.At(v.Address.Addr()), cluster.Service{Seed: 7})).Seed)}
	case kind <= 7:
		words = []string{"service", "remove", name}
	default:
		words = []string{"service", "set", name, f.setting(name)}
	}
	p, changed := f.run(words)
	if !changed || !f.checker.ok() {
		return
	}
	r := servicetext.UndoAll(p.Effects)
	for _, undo := range slices.Concat(r.Removals, r.Sets, r.Adds) {
		f.run(undo[1:])
	}
	if f.done["undo"]++; f.checker.ok() && !maps.EqualFunc(before.InEffect(), f.state().InEffect(), sameKeys) {
		f.checker.fail("after %q and its undo %v, the services are %v and not %v", words, r, f.state().InEffect(), before.InEffect())
	}
	if f.checker.ok() && f.faultRandom.chance(map[bool]float64{true: 0.9, false: 0.4}[!known]) {
		f.run(words)
	}
}

func sameKeys(a, b cluster.Definition) bool { return len(a.Differences(b)) == 0 }

// run types a command. It returns the plan of a change of services, and whether that was carried out.
func (f *commandFixture) run(words []string) (p api.ApplyPlan, changed bool) {
	before, on := f.state(), f.somewhere()
	var err error
	if words[0] == "service" || words[0] == "apply" {
		p, err = f.plan(on, words)
	}
	f.protect(before, p.Effects)
	switch {
	case err != nil || p.Refused != "":
		err = cmp.Or(err, errors.New(p.Refused))
	case words[0] == "out" || words[0] == "in":
		_, err = tell[struct{}](on, "/v1/wish", api.WishRequest{Node: words[1], Out: words[0] == "out"})
	case words[0] == "move":
		_, err = tell[struct{}](on, "/v1/move", api.MoveRequest{Service: words[1], Buckets: words[2], Node: words[3]})
	case len(p.Services) > 0:
		if _, err = tell[struct{}](on, "/v1/apply", cluster.ChangeServices{Changes: p.Changes}); err != nil {
			f.checker.fail("%q: the plan is refused: %v", words, err)
		}
		changed = true
	}
	f.log.fault("on %s: earshot %s: %v", on.name, strings.Join(words, " "), err)
	if err != nil {
		f.done["refused"]++
		return p, false
	}
	f.done[strings.Join(words[:1+strings.Count(words[0], "service")], " ")]++
	if f.rest(strings.Join(words, " ")) {
		f.isTrue(before, words, p)
	}
	return p, changed
}

// plan reads the words as the commands do, and asks for the plan.
func (f *commandFixture) plan(on *node, words []string) (api.ApplyPlan, error) {
	have, err := tell[api.Services](on, "/v1/services", nil)
	find := func(name string) int {
		return slices.IndexFunc(have.Services, func(d cluster.Definition) bool { return d.Name == name })
	}
	c := cluster.ServiceChange{Service: words[2]}
	switch {
	case err != nil:
	case words[0] == "apply": // an exported file with one other value, and perhaps without one service
		i := find(words[1])
		have.Services[i], _, err = config.Change(have.Services[i], words[2:3])
		set := api.ServiceSet{Prune: true, Services: slices.DeleteFunc(have.Services, func(d cluster.Definition) bool { return d.Name == words[3] })}
		if err == nil {
			return tell[api.ApplyPlan](on, "/v1/services/plan", map[string]api.ServiceSet{"set": set})
		}
	case words[1] == "add":
		c.Definition, err = added(have, words[2:])
		c.Service = c.Definition.Name
	case words[1] == "remove":
		c.Was = &have.Services[find(c.Service)]
	default:
		c.Was, c.Definition = &have.Services[find(c.Service)], new(cluster.Definition)
		settings := slices.DeleteFunc(slices.Clone(words[3:]), func(s string) bool { n, _ := fmt.Sscanf(s, "seed=%d", &c.Reseed); return n > 0 })
		*c.Definition, _, err = config.Change(*c.Was, settings)
	}
	if err != nil {
		return api.ApplyPlan{}, err
	}
	return tell[api.ApplyPlan](on, "/v1/services/plan", c)
}

// added reads the arguments of `earshot service add`.
func added(have api.Services, args []string) (*cluster.Definition, error) {
	name, lines := "", []string{"address: " + args[0], "interface: eth1"}
	var ports, settings []string
	for i := 1; i < len(args); i++ {
		switch {
		case args[i] == "--name":
			name = args[i+1]
			fallthrough
		case strings.HasPrefix(args[i], "--"):
			i++
		case strings.Contains(args[i], "="):
			settings = append(settings, args[i])
		default:
			ports = append(ports, args[i])
		}
	}
	for _, d := range have.Services {
		if d.Address.String() == args[0] {
			lines = append(lines, "mac_mode: "+d.MACMode, "mac: "+d.MAC)
		}
	}
	d, _, err := config.ParseService(name, append(lines, "ports: "+strings.Join(ports, ",")))
	if err == nil {
		d, _, err = config.Change(d, settings)
	}
	return &d, err
}

// protect demands that the buckets which are served, of all services that a plan does not change, stay so. A new
// flow may wait in the queue for a handoff.
func (f *commandFixture) protect(st *cluster.State, effects []cluster.ServiceChange) {
	var mask uint64
	for name, v := range st.Services {
		named := slices.ContainsFunc(effects, func(c cluster.ServiceChange) bool {
			return c.Service == name && (c.Definition == nil || c.Definition.Buckets != v.Buckets)
		})
		for b, slot := range v.Map.All() {
			if n, known := st.Nodes[slot.Owner]; known && !n.Failed && !named {
				mask |= 1 << (placeOf(name) + int(b))
			}
		}
	}
	f.checker.setBound("a command", 0)
	f.checker.require(mask)
	f.checker.setBound("a command", spec.VerdictTimeout/2)
}

// rest waits until nothing moves any more.
func (f *commandFixture) rest(after string) bool {
	why := ""
	for end := time.Now().Add(60 * f.timing.Lease); time.Now().Before(end) && f.checker.ok(); time.Sleep(400 * time.Millisecond) {
		synctest.Wait()
		f.checker.findGaps()
		if why = f.moving(); why == "" {
			return f.checker.ok()
		}
	}
	f.checker.fail("not at rest after %s: %s", after, why)
	return false
}

func (f *commandFixture) moving() string {
	if f.leader() == nil {
		return "no leader"
	}
	st := f.state()
	for _, n := range f.all() {
		self, member := st.Nodes[n.name]
		switch p := n.running(); {
		case !member || self.Failed != (n == f.down) || self.OnProbation && !self.Failed:
			return n.name + " comes or goes"
		case p != nil && (p.store.State().Epoch != st.Epoch || p.store.ServerID() != self.ServerID):
			return n.name + " has an older state"
		}
		for _, v := range st.Services {
			if self.In() && v.Allows(n.name) && (v.LacksMAC(self) || !self.Serves(v.Name) || v.MACMode == cluster.MACModeUnicast && !v.Relay.Unicast) {
				return n.name + " cannot serve " + v.Name
			}
		}
	}
	for name, v := range st.Services {
		if v.Map.Any(func(slot cluster.Slot) bool { return len(slot.FormerOwners) > 0 }) {
			return name + " drains"
		}
		if eligible := st.Eligible(name); len(eligible) > 0 && v.Map.Any(func(slot cluster.Slot) bool { return !eligible[slot.Owner] }) {
			return name + " has buckets on a node that does not serve it"
		}
	}
	if moves := plan.Plan(st, nil, plan.MoveBudget{Even: true}); len(moves) > 0 || len(plan.NewMains(st)) > 0 || !st.Formed {
		return fmt.Sprint("the plan has ", moves, plan.NewMains(st))
	}
	if f.down == nil && voters(f.leader().running().store.Servers()) < 3 {
		return "votes are missing"
	}
	return ""
}

// isTrue compares what a command has said with the cluster at rest.
func (f *commandFixture) isTrue(before *cluster.State, words []string, p api.ApplyPlan) {
	st, want := f.state(), before.InEffect()
	fail := func(format string, args ...any) { f.checker.fail("after %q: %s", words, fmt.Sprintf(format, args...)) }
	for i, c := range p.Effects {
		if delete(want, c.Service); c.Definition == nil {
			continue
		}
		want[c.Service] = *c.Definition
		var said []string
		for _, t := range p.Services[i].Nodes {
			if t.Serves == api.TrialYes {
				said = append(said, t.Node)
			}
		}
		serving := slices.DeleteFunc(st.NodeNames(), func(n string) bool { return !st.Nodes[n].Serves(c.Service) })
		if !slices.Equal(said, serving) || p.Services[i].Nobody != (len(serving) == 0) {
			fail("%v serve %s, and the plan has %+v", serving, c.Service, p.Services[i])
		}
	}
	if words[0] == "service" && words[1] == "remove" && len(p.Effects) > 1 {
		fail("it has changed other services: %+v", p.Services)
	}
	if !maps.EqualFunc(want, st.InEffect(), sameKeys) {
		fail("the services are %v, and the plan has %v", st.InEffect(), want)
	}
	for _, v := range st.Services {
		if words[0] == "out" && before.Nodes[words[1]].In() && v.Allows(words[1]) && v.Map.Any(func(s cluster.Slot) bool { return s.Owner == words[1] }) {
			fail("it still serves %s", v.Name)
		}
	}
	for address, there := range st.Addresses() {
		served := slices.ContainsFunc(there, func(v cluster.Service) bool { return len(st.Eligible(v.Name)) > 0 })
		if served && there[0].Relay.Unicast && st.Entries()[address] == "" {
			fail("%s has no entry", address)
		}
		if served && len(st.Eligible(there[0].Name)) == 0 {
			fail("nobody answers ping at %s", address)
		}
		if was := before.At(address); len(was) > 0 && was[0].Name != there[0].Name && len(st.Eligible(was[0].Name)) > 0 && st.Services[was[0].Name].Name != "" {
			fail("%s has taken ping from %s", there[0].Name, was[0].Name)
		}
		for _, v := range there {
			for _, other := range there {
				if why := apart(st, v, other); why != "" {
					fail("%s", why)
				}
			}
		}
	}
}

// apart names a client that two services give to two nodes without a reason (rule P37).
func apart(st *cluster.State, a, b cluster.Service) string {
	for _, v := range st.At(a.Address.Addr()) {
		if v.Balance != "" || v.MoveWhen != "" || v.Name != a.Name && v.Map.Any(func(s cluster.Slot) bool { return s.Pin != "" }) {
			return "" // these follow no other service
		}
	}
	if eligible := st.Eligible(a.Name); !plan.Together(a, b) || len(eligible) == 0 || !maps.Equal(eligible, st.Eligible(b.Name)) {
		return ""
	}
	for bucket, slot := range a.Map.All() {
		if other := b.Map.At(bucket); other.Owner != slot.Owner && slot.Pin == "" {
			return fmt.Sprintf("bucket %d is on %s for %s, and on %s for %s", bucket, slot.Owner, a.Name, other.Owner, b.Name)
		}
	}
	return ""
}
