package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// frameRounds is the number of rounds. Each way is measured in each.
	frameRounds = 41
	// frameBurst is the number of frames for a way in a round. frameWarmup frames go before, to
	// fill the caches.
	frameBurst  = 16 * frameChunk
	frameWarmup = 2 * frameChunk
	// frameNodes is the size of the cluster. Each node has a third of the buckets.
	frameNodes = 3
	// framePool is the number of different clients.
	framePool = 16384
	// knownPool is their number where the node knows their flows. The kernel has one table for the flows
	// of all namespaces. With more of them, each packet would pay for those of the other ways.
	knownPool = framePool / 8
)

func framesPart() part {
	return part{
		name:    "frames",
		doc:     "time in the kernel per frame, compared with xt_cluster and Pacemaker's rules",
		prepare: needRuleTools,
		run:     measureFrames,
		// It takes ten seconds, and more on a busy machine without a realtime priority.
		limit: func(options) time.Duration { return time.Minute },
	}
}

// measureFrames sends the same frames to nodes with different rules.
func measureFrames(ctx context.Context, r *environment) (t table, err error) {
	f, notes, err := newFrameLab(ctx, frameWays())
	if err != nil {
		return table{}, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	realtime, err := f.measure(ctx)
	if err != nil {
		return table{}, err
	}
	if err := f.checkAll(); err != nil {
		return table{}, err
	}
	if !realtime {
		notes = append(notes, "WITHOUT a realtime priority, which this user may not have: other processes disturb the figures.")
	}
	t = f.table()
	t.Notes = append(t.Notes, notes...)
	return t, nil
}

// frameKind says whether the node has to answer the frame, and whether it knows the flow.
type frameKind int

const (
	foreignFrames frameKind = iota
	openingFrames
	knownFrames
	frameKinds
)

func (k frameKind) String() string { return [...]string{"foreign", "opening", "known"}[k] }

// clients is how many different clients send frames of this kind.
func (k frameKind) clients() int {
	if k == knownFrames {
		return knownPool
	}
	return framePool
}

// measure runs all rounds. Each begins with another way. It reports whether the thread had a
// realtime priority.
func (f *frameLab) measure(ctx context.Context) (realtime bool, err error) {
	err = f.senders.Do(func() error {
		realtime = becomeRealtime() == nil
		defer becomeOrdinary()
		for round := range frameRounds {
			for i := range f.ways {
				w := f.ways[(i+round)%len(f.ways)]
				if err := w.renewLease(); err != nil {
					return fmt.Errorf("%s: %w", w.name, err)
				}
				for kind := range frameKinds {
					if w.sends[kind] == nil {
						continue
					}
					took, err := w.burst(kind)
					if err != nil {
						return fmt.Errorf("%s, %s frames: %w", w.name, kind, err)
					}
					w.took[kind] = append(w.took[kind], took)
				}
				if ctx.Err() != nil {
					return ctx.Err()
				}
			}
		}
		return nil
	})
	return realtime, err
}

// burst sends the frames of one round and returns the ns per frame. It takes the median of chunks,
// because something may disturb a chunk.
func (w *frameWay) burst(kind frameKind) (float64, error) {
	yield()
	s := w.sends[kind]
	if err := s.send(frameWarmup / frameChunk); err != nil {
		return 0, err
	}
	var chunks []float64
	for range frameBurst / frameChunk {
		began := time.Now()
		if err := s.send(1); err != nil {
			return 0, err
		}
		chunks = append(chunks, float64(time.Since(began).Nanoseconds())/frameChunk)
	}
	return median(chunks), nil
}

// over returns the way's times minus those of another way in the same rounds.
func (w *frameWay) over(kind frameKind, base *frameWay) []float64 {
	var diffs []float64
	if base == nil {
		return nil
	}
	for i, ns := range w.took[kind] {
		diffs = append(diffs, ns-base.took[kind][i])
	}
	return diffs
}

func (f *frameLab) table() table {
	t := table{
		Columns: []column{
			{Name: "foreign", Unit: "ns"}, {Name: "÷ xt_cluster", digits: 2},
			{Name: "all of it", Unit: "ns"}, {Name: "opens a flow", Unit: "ns"}, {Name: "known flow", Unit: "ns"},
		},
		Notes: []string{
			fmt.Sprintf("Foreign: the frames of other nodes, minus the time of a plain drop at the same hook. All of it: minus the time of a drop at netdev ingress. Opens a flow, known flow: own frames, minus the time of a node without rules. Medians of %d rounds of %d frames.", frameRounds, frameBurst),
			fmt.Sprintf("TCP segments of %d clients and ports over veth, and %d with known flows, hashed by address and port into %d buckets. xt_cluster and Pacemaker hash the source address, for %d nodes.", framePool, knownPool, buckets, frameNodes),
			"Frames of a card come without a packet, which the kernel makes only if XDP does not drop them. They are compared with the shortest XDP program that drops them.",
			"Own frames are dropped at the input hook. So conntrack, which Earshot and xt_cluster use, creates a new flow for each frame, unless it was told the flow before. A plain drop at ingress took " +
				fmt.Sprintf("%.0f ns, including the sending and the veth.", median(f.way(wayIngressDrop).took[foreignFrames])),
		},
	}
	xt := median(f.overBase(wayXTCluster))
	for _, w := range f.ways {
		if w.base == "" && w.name != wayConntrack {
			continue
		}
		foreign, at := f.overBase(w.name), f.way(wayIngressDrop)
		if w.card {
			at = nil // its frames take another way
		}
		t.Rows = append(t.Rows, row{Name: w.name, Samples: foreign, Values: []figure{
			figure(median(foreign)), figure(median(foreign) / xt),
			figure(median(w.over(foreignFrames, at))),
			figure(median(w.over(openingFrames, f.way(wayNothing)))),
			figure(median(w.over(knownFrames, f.way(wayNothing)))),
		}})
	}
	return t
}

// overBase returns the way's times for foreign frames minus those of a plain drop at the same hook.
func (f *frameLab) overBase(name string) []float64 {
	w := f.way(name)
	if w == nil {
		return nil
	}
	return w.over(foreignFrames, f.way(w.base))
}
