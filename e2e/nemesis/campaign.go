package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/leader"
	"earshot/e2e/internal/writers"
	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	webRate, echoRate = 120, 200 // requests per second
	sources           = 500
	clientTimeout     = 2 * time.Second
	// rotation is the number of faults after which the clients and the capture start again, because
	// the memory that they use grows.
	rotation = 25
	// shown is the number of lines that are printed of a long list.
	shown = 12
)

// campaign is a series of faults in one cluster, with the checks after each.
type campaign struct {
	*testCluster
	o          options
	rand       *rand.Rand
	out        io.Writer
	monitor    *kernelwatch.Monitor
	stalls     *lab.StallDetector
	momentZero time.Time // when the clock of the monitor began
	statistics statistics

	captures []*load.Capture // one for each client
	clients  []*load.Run
	operator *operator
	claims   []healthClaim // since the clients started

	whole       kernelwatch.Moment // when the cluster was first complete
	checked     kernelwatch.Moment // everything that ended before is checked
	outages     []outage
	fencings    []outage // only the service with quorum_loss fence stops
	separations []separation
	blocks      []block
	yielded     time.Duration // the longest time for which both nodes answered after one
	history     []string
	asked       int     // by the clients, on the wire
	askedTwice  int     // the questions that both nodes answered just after a separation
	violations  []error // found with -keep-going

	losses          []loss
	refusals        []loss // a firewall resets SYNs
	lostConnections int    // that these explain
	disturbances    []loss // an active node may lose its connections
}

// newCampaign builds everything and waits until the cluster is complete. Call close at the end.
func newCampaign(ctx context.Context, o options, out io.Writer) (*campaign, error) {
	f, err := newTestCluster(o)
	if err != nil {
		return nil, err
	}
	c := &campaign{testCluster: f, o: o, rand: rand.New(rand.NewPCG(o.seed, 0)), out: out, statistics: statistics{}, operator: newOperator(f, o.seed)}
	if err := f.servers.Start(f.Nodes...); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if c.monitor, err = kernelwatch.Listen(f.Nodes); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	c.momentZero = time.Now().Add(-c.monitor.Now())
	c.stalls = lab.DetectStalls()
	if err = c.begin(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, f.LogTails(endLines)), c.close())
	}
	return c, nil
}

// begin starts the agents and the clients.
func (c *campaign) begin(ctx context.Context) error {
	if err := c.StartAll(); err != nil {
		return err
	}
	if err := c.awaitWhole(ctx); err != nil {
		return err
	}
	if err := c.awaitStartGrace(ctx); err != nil {
		return err
	}
	var err error
	if c.whole, err = c.monitor.CatchUp(ctx); err != nil {
		return err
	}
	c.checked = c.whole
	return c.startClients()
}

// awaitStartGrace waits until a leader declares nodes dead although all agents have just started.
func (c *campaign) awaitStartGrace(ctx context.Context) error {
	return lab.Wait(ctx, leader.StartGrace*c.o.lease)
}

// startClients starts the captures and then the clients.
func (c *campaign) startClients() (err error) {
	if c.one != nil {
		if c.one.watch, err = writers.Start(c.Lab, writerAt); err != nil {
			return err
		}
	}
	for _, client := range c.Clients {
		w, err := load.StartCapture(c.Lab, client)
		if err != nil {
			return err
		}
		c.captures = append(c.captures, w)
		if err := c.startClient(client); err != nil {
			return err
		}
	}
	return nil
}

func (c *campaign) startClient(client *lab.Client) error {
	for _, p := range []load.Plan{
		{Kind: load.HTTP, Target: netip.AddrPortFrom(shared, 80), Rate: webRate / len(c.Clients)},
		{Kind: load.UDP, Target: netip.AddrPortFrom(shared, 7000), Rate: echoRate / len(c.Clients)},
	} {
		p.Sources, p.Timeout = client.SourceList(sources), clientTimeout
		run, err := load.Start(client.Namespace, p)
		if err != nil {
			return err
		}
		c.clients = append(c.clients, run)
	}
	return nil
}

