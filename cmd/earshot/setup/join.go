package setup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/host/boot"
	"earshot/coordinator/api"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/services/servicetext"
	"earshot/coordinator/status"
	"earshot/hashmode"
	"earshot/internal/text/shell"
	"earshot/internal/text/words"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// callLimit is how long the inviting node may take to answer.
const callLimit = 5 * time.Second

// Join makes this machine a node of the cluster that gave out the code. A witness only votes.
func (m Machine) Join(ctx context.Context, host, code string, witness bool) error {
	secret, err := parseCode(code)
	if err != nil {
		return err
	}
	host = withPort(host)
	s, err := m.agent().Status(ctx)
	// Such an agent has an empty data_dir and, after a rotation, a key that lets it in nowhere.
	waits := err == nil && s.Cluster.Trouble != nil && s.Cluster.Trouble.Kind == api.Waiting
	switch {
	case err == nil && !waits:
		return m.joined(s, host)
	case waits && !m.DryRun && !hasUnit(ctx):
		return hint.Add(errors.New("an agent runs on this machine, and waits for a cluster"), "stop it, and type this command again")
	}
	m.Node, err = m.nodeName()
	if err != nil {
		return err
	}
	if !m.DryRun && !waits && m.hasState() {
		return errHasState
	}
	visit, w, err := call(ctx, secret, host)
	if err != nil {
		return err
	}
	defer visit.Close()
	if w.takesOver() {
		return hint.Add(fmt.Errorf("%s waits for the backups of its keepalived", w.Node), "copy the whole line that it has printed, with --from")
	}
	resume := func() {}
	defer func() { resume() }()
	if waits && !m.DryRun {
		resume, err = m.stopWaiting(ctx)
		if err != nil {
			return err
		}
		if m.hasState() { // the agent had locked it
			return errHasState
		}
	}
	text, whole, err := m.textFor(w, visit.Local(), witness)
	if err != nil {
		return err
	}
	if m.DryRun {
		m.foresee(ctx, whole)
		fmt.Fprintf(m.Out, "\n%s", text)
		return nil
	}
	if cfg, err := config.Parse(m.Config, text); err == nil && !m.Idle {
		if err := boot.Reachable(ctx, cfg); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return errInterrupted // the code can be used again
	}
	key, err := visit.Borrow(ticket(ticketFile))
	if err != nil {
		return hint.Add(err, "run `earshot invite` there for another one")
	}
	started, err := m.install(ctx, append(key, '\n'), text, false, answers(m.Node))
	if err != nil {
		return err
	}
	resume = func() {}
	visit.Joined()
	os.Remove(ticketFile)
	if !started {
		m.foresee(ctx, whole)
		return nil
	}
	cfg, _ := config.Parse(m.Config, whole) // it has been checked
	m.welcomed(ctx, witness)
	m.inspect(ctx, whole)
	if !witness {
		m.testDelivery(ctx, cfg.Services)
	}
	return m.invite(ctx)
}

// call connects to the inviting node, and reads its description of the cluster.
func call(ctx context.Context, secret transport.Code, host string) (_ *transport.Visit, w Welcome, _ error) {
	calling, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	visit, err := secret.Call(calling, host)
	switch {
	case ctx.Err() != nil:
		return nil, w, errInterrupted
	case errors.Is(err, transport.ErrCode):
		return nil, w, hint.Add(fmt.Errorf("%s does not take this code", host), "codes work once, for 30 minutes: run `earshot invite` there")
	case err != nil:
		return nil, w, hint.Add(fmt.Errorf("%s does not answer: %w", host, err),
			"is its agent running, TCP port 7440 open, and this its own address, not the virtual IP? `earshot check` there tells how to open the port")
	}
	err = json.Unmarshal(visit.Greeting, &w)
	if err != nil {
		visit.Close()
		return nil, w, fmt.Errorf("read the answer of %s: %w", host, err)
	}
	return visit, w, nil
}

// ticketFile lets this machine use its code again after a join that has failed.
const ticketFile = "/run/earshot.ticket"

// ticket is the one in a file, or else a new one.
func ticket(file string) (t transport.Ticket) {
	if old, err := os.ReadFile(file); err == nil && len(old) == len(t) {
		return transport.Ticket(old)
	}
	rand.Read(t[:])
	_ = replace(file, t[:], 0o600) // without it, only a second attempt needs a new code
	return t
}

// withPort adds the default port to a host that has none. An IPv6 address may have brackets.
func withPort(host string) string {
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return net.JoinHostPort(ip.String(), config.DefaultPort)
	}
	if !strings.Contains(host, ":") {
		return net.JoinHostPort(host, config.DefaultPort)
	}
	return host
}

