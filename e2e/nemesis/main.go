package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

func main() { os.Exit(start(os.Args[1:])) }

// options are those of the command line.
type options struct {
	seed    uint64
	faults  int
	minutes float64
	kills   int
	calm    float64
	frames  int
	busy    int
	only    string
	keep    bool
	unicast bool
	one     bool
	last    bool
	nodes   int
	lease   time.Duration
	leases  float64 // the bound on gaps, in leases
	bin     string
	dir     string
}

// bound is how long a bucket may be without a node after one fault: two leases and an election.
func (o options) bound() time.Duration { return time.Duration(o.leases * float64(o.lease)) }

func start(args []string) int {
	o, err := parseOptions(args, os.Stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return lab.ExitUsage
	}
	return lab.Tool{
		Name: "nemesis", Bin: o.bin, Roles: load.Roles(),
		Run: func(ctx context.Context, bin string) error {
			o.bin = bin
			fmt.Printf("seed %d, lease %v, %d nodes, gaps up to %v\n", o.seed, o.lease, o.nodes, o.bound())
			return carryOut(ctx, o, os.Stdout)
		},
	}.Main()
}

// parseOptions reads the command line. It writes errors to w.
func parseOptions(args []string, w io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("nemesis", flag.ContinueOnError)
	flags.SetOutput(w)
	flags.Uint64Var(&o.seed, "seed", 0, "`number` that all random choices follow from (default: from the clock)")
	flags.IntVar(&o.faults, "faults", 0, "inject this `number` of faults (default 100 without -minutes, -kills, -calm and -frames)")
	flags.Float64Var(&o.minutes, "minutes", 0, "inject faults for this `time` in minutes")
	flags.IntVar(&o.kills, "kills", 0, "kill all agents this `number` of times while commands run; none may be lost")
	flags.Float64Var(&o.calm, "calm", 0, "inject no fault for this `time` in minutes; no node may fail")
	flags.IntVar(&o.frames, "frames", 0, "send this `number` of frames while buckets move; each must be answered once")
	flags.IntVar(&o.busy, "busy", 0, "with -calm: run this `number` of busy processes")
	flags.StringVar(&o.only, "only", "", "inject only faults with this `text` in their names")
	flags.BoolVar(&o.keep, "keep-going", false, "go on when a rule was broken, and list all cases at the end")
	flags.BoolVar(&o.unicast, "unicast", false, "use mac_mode unicast, on a switch that carries no cluster MAC")
	flags.BoolVar(&o.one, "one", false, "add a service with one active node, and the hook on_role")
	flags.BoolVar(&o.last, "last-node", false, "use quorum_loss last_node, and add faults that take the majority away")
	flags.IntVar(&o.nodes, "nodes", 3, "`number` of nodes; of two, each survives the other")
	flags.DurationVar(&o.lease, "lease", 300*time.Millisecond, "the cluster's lease")
	flags.Float64Var(&o.leases, "bound", 3, "how long, in leases, a bucket may be without a node after one fault")
	flags.StringVar(&o.bin, "bin", "", "the earshot `program`; it is built from this module by default")
	flags.StringVar(&o.dir, "dir", "", "`directory` for the nodes' data (default: in memory)")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if o.nodes < 2 || (o.one || o.last) && o.nodes < 3 || o.one && o.last || o.frames > 0 && o.nodes > mostAnswering || flags.NArg() > 0 {
		fmt.Fprintf(w, "usage: nemesis [flags]; at least 2 nodes, 3 with either -one or -last-node, and at most %d with -frames\n", mostAnswering)
		return o, errors.New("wrong use")
	}
	if o.seed == 0 {
		o.seed = uint64(time.Now().UnixNano()) & 0xffffff
	}
	if o.faults == 0 && o.minutes == 0 && o.kills == 0 && o.calm == 0 && o.frames == 0 {
		o.faults = 100
	}
	return o, nil
}

// carryOut runs the faults, the calm time, the frames and the kills, as far as the options ask for them.
func carryOut(ctx context.Context, o options, out io.Writer) (err error) {
	if o.faults > 0 || o.minutes > 0 {
		if err := runFaults(ctx, o, out); err != nil {
			return err
		}
	}
	if o.calm > 0 {
		if err := calm(ctx, o, out); err != nil {
			return err
		}
	}
	if o.frames > 0 {
		if err := judgeFrames(ctx, o, out); err != nil {
			return err
		}
	}
	if o.kills == 0 || ctx.Err() != nil {
		return nil
	}
	return killLoop(ctx, o, out)
}

// runFaults injects faults until there were enough or the time is over.
func runFaults(ctx context.Context, o options, out io.Writer) (err error) {
	c, err := newCampaign(ctx, o, out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	if o.minutes > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(o.minutes*float64(time.Minute)))
		defer cancel()
	}
	return c.run(ctx, o.faults)
}