// stopClients stops the clients and checks that no question was answered twice, and no living node lost a connection.
func (c *campaign) stopClients() error {
	var errs []error
	if c.one != nil {
		errs = append(errs, c.one.findLate(), c.findNeedlessResets())
	}
	for _, run := range c.clients {
		records, err := run.Stop()
		errs = append(errs, err, judgeClaims(c.claims, records))
	}
	c.claims = nil
	var twice []string
	var first time.Time
	for _, w := range c.captures {
		for _, proto := range []load.Proto{load.TCP, load.Datagram} {
			v, err := w.Answers(proto)
			if errs = append(errs, err); err == nil && len(v.Nodes) == 0 {
				errs = append(errs, fmt.Errorf("no %s question was answered", proto))
			}
			if len(v.Twice) > 0 && (first.IsZero() || v.FirstTwice.Before(first)) {
				first = v.FirstTwice
			}
			twice = append(twice, v.Twice...)
			errs = append(errs, c.findResets(w, v.Mixed))
			c.asked += v.Asked
			c.askedTwice += v.Excused
		}
		errs = append(errs, w.Close())
	}
	c.captures, c.clients = nil, nil
	if len(twice) > 0 {
		at := first.Sub(c.monitor.Began())
		errs = append(errs, fmt.Errorf("%w: %d questions were answered twice on the wire:\n  %s\nthe agents logged around the first:\n%s", errViolation,
			len(twice), strings.Join(twice[:min(len(twice), shown)], "\n  "), c.logsAround(kernelwatch.Interval{From: at, To: at})))
	}
	return errors.Join(errs...)
}

// run injects random faults until there were enough or ctx ends. Its error says what is wrong and
// how to repeat the run.
func (c *campaign) run(ctx context.Context, count int) (err error) {
	all := faults(len(c.Nodes))
	if c.o.unicast {
		all = unicastFaults(all)
	}
	if c.one != nil {
		all = append(all, activeFaults()...)
	}
	if c.o.last {
		all = append(all, lastNodeFaults(c.o.unicast)...)
	}
	all, err = choose(all, c.o.only)
	if err != nil {
		return err
	}
	err = c.injectAll(ctx, all, count)
	err = errors.Join(err, c.keepGoing(c.stopClients()))
	fmt.Fprintf(c.out, "\n%s\n%d questions were asked, and %d commands succeeded; this machine stalled %d times for %v or more\n%s",
		c.monitor.Precision(), c.asked, c.operator.acked, len(c.stallsWithin(kernelwatch.Interval{To: kernelwatch.Never})), lab.ShortestStall, c.statistics)
	fmt.Fprintf(c.out, "%d connections were lost with their nodes\n", c.lostConnections)
	if c.one != nil {
		c.one.summarize(c.out)
	}
	if len(c.separations) > 0 {
		fmt.Fprintf(c.out, "after %d separations, both nodes answered for %v at most, and %d questions twice\n",
			len(c.separations), c.yielded.Round(time.Millisecond), c.askedTwice)
	}
	if err = errors.Join(append(c.violations, err)...); err != nil {
		return c.explain(err)
	}
	fmt.Fprintln(c.out, "no rule was broken")
	return nil
}

func (c *campaign) injectAll(ctx context.Context, all []faultKind, count int) error {
	for i := 0; (count == 0 || i < count) && ctx.Err() == nil; i++ {
		if i > 0 && i%rotation == 0 {
			if err := c.keepGoing(c.stopClients()); err != nil {
				return err
			}
			if err := c.startClients(); err != nil {
				return err
			}
		}
		if err := c.keepGoing(c.inject(c.pick(all))); err != nil {
			return err
		}
	}
	return nil
}

// keepGoing returns the error. With -keep-going it only notes a violation and returns nil.
func (c *campaign) keepGoing(err error) error {
	if err == nil || !c.o.keep || !errors.Is(err, errViolation) {
		return err
	}
	fmt.Fprintf(c.out, "     %v\n", err)
	c.violations = append(c.violations, fmt.Errorf("fault %d: %w", len(c.history), err))
	return nil
}