// joined answers if this machine is a node already, as when the same command is typed a second time. Who
// typed `earshot init` on each machine has two clusters.
func (m Machine) joined(s api.Status, host string) error {
	_, notAddress := netip.ParseAddrPort(host)
	if notAddress == nil && !slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Listen == host }) {
		return hint.Add(fmt.Errorf("%s is a node of another cluster, %s", s.Cluster.Node, others(s, s.Cluster.Node)),
			"to leave it: systemctl stop earshot, `earshot flush`, empty "+dataDir+", and type this command again")
	}
	fmt.Fprintf(m.Out, "%s is a member already, %s\n", s.Cluster.Node, others(s, s.Cluster.Node))
	return nil
}

// textFor is the config of this machine in the cluster. whole also has the services that it leaves to the
// cluster.
func (m Machine) textFor(w Welcome, local net.Addr, witness bool) (text, whole []byte, _ error) {
	all, err := links()
	if err != nil {
		return nil, nil, err
	}
	own := lasting(all, netip.MustParseAddrPort(local.String()).Addr().Unmap())
	f, err := m.fileFor(w, listenOn(all, own))
	if err != nil {
		return nil, nil, err
	}
	f.witness = witness
	var at []string
	for _, s := range w.Services {
		at = append(at, fmt.Sprintf("%s at %s", s.Name, s.Address))
	}
	m.say("cluster", "of %s; services: %s", w.Node, strings.Join(at, ", "))
	if !witness {
		f.services, err = m.servicesHere(w, all, own)
		if err != nil {
			return nil, nil, err
		}
	}
	whole = f.text()
	if _, err := m.check(whole, false, asFound); err != nil {
		return nil, nil, err
	}
	m.sayWhatDiffers(w, whole)
	f.services = slices.DeleteFunc(f.services, func(s service) bool { return s.stored })
	return m.keeping(w, f.text()), whole, nil
}

// fileFor is the config of this machine in the cluster, without services.
func (m Machine) fileFor(w Welcome, listen string) (file, error) {
	if slices.ContainsFunc(w.Nodes, func(n member) bool { return n.Name == m.Node && !n.Failed }) {
		return file{}, hint.Add(fmt.Errorf("the cluster has a node %s already", m.Node), "--node NAME gives this one another name")
	}
	f := file{by: "join", node: m.Node, listen: listen, keyFile: m.keyFile(), tuning: w.Tuning.Shared}
	if w.Lease != "300ms" {
		f.lease = w.Lease
	}
	for _, n := range w.Nodes {
		f.peers = append(f.peers, WithoutPort(n.Listen))
	}
	return f, nil
}

// sayWhatDiffers names what the user may have to edit, because it belongs to the inviting node.
func (m Machine) sayWhatDiffers(w Welcome, text []byte) {
	if len(w.Tuning.Local) > 0 {
		m.warn(fmt.Sprintf("%s also sets %s, which this node does not get", w.Node, strings.Join(w.Tuning.Local, ", ")),
			"if this node needs the same, copy it into "+m.Config)
	}
	cfg, _ := config.Parse(m.Config, text) // it has been checked
	for _, s := range w.Services {
		theirs := []string{w.Node, w.host()}
		for _, ip := range s.Own {
			theirs = append(theirs, ip.String())
		}
		if host := testedHost(slices.Concat(cfg.Checks[s.Name], cfg.FallbackChecks[s.Name]), theirs); host != "" {
			m.warn(fmt.Sprintf("a health check of %s tests the server of %s (%s), not the one on this node", s.Name, w.Node, host),
				"write 127.0.0.1 or this node's address in "+m.Config+", then run `earshot reload`")
		}
	}
}

// testedHost returns the first of some hosts that a check names as its target, or "".
func testedHost(checks []health.Spec, hosts []string) string {
	for _, c := range checks {
		target := c.Target + " " + c.Address + " " + strings.Join(c.Command, " ")
		for _, host := range hosts {
			if regexp.MustCompile(`(^|[\s@=\[]|//)` + regexp.QuoteMeta(host) + `($|[\s/\]]|:\d+($|[\s/]))`).MatchString(target) {
				return host
			}
		}
	}
	return ""
}

