package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

const (
	// frameRate is the number of frames in a second, if this machine can carry so many.
	frameRate = 100_000
	// openFlows are the UDP flows that go on at a time, each for so many frames. One of synEvery frames
	// opens a TCP connection instead.
	openFlows  = 4096
	flowFrames = 64
	synEvery   = 64
	// mostMoved is how many buckets move at once, and movePause the time until the next ones do.
	mostMoved = 8
	movePause = 50 * time.Millisecond
	// lateAnswer is how long the last frames may wait in a queue.
	lateAnswer = 2 * time.Second
)

// frameJudge sends frames while buckets move all the time. Each frame must be answered by one node.
type frameJudge struct {
	*testCluster
	o       options
	answers *answerCount
	sender  *frameSender
}

func judgeFrames(ctx context.Context, o options, out io.Writer) (err error) {
	j, err := newFrameJudge(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, j.close()) }()
	return j.run(ctx, out)
}

// newFrameJudge starts a cluster. Call close at the end.
func newFrameJudge(ctx context.Context, o options) (*frameJudge, error) {
	f, err := newTestCluster(o)
	if err != nil {
		return nil, err
	}
	j := &frameJudge{testCluster: f, o: o}
	if err := j.begin(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, f.LogTails(endLines)), j.close())
	}
	return j, nil
}

func (j *frameJudge) begin(ctx context.Context) (err error) {
	if j.answers, err = countAnswers(j.Nodes, j.o.frames); err != nil {
		return err
	}
	if j.sender, err = newFrameSender(j.Clients[0], j.o); err != nil {
		return err
	}
	return errors.Join(j.StartAll(), j.awaitWhole(ctx))
}

func (j *frameJudge) close() (err error) {
	if j.sender != nil {
		j.sender.injector.Close()
	}
	if j.answers != nil {
		err = j.answers.close()
	}
	return errors.Join(err, j.Close())
}

// run sends all frames, and counts the answers.
func (j *frameJudge) run(ctx context.Context, out io.Writer) error {
	stop := newOperator(j.testCluster, j.o.seed).moveMeanwhile(ctx)
	began := time.Now()
	err := j.sender.send(ctx, j.o.frames)
	took := time.Since(began)
	moves, moved := stop()
	if err != nil {
		return err
	}
	sent := j.sender.sent()
	var t answerTally
	_ = lab.Poll(ctx, lateAnswer, func() error {
		if t, err = j.answers.tally(sent); len(t.none) > 0 {
			return errors.New("some are not answered yet")
		}
		return err
	})
	fmt.Fprintf(out, "%d frames, %.0f a second, while %d buckets moved in %d steps: %d were answered once, %d twice, %d not at all\n",
		sent, float64(sent)/took.Seconds(), moved, moves, t.once, len(t.twice), len(t.none))
	if err == nil && len(t.twice)+len(t.none) > 0 {
		err = fmt.Errorf("%w: each frame must be answered once\ntwice:\n%snot answered:\n%s%s\nseed %d", errViolation,
			j.describe(ctx, t.twice), j.describe(ctx, t.none), j.counted(), j.o.seed)
	}
	return err
}

// describe describes some frames, and what the agents logged about their buckets.
func (j *frameJudge) describe(ctx context.Context, frames []int) string {
	status, err := j.status(ctx, j.Nodes[0])
	if err != nil {
		return err.Error()
	}
	var text strings.Builder
	s := j.sender
	for _, id := range frames[:min(len(frames), shown)] {
		earlier := 0
		for _, flow := range s.flowOf[:id] {
			if flow == s.flowOf[id] {
				earlier++
			}
		}
		flow, at := s.flows[s.flowOf[id]], s.times[id/load.InjectMost]
		for _, v := range status.Services {
			if v.Name != flow.service {
				continue
			}
			bucket := hashmode.Spec{Mode: hashmode.Mode(v.Hash), Buckets: v.Buckets, Seed: v.Seed}.Bucket(flow.client, flow.port)
			fmt.Fprintf(&text, "  %s frame %d, after %d others of its flow, from %v, bucket %d of %s; answered by %v\n%s\n", at.UTC().Format(logTime),
				id, earlier, flow.client, bucket, v.Name, j.answers.nodes(id), j.logsAbout(v, bucket, at))
		}
	}
	return text.String()
}

// logTime is how agents log the time.
const logTime = "15:04:05.000"