// pick chooses a random fault by weight.
func (c *campaign) pick(all []faultKind) faultKind {
	total := 0
	for _, f := range all {
		total += f.weight
	}
	at := c.rand.IntN(total)
	return all[slices.IndexFunc(all, func(f faultKind) bool {
		at -= f.weight
		return at < 0
	})]
}

// inject injects one fault, waits until the cluster is complete, and checks the rules. A signal
// does not interrupt it.
func (c *campaign) inject(f faultKind) error {
	ctx := context.Background()
	a := &injection{campaign: c, ctx: ctx}
	if err := c.rest(ctx); err != nil {
		return err
	}
	began := c.monitor.Now()
	if f.losesQuorum {
		c.beginOutage(began)
		a.disturb(c.Nodes...)
	}
	stopCommands := func() {}
	if !f.byHand {
		stopCommands = c.operator.commandMeanwhile()
	}
	stopAsking := c.watchStatus()
	err := f.inject(a)
	if err == nil && f.losesQuorum {
		err = a.awaitCarrier(c.Nodes...)
	}
	c.endOutage(c.monitor.Now(), c.o.repairBound(f))
	stopCommands()
	if err != nil {
		stopAsking()
		return fmt.Errorf("%s: %w", f.name, err)
	}
	mended := c.monitor.Now()
	err = c.awaitWhole(ctx)
	stopAsking()
	c.noteAbsence(a.victims, began, c.monitor.Now())
	c.noteDisturbance(a.disturbed, began, c.monitor.Now())
	if f.restartsAll {
		err = errors.Join(err, c.awaitStartGrace(ctx))
	}
	whole, late := c.monitor.CatchUp(ctx)
	gap, violations := c.findViolations(whole)
	line := fmt.Sprintf("%9.3fs %s: %s; complete again after %.2f s; longest gap %.2f leases",
		began.Seconds(), f.name, strings.Join(a.notes, " "), (whole - mended).Seconds(), float64(gap)/float64(c.o.lease))
	c.history = append(c.history, line)
	fmt.Fprintf(c.out, "%4d %s\n", len(c.history), line)
	c.statistics.add(f.name, gap, whole-mended)
	return errors.Join(append(a.broken, err, late, violations, c.findLoss(ctx))...)
}

// rest has nodes that may claim hear each other before the next fault. An agent that starts takes longer with two than
// with three, and what two faults in a row cost would add up.
func (c *campaign) rest(ctx context.Context) error {
	// Each new agent asks the former owners for another lease (rule P24). The bound of a takeover allows for one crash.
	err := lab.Poll(ctx, wholeLimit, func() error {
		if r, _ := c.monitor.Copy(); r.TakesOverSince(c.monitor.Now() - c.o.lease) {
			return errors.New("a takeover does not end")
		}
		return nil
	})
	if err != nil || len(c.Nodes) > 2 && !c.o.last {
		return err
	}
	return errors.Join(lab.Armed(ctx, c.Nodes), lab.Wait(ctx, 2*c.o.lease))
}

// findLoss returns an error if a command that succeeded is lost (I5). The status shows a pin only while its node
// has the bucket, which may still be on its way back. A lost pin never shows again.
func (c *campaign) findLoss(ctx context.Context) error {
	var lost error
	err := lab.Poll(ctx, wholeLimit, func() error {
		s, err := c.status(ctx, c.Nodes[0])
		if err != nil {
			return err
		}
		lost = c.operator.lost(s)
		return lost
	})
	if err != nil && lost != nil {
		return fmt.Errorf("%w: %w", errViolation, lost)
	}
	return err
}

// explain adds to an error the seed, the last faults and the ends of the logs.
func (c *campaign) explain(err error) error {
	h := c.history[max(0, len(c.history)-3*shown):]
	return fmt.Errorf("%w\nseed %d; %s\nhistory:\n  %s\n%s", err, c.o.seed, c.monitor.Precision(), strings.Join(h, "\n  "), c.LogTails(endLines))
}

func (c *campaign) close() error {
	c.stalls.Close()
	c.monitor.Close()
	return c.Close()
}
