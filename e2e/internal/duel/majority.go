package duel

import (
	"context"
	"errors"
	"time"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// ofMost are the rows in which a site loses the majority of its nodes, or gets it back.
func ofMost() []Disturbance {
	return []Disturbance{
		{Name: "two of three die at once", Nodes: 3, cutsPower: true, do: mostDie},
		{Name: "two of three are shut down", Nodes: 3, do: mostShutDown},
		{Name: "two of three return", Nodes: 3, before: leaveFew, do: mostReturn},
		{Name: "three of five die at once", Nodes: 5, cutsPower: true, do: mostDie},
		{Name: "three of five are shut down", Nodes: 5, do: mostShutDown},
		{Name: "three of five return", Nodes: 5, before: leaveFew, do: mostReturn},
	}
}

// most is a bare majority with the victim.
func (r *round) most() []*lab.Node {
	return everyNode(r)[:len(r.Nodes)/2+1]
}

func mostDie(_ context.Context, r *round) error { return r.die(r.most()...) }

func mostShutDown(_ context.Context, r *round) error {
	r.died = time.Now()
	return r.ShutDown(r.most()...)
}

func leaveFew(ctx context.Context, r *round) (err error) {
	r.victim, err = r.Victim(ctx, false)
	if err != nil {
		return err
	}
	return errors.Join(r.PowerOff(r.most()...), lab.Wait(ctx, Watched))
}

func mostReturn(_ context.Context, r *round) error { return site.Each(r.most(), r.PowerOn) }