// placeFor finds the interface of a service: by its virtual IP, or else by the operator's choice, the inviting node's
// addresses, or the name of that node's card. That node listens at inviter, and this machine reaches it from own.
func (m Machine) placeFor(all []link, s offer, inviter string, own netip.Addr) (place, error) {
	at, err := findPlace(all, s.Address, "")
	if err == nil || !hint.IsMisuse(err) { // not misuse: this machine has the address itself
		return at, err
	}
	if m.Interface != "" {
		return placeNamed(all, s.Address, m.Interface)
	}
	if slices.ContainsFunc(all, func(l link) bool { return l.name == s.Interface && len(l.networks) == 0 }) {
		return placeNamed(all, s.Address, s.Interface)
	}
	for _, theirs := range s.Own {
		if near, err := findPlace(all, theirs, ""); err == nil {
			return near, nil
		}
		for _, l := range all { // an address from DHCPv6 has no network
			if theirs.String() == inviter && slices.Contains(l.lone, netip.PrefixFrom(own, own.BitLen())) {
				return placeOn(all, s.Address, l.name)
			}
		}
	}
	return at, err
}

// servicesHere finds the interface of each service. A service without one is left out.
func (m Machine) servicesHere(w Welcome, all []link, own netip.Addr) ([]service, error) {
	var here []service
	var last error
	for _, s := range w.Services {
		if !(cluster.Definition{Nodes: s.Nodes}).Allows(m.Node) {
			nodes := servicetext.Values(cluster.Definition{Nodes: append(slices.Clone(s.Nodes), m.Node)})["nodes"]
			m.say("service", "%s is for %s only; `%s` adds this node", s.Name, words.Names(s.Nodes), setCommand(s.Name, "nodes="+shell.Quote(nodes)))
			continue
		}
		at, err := m.placeFor(all, s, w.host(), own)
		if err != nil {
			last = err
			m.say("warning", "cannot serve %s: %v", s.Name, err)
			continue
		}
		if err := s.checkLines(); err != nil {
			return nil, err
		}
		m.say("interface", "%s", at)
		m.sayRoutes(at, s.prefix())
		entry := service{name: s.Name, iface: at.iface, lines: s.Lines}
		if s.Stored {
			entry.lines, entry.stored = append([]string{initialLine}, s.Lines...), at.own.Contains(s.Address)
		}
		here = append(here, entry)
	}
	if len(here) > 0 || last == nil {
		return here, nil
	}
	next := "name the interface towards the clients with --interface NAME. To join only for the quorum, add --witness to this command"
	if slices.ContainsFunc(w.Services, func(s offer) bool { return isLocal(s.Address) }) {
		next = "if keepalived has the address, run `systemctl mask --now keepalived`; otherwise remove it by hand. Then type this command again"
	}
	return nil, hint.Add(fmt.Errorf("this machine can serve nothing: %w", last), next)
}

// welcomed says what the new node has got.
func (m Machine) welcomed(ctx context.Context, witness bool) {
	share := func(s api.Status) (own, of int) {
		for _, v := range s.Services {
			if v.Active == cluster.ActiveOne {
				continue
			}
			for _, n := range v.Nodes {
				if n.Name == m.Node {
					set, _ := hashmode.ParseSet(n.Own, v.Buckets) // the agent has written it
					own += set.Len()
				}
			}
			of += v.Buckets
		}
		return own, of
	}
	s, _ := m.await(ctx, shareLimit, func(s api.Status) bool { own, of := share(s); return witness || own > 0 || of == 0 })
	own, of := share(s)
	switch {
	case witness:
		m.say("started", "%s: %s is a witness", unit, m.Node)
	case of == 0 && slices.ContainsFunc(s.Services, func(v api.ServiceStatus) bool { return v.RoleBy == cluster.RoleByDatabase }):
		m.say("started", "%s: %s is a member, and is active while its database is the primary", unit, m.Node)
	case of == 0 && len(s.Services) > 0:
		m.say("started", "%s: %s is a member, and stands by", unit, m.Node)
		m.sayWhatIsMissing(s)
	case own == 0:
		m.say("started", "%s: %s is a member and has no clients yet", unit, m.Node)
		m.sayWhatIsMissing(s)
	default:
		m.say("started", "%s: %s is serving", unit, m.Node)
	}
	if outage := status.VoteWarning(s); outage != "" && len(s.Nodes) == 2 && !witness {
		m.warn(outage, inviteWitness)
	}
}

// sayWhatIsMissing warns of services that the new node cannot serve, as without their server.
func (m Machine) sayWhatIsMissing(s api.Status) {
	for _, v := range s.Services {
		for _, n := range v.Nodes {
			switch {
			case n.Name != m.Node || n.Unfit == "":
			case cause.Of(n.Unfit, false) == cause.AwaitsCheck: // nothing is wrong, so there is nothing to warn of
				m.say("service", "%s: %s", v.Name, n.Unfit)
			case v.ActiveNode != "": // as a replica
				m.say("service", "%s: %s is active, and this node cannot be yet: %s", v.Name, v.ActiveNode, n.Unfit)
			default:
				m.say("warning", "it cannot serve %s: %s", v.Name, n.Unfit)
			}
		}
	}
}