// logsAbout returns what all agents logged about a bucket around a time.
func (j *frameJudge) logsAbout(v api.ServiceStatus, bucket hashmode.Bucket, at time.Time) string {
	named := regexp.MustCompile(`\b` + v.Name + `(?: buckets=| )([0-9,-]+)`)
	var lines []string
	for _, n := range j.Nodes {
		for line := range strings.Lines(n.DebugLog()) {
			stamp, rest, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
			logged, err := time.Parse(time.RFC3339, stamp)
			if err != nil || logged.Before(at.Add(-3*time.Second)) || logged.After(at.Add(time.Second)) {
				continue
			}
			for _, m := range named.FindAllStringSubmatch(rest, -1) {
				if set, err := hashmode.ParseSet(m[1], v.Buckets); err == nil && set.Has(bucket) {
					lines = append(lines, fmt.Sprintf("    %s %s %s", logged.Format(logTime), n.Name, strings.TrimSpace(rest)))
				}
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// moveMeanwhile moves random buckets to random nodes until stop is called.
func (p *operator) moveMeanwhile(ctx context.Context) (stop func() (moves, moved int)) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	moves, moved := 0, 0
	go func() {
		defer close(done)
		for lab.Wait(ctx, movePause) == nil {
			first, count := p.rand.IntN(buckets-mostMoved), 1+p.rand.IntN(mostMoved)
			err := p.anyNode().API.Move(ctx, api.MoveRequest{
				Service: []string{web, echo}[p.rand.IntN(2)], Buckets: fmt.Sprintf("%d-%d", first, first+count-1), Node: p.anyNode().Name,
			})
			if err == nil {
				moves, moved = moves+1, moved+count
			}
		}
	}()
	return func() (int, int) {
		cancel()
		<-done
		return moves, moved
	}
}

// counted lists what the rules of the nodes have dropped or queued.
func (f *testCluster) counted() string {
	var text strings.Builder
	for _, n := range f.Nodes {
		if counters, err := n.Counters(); err == nil {
			queue, _ := n.QueueUse(spec.QueueNumber)
			fmt.Fprintf(&text, "%s lost %d packets in its queue, and counted:\n%s\n", n.Name, queue.Lost, counters)
		}
	}
	return text.String()
}

// frameSender sends frames of many flows. The n-th frame has the number n in it.
type frameSender struct {
	injector *load.Injector
	rand     *rand.Rand
	sources  []netip.Addr
	flows    []flow // of all frames so far
	open     []openFlow
	flowOf   []uint32    // of each frame
	times    []time.Time // of each call that sent frames
}

type flow struct {
	client  netip.AddrPort
	service string
	port    uint16
}

type openFlow struct {
	number uint32
	left   int // frames
	frame  []byte
}

func newFrameSender(c *lab.Client, o options) (*frameSender, error) {
	s := &frameSender{rand: rand.New(rand.NewPCG(o.seed, 2)), sources: c.SourceList(sources), open: make([]openFlow, openFlows), flowOf: make([]uint32, 0, o.frames)}
	return s, c.Do(func() (err error) {
		s.injector, err = load.NewInjector(c.Port.Device)
		return err
	})
}

func (s *frameSender) sent() int { return len(s.flowOf) }

// begin makes the first frame of a new flow.
func (s *frameSender) begin(f flow, id uint32) []byte {
	n := len(s.flows) // so that no two clients are the same
	f.client = netip.AddrPortFrom(s.sources[n%len(s.sources)], uint16(1024+n/len(s.sources)))
	s.flows = append(s.flows, f)
	p := nfttest.Packet{From: f.client, To: netip.AddrPortFrom(shared, f.port), Protocol: nfttest.TCP, Flags: nfttest.SYN, Seq: id}
	if f.service == echo {
		p.Protocol, p.Payload = nfttest.UDP, make([]byte, 4)
	}
	mac := spec.DefaultMAC(shared)
	return append(load.CardHeader(false), p.Frames([]byte{2, 0xea, 9, 0, 0, 2}, mac)[0]...)
}

// next makes the next frame.
func (s *frameSender) next() []byte {
	id := uint32(len(s.flowOf))
	if s.rand.IntN(synEvery) == 0 {
		s.flowOf = append(s.flowOf, uint32(len(s.flows)))
		return s.begin(flow{service: web, port: 80}, id)
	}
	f := &s.open[s.rand.IntN(len(s.open))]
	if f.left == 0 {
		*f = openFlow{number: uint32(len(s.flows)), left: flowFrames, frame: s.begin(flow{service: echo, port: 7000}, 0)}
	}
	f.left--
	s.flowOf = append(s.flowOf, f.number)
	frame := slices.Clone(f.frame)
	binary.BigEndian.PutUint32(frame[len(frame)-4:], id)
	const checksum = 6
	clear(frame[len(frame)-4-8+checksum:][:2]) // there is none
	return frame
}

func (s *frameSender) send(ctx context.Context, count int) error {
	began := time.Now()
	for s.sent() < count && ctx.Err() == nil {
		due := int(time.Since(began).Seconds() * frameRate)
		if due < s.sent() {
			if err := lab.Wait(ctx, time.Millisecond); err != nil {
				return err
			}
			continue
		}
		var frames [][]byte
		for len(frames) < load.InjectMost && s.sent() < count {
			frames = append(frames, s.next())
		}
		s.times = append(s.times, time.Now())
		if err := s.injector.Send(frames); err != nil {
			return err
		}
	}
	return nil
}
