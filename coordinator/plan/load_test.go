package plan

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
)

// model is a service under load. Proxies of very different size, each in one bucket, open flows
// that last for about a round. The run queues of the nodes follow, late and with noise.
type model struct {
	dice    *rand.Rand
	nodes   []string
	weights map[string]float64
	owner   []string
	rate    []float64          // flows per round that each bucket really has
	queue   map[string]float64 // smoothed
	load    []float64          // smoothed
	rounds  int
	rested  map[hashmode.Bucket]int // round of the last move
	moves   []int                   // per round
	moved   map[hashmode.Bucket]int // how often
	slope   float64                 // of the run queue by the use of the processors
	flows   float64                 // in a round, all together
}

func newModel(seed uint64, nodes, buckets, proxies int, skew, flows, slope float64) *model {
	w := &model{
		dice: rand.New(rand.NewPCG(seed, 1)), weights: map[string]float64{}, queue: map[string]float64{},
		rate: make([]float64, buckets), load: make([]float64, buckets), rested: map[hashmode.Bucket]int{}, moved: map[hashmode.Bucket]int{}, slope: slope, flows: flows,
	}
	for i := range nodes {
		name := fmt.Sprintf("n%d", i)
		w.nodes, w.weights[name] = append(w.nodes, name), float64(1+i%2)
	}
	total := 0.0
	for _, n := range w.nodes {
		total += w.weights[n]
	}
	for _, n := range w.nodes { // even shares
		for range int(math.Ceil(float64(buckets) * w.weights[n] / total)) {
			w.owner = append(w.owner, n)
		}
	}
	w.owner = w.owner[:buckets]
	w.dice.Shuffle(buckets, func(i, j int) { w.owner[i], w.owner[j] = w.owner[j], w.owner[i] })
	sum := 0.0
	for i := range proxies {
		sum += 1 / math.Pow(float64(i+1), skew)
	}
	for i := range proxies {
		w.rate[w.dice.IntN(buckets)] += flows / math.Pow(float64(i+1), skew) / sum
	}
	return w
}

// use is how much of an even part by weight each node really has.
func (w *model) use() map[string]float64 {
	use, weight := map[string]float64{}, 0.0
	for _, n := range w.nodes {
		weight += w.weights[n]
	}
	for b, r := range w.rate {
		use[w.owner[b]] += r / w.flows * weight / w.weights[w.owner[b]]
	}
	return use
}

// round is one LoadRound. It returns the number of moves.
func (w *model) round() int {
	use := w.use()
	for _, n := range w.nodes { // ten seconds at a time constant of five
		now := w.slope * use[n] * (0.7 + 0.6*w.dice.Float64())
		w.queue[n] = Smooth(w.queue[n], w.queue[n]+(now-w.queue[n])*(1-math.Exp(-2)))
	}
	for b, r := range w.rate {
		w.load[b] = Smooth(w.load[b], w.poisson(r))
	}
	c := &serviceLoad{
		nodes: w.nodes, weight: w.weights, runQueue: w.queue, owner: w.owner,
		maxMoves: maxLoadMoves(len(w.rate)),
	}
	for b, last := range w.rested {
		if w.rounds-last <= int(loadCooldown/protocol.LoadRound) {
			c.fixed.Add(b)
		}
	}
	c.load = w.load
	moves := c.moves()
	for b, to := range moves {
		if w.owner[b] == to {
			panic("moved to the node that has it")
		}
		w.owner[b] = to
		w.rested[b] = w.rounds
		w.moved[b]++
	}
	w.rounds++
	w.moves = append(w.moves, len(moves))
	return len(moves)
}

// poisson draws a number of flows.
func (w *model) poisson(mean float64) float64 {
	if mean > 50 {
		return max(0, math.Round(mean+math.Sqrt(mean)*w.dice.NormFloat64()))
	}
	limit, p, k := math.Exp(-mean), 1.0, 0
	for {
		if p *= w.dice.Float64(); p <= limit {
			return float64(k)
		}
		k++
	}
}

// spread is the difference of the most and the least used node.
func (w *model) spread() float64 {
	most, least := 0.0, math.Inf(1)
	for _, u := range w.use() {
		most, least = max(most, u), min(least, u)
	}
	return most - least
}

