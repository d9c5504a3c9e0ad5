package render

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/internal/text/plain"
	"earshot/internal/text/words"
	"earshot/raftstore/cause"
)

const (
	// drainInterval is how often a draining node is looked at.
	drainInterval = 500 * time.Millisecond
	// drainPatience is how long the agent may not answer, or still show the node as in.
	drainPatience = 10 * time.Second
)

// DrainWatch shows how a node that is out loses its buckets and flows.
type DrainWatch struct {
	Node   string
	Ask    func(context.Context) (api.Status, error)
	W      io.Writer
	Redraw bool // on a terminal, a line replaces the one before
	Cut    bool // flows are dropped, not waited for
	Leaves bool // the node goes on to leave the cluster, and must stay on for that
	// Needed, if there is one, is asked when the node has drained. It says why clients still depend on the node.
	Needed func(context.Context) error

	shown string // the last line; without the times if lines stay
	most  int    // the highest number of flows
	// stakes has, by service, the last look before the drain timeout. Later looks may still show its flows, or not.
	stakes map[string]stake
}

// A stake is the flows that a drain drops unless they finish before its timeout.
type stake struct {
	flows   int
	timeout time.Time
}

// Run returns nil when the node has nothing left.
func (d *DrainWatch) Run(ctx context.Context) error {
	ticker := time.NewTicker(drainInterval)
	defer ticker.Stop()
	patience := time.Now().Add(drainPatience)
	for {
		s, left, err := d.look(ctx)
		if ctx.Err() != nil {
			d.endLine()
			return hint.Add(fmt.Errorf("interrupted: %s stays out and keeps draining", d.Node),
				fmt.Sprintf("`earshot out %s --wait` goes on watching, `earshot in %s` brings it back", d.Node, d.Node))
		}
		if err == nil {
			d.count(left)
		}
		switch {
		case errors.Is(err, errGone), err != nil && time.Now().After(patience):
			d.endLine()
			return err
		case err == nil && len(left.services) == 0:
			next := ". You can switch it off."
			if d.Leaves {
				next = ""
			}
			if d.Needed != nil {
				d.endLine()
				d.shown = ""
				if why := d.Needed(ctx); ctx.Err() != nil {
					continue
				} else if why != nil {
					next = fmt.Sprintf(". Do not switch it off yet: %v.", why)
				}
			}
			d.show(fmt.Sprintf("%s has drained: %s%s", d.Node, d.fate(s), next), "")
			d.endLine()
			return nil
		case err == nil:
			patience = time.Now().Add(drainPatience)
			d.show(strings.Join(left.services, "; "), strings.Join(left.times, ", "))
		}
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

func (d *DrainWatch) look(ctx context.Context) (api.Status, remaining, error) {
	s, err := d.Ask(ctx)
	if err != nil {
		return s, remaining{}, err
	}
	left, err := remainingOf(s, d.Node)
	return s, left, err
}

// count takes in a look. What a timeout has dropped stays.
func (d *DrainWatch) count(left remaining) {
	for service, before := range d.stakes {
		if left.uncounted || !time.Now().Before(before.timeout) {
			left.stakes[service] = before
		}
	}
	d.most, d.stakes = max(d.most, left.flows), left.stakes
}

// fate says what happened to the flows.
func (d *DrainWatch) fate(s api.Status) string {
	dropped := 0
	for _, at := range d.stakes {
		dropped += at.flows
	}
	switch {
	case d.most == 0 && slices.ContainsFunc(s.Services, oneActive): // connections were reset, perhaps before the first look
		return "it is active for no service"
	case d.most == 0:
		return "it had no connections"
	case d.Cut:
		return Plural(d.most, "connection") + " dropped"
	case dropped > 0:
		return fmt.Sprintf("%s finished, %d dropped at the drain timeout", Plural(max(d.most-dropped, 0), "connection"), dropped)
	}
	return Plural(d.most, "connection") + " finished, none dropped"
}

// show writes a line. On a terminal it replaces the one before. Elsewhere it is written
// only if more than the times has changed.
func (d *DrainWatch) show(line, times string) {
	full := line
	if times != "" {
		full += " (" + times + ")"
	}
	switch {
	case d.Redraw && full != d.shown:
		fmt.Fprintf(plain.Raw(d.W), "\r%s%s", plain.Text(full), clearLineEnd)
		d.shown = full
	case !d.Redraw && line != d.shown:
		fmt.Fprintln(d.W, full)
		d.shown = line
	}
}

func (d *DrainWatch) endLine() {
	if d.Redraw && d.shown != "" {
		fmt.Fprintln(d.W)
	}
}

// errGone is for a node that will never have drained.
var errGone = errors.New("cannot drain")

// remaining is what a node still has.
type remaining struct {
	services  []string // in words
	times     []string // in words
	flows     int      // of all services that drain
	stakes    map[string]stake
	uncounted bool
}

// remainingOf returns what a node that is out still has.
func remainingOf(s api.Status, node string) (remaining, error) {
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node })
	switch {
	case i < 0:
		return remaining{}, fmt.Errorf("%s %w: it is no longer a node of the cluster", node, errGone)
	case s.Nodes[i].State == api.StateFailed:
		return remaining{}, fmt.Errorf("%s %w: it has failed, and its connections are lost", node, errGone)
	case s.Nodes[i].State == api.StateStopped:
		return remaining{}, fmt.Errorf("%s %w: it was stopped, and its connections have ended", node, errGone)
	case s.Nodes[i].State == api.StateIn: // or this agent has not heard of the command yet
		return remaining{}, fmt.Errorf("%s is in: somebody has brought it back", node)
	}
	r := remaining{stakes: map[string]stake{}}
	var oldest, limit int64
	for _, service := range s.Services {
		for _, n := range service.Nodes {
			text := describeShare(n)
			if n.Name != node || text == "" {
				continue
			}
			text = service.Name + ": " + text
			if why := Delayed(s, service, node); why != "" {
				text += "; " + why
			}
			r.services = append(r.services, text)
			if oneActive(service) {
				continue
			}
			r.flows += n.Flows + n.Closing
			oldest, limit = max(oldest, n.OldestMS), max(limit, n.DrainLeftMS)
			r.uncounted = r.uncounted || n.Uncounted
			if n.DrainLeftMS > 0 {
				r.stakes[service.Name] = stake{n.Flows + n.Closing, time.Now().Add(time.Duration(n.DrainLeftMS) * time.Millisecond)}
			}
		}
	}
	if oldest > 0 {
		r.times = append(r.times, "the oldest is "+roughly(oldest)+" old")
	}
	if limit > 0 {
		r.times = append(r.times, roughly(limit)+" until the drain timeout")
	}
	return r, nil
}