// The shares follow a skewed load within a few minutes. Then no bucket moves to and fro, and there
// are never more moves than maxLoadMoves allows.
func TestSkewedLoadEvensOutAndStaysSo(t *testing.T) {
	for _, slope := range []float64{0, 0.3, 1, 3} {
		for _, skew := range []float64{0.6, 0.8, 1} {
			for seed := range uint64(5) {
				w := newModel(seed, 2+int(seed%5), 1024, 400, skew, 4000, slope)
				before := w.spread()
				for range 60 { // ten minutes
					w.round()
				}
				where := fmt.Sprintf("run queue %v, skew %v, seed %d, %d nodes: spread %.2f, then %.2f, moves %v",
					slope, skew, seed, len(w.nodes), before, w.spread(), w.moves)
				if w.spread() > unevenLoad+0.1 {
					t.Errorf("not even: %s", where)
				}
				settled := slices.Max(w.moves[30:])
				late := 0
				for _, n := range w.moves[30:] {
					late += n
				}
				if late > 30 || settled > 8 {
					t.Errorf("no rest after five minutes: %s", where)
				}
				for b, n := range w.moved {
					if n > 3 {
						t.Errorf("bucket %d moved %d times: %s", b, n, where)
					}
				}
				w.checkBound(t)
			}
		}
	}
}

// checkBound demands that no minute has more moves than maxLoadMoves allows.
func (w *model) checkBound(t *testing.T) {
	t.Helper()
	most := 7 * max(1, len(w.rate)/64)
	for i := range w.moves {
		sum := 0
		for _, n := range w.moves[i:min(i+7, len(w.moves))] {
			sum += n
		}
		if sum > most {
			t.Errorf("%d buckets moved in a minute, more than %d", sum, most)
		}
	}
}

// Under a load that stays the same, and without noise, the moves end, and no bucket moves twice.
func TestMovesOfASteadyLoadEnd(t *testing.T) {
	testenv.Slow(t)
	for seed := range uint64(50) {
		w := newModel(seed, 2+int(seed%6), 64<<(seed%5), 100, 0.5+float64(seed%4)/4, 10000, float64(seed%3))
		quiet := 0
		for range 400 {
			use := w.use()
			c := &serviceLoad{
				nodes: w.nodes, weight: w.weights, runQueue: map[string]float64{},
				owner: slices.Clone(w.owner), load: w.rate, maxMoves: maxLoadMoves(len(w.rate)),
			}
			for _, n := range w.nodes {
				c.runQueue[n] = w.slope * use[n]
			}
			before := w.spread()
			all := c.moves()
			for b, to := range all {
				w.owner[b] = to
				w.moved[b]++
			}
			if w.spread() > before+1e-9 {
				t.Errorf("seed %d: the spread grew from %.3f to %.3f", seed, before, w.spread())
			}
			if quiet++; len(all) > 0 {
				quiet = 0
			}
		}
		if quiet < 100 {
			t.Errorf("seed %d: still moving", seed)
		}
		for b, n := range w.moved {
			if n > 1 {
				t.Errorf("seed %d: bucket %d moved %d times", seed, b, n)
			}
		}
	}
}

// A few flows differ by chance. That moves nothing.
func TestChanceMovesNothing(t *testing.T) {
	moves := 0
	for seed := range uint64(50) {
		w := newModel(seed, 4, 1024, 4000, 0, 60, 0) // even, and few
		for range 20 {
			moves += w.round()
		}
	}
	if moves > 20 { // in 1,000 rounds
		t.Errorf("%d moves for nothing", moves)
	}
}

// A bucket with too much load for a move stays, and its node gives others away.
func TestABucketWithTooMuchLoadStays(t *testing.T) {
	c := &serviceLoad{
		nodes: []string{"a", "b"}, weight: map[string]float64{"a": 1, "b": 1}, runQueue: map[string]float64{}, maxMoves: 10,
		owner: []string{"a", "a", "a", "b", "b"}, load: []float64{900, 100, 100, 50, 50},
	}
	if got := fmt.Sprint(c.moves()); got != "map[1:b 2:b]" {
		t.Errorf("moves %s", got)
	}
}

// A node whose processors are busy with other work gives buckets away.
func TestBusyProcessorsGiveFlowsAway(t *testing.T) {
	c := &serviceLoad{
		nodes: []string{"a", "b"}, weight: map[string]float64{"a": 1, "b": 1}, runQueue: map[string]float64{"a": 3}, maxMoves: 2,
		fixed: hashmode.NewSet(0),
	}
	for b := range 32 {
		c.owner, c.load = append(c.owner, []string{"a", "b"}[b/16]), append(c.load, 100)
	}
	got := c.moves()
	if got[1] != "b" {
		t.Errorf("moves %v", got)
	}
	c.runQueue["a"] = 0.8 // no more than noise
	if got := c.moves(); len(got) != 0 {
		t.Errorf("a short queue moves %v", got)
	}
	c.runQueue["a"], c.fixed = 3, hashmode.Range(0, 31)
	if got := c.moves(); len(got) != 0 {
		t.Errorf("buckets that stay move: %v", got)
	}
}