// describeShare says what a node still has of a service, or "" for nothing.
func describeShare(n api.ShareStatus) string {
	switch n.Role {
	case api.RoleActive, api.RoleStopping, api.RoleStarting:
		if n.Uncounted {
			return "it is " + n.Role
		}
		return "it is " + n.Role + ", " + Plural(n.Flows, "connection") + " to reset"
	case api.RoleStandby: // it may keep the bucket while no node can serve
		return ""
	}
	moving := !bucketsIn(n.Own).Union(bucketsIn(n.Waiting)).Empty()
	if !moving && n.Drain == "" {
		return ""
	}
	text := Plural(n.Flows, "connection") + " left"
	if n.Uncounted {
		text = "connections not counted yet"
	}
	if n.Closing > 0 {
		text += fmt.Sprintf(" and %d closing", n.Closing)
	}
	if moving {
		text = "new clients still come, " + text
	}
	return text
}

// successors are the shares of the other nodes that are in, and among the service's nodes.
func successors(s api.Status, service api.ServiceStatus, node string) []api.ShareStatus {
	return slices.DeleteFunc(slices.Clone(service.Nodes), func(share api.ShareStatus) bool {
		return share.Name == node || cause.Of(share.Why, false) == cause.NotInNodes || !slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool {
			return n.Name == share.Name && n.State == api.StateIn && n.Role != api.RoleWitness
		})
	})
}

// OnlyFailing reports whether a node is ready for a service, and all nodes that get its clients are not.
func OnlyFailing(s api.Status, service api.ServiceStatus, node string) bool {
	ready := func(share api.ShareStatus) bool { return share.Unfit == "" }
	others := successors(s, service, node)
	gone := slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Gone() })
	return !gone && len(others) > 0 && !slices.ContainsFunc(others, ready) &&
		slices.ContainsFunc(service.Nodes, func(share api.ShareStatus) bool { return share.Name == node && ready(share) })
}

// Delayed says which buckets a node keeps because no other node can have them, or because a node restarts that
// has them, or may have flows in them. It returns "" if there are none.
func Delayed(s api.Status, service api.ServiceStatus, node string) string {
	shares := map[string]api.ShareStatus{}
	for _, n := range service.Nodes {
		shares[n.Name] = n
	}
	if oneActive(service) {
		return delayedRole(s, service, node)
	}
	own, stay := bucketsIn(shares[node].Own), hashmode.Set{}
	if !own.Empty() && len(service.Nodes) > 1 && len(successors(s, service, node)) == 0 {
		return fmt.Sprintf("%s keeps its share until another of the service's nodes is in", node)
	}
	var names []string
	for _, n := range s.Nodes {
		if !n.Restarting || n.Gone() {
			continue
		}
		other := shares[n.Name]
		if common := own.Intersect(bucketsIn(other.Own).Union(bucketsIn(other.Drain))); !common.Empty() {
			stay = stay.Union(common)
			names = append(names, n.Name)
		}
	}
	if stay.Empty() {
		return ""
	}
	return fmt.Sprintf("%s keeps %s of the clients until %s has restarted", node, percent(stay.Len(), service.Buckets), words.Names(names))
}
