package plan

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
)

// loadModel is a service under load. Proxies of very different size, each in one bucket, open flows
// that last for about a round. The run queues of the nodes follow, late and with noise.
type loadModel struct {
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

func newLoadModel(seed uint64, nodes, buckets, proxies int, skew, flows, slope float64) *loadModel {
	m := &loadModel{
		dice: rand.New(rand.NewPCG(seed, 1)), weights: map[string]float64{}, queue: map[string]float64{},
		rate: make([]float64, buckets), load: make([]float64, buckets), rested: map[hashmode.Bucket]int{}, moved: map[hashmode.Bucket]int{}, slope: slope, flows: flows,
	}
	for i := range nodes {
		name := fmt.Sprintf("n%d", i)
		m.nodes, m.weights[name] = append(m.nodes, name), float64(1+i%2)
	}
	total := 0.0
	for _, n := range m.nodes {
		total += m.weights[n]
	}
	for _, n := range m.nodes { // even shares
		for range int(math.Ceil(float64(buckets) * m.weights[n] / total)) {
			m.owner = append(m.owner, n)
		}
	}
	m.owner = m.owner[:buckets]
	m.dice.Shuffle(buckets, func(i, j int) { m.owner[i], m.owner[j] = m.owner[j], m.owner[i] })
	sum := 0.0
	for i := range proxies {
		sum += 1 / math.Pow(float64(i+1), skew)
	}
	for i := range proxies {
		m.rate[m.dice.IntN(buckets)] += flows / math.Pow(float64(i+1), skew) / sum
	}
	return m
}

// use is how much of an even part by weight each node really has.
func (m *loadModel) use() map[string]float64 {
	use, weight := map[string]float64{}, 0.0
	for _, n := range m.nodes {
		weight += m.weights[n]
	}
	for b, r := range m.rate {
		use[m.owner[b]] += r / m.flows * weight / m.weights[m.owner[b]]
	}
	return use
}

// round is one LoadRound. It returns the number of moves.
func (m *loadModel) round() int {
	use := m.use()
	for _, n := range m.nodes { // ten seconds at a time constant of five
		now := m.slope * use[n] * (0.7 + 0.6*m.dice.Float64())
		m.queue[n] = Smooth(m.queue[n], m.queue[n]+(now-m.queue[n])*(1-math.Exp(-2)))
	}
	for b, r := range m.rate {
		m.load[b] = Smooth(m.load[b], m.poisson(r))
	}
	c := &serviceLoad{
		nodes: m.nodes, weight: m.weights, runQueue: m.queue, owner: m.owner,
		maxMoves: maxLoadMoves(len(m.rate)),
	}
	for b, last := range m.rested {
		if m.rounds-last <= int(loadCooldown/protocol.LoadRound) {
			c.fixed.Add(b)
		}
	}
	c.load = m.load
	moves := c.moves()
	for b, to := range moves {
		if m.owner[b] == to {
			panic("moved to the node that has it")
		}
		m.owner[b] = to
		m.rested[b] = m.rounds
		m.moved[b]++
	}
	m.rounds++
	m.moves = append(m.moves, len(moves))
	return len(moves)
}

// poisson draws a number of flows.
func (m *loadModel) poisson(mean float64) float64 {
	if mean > 50 {
		return max(0, math.Round(mean+math.Sqrt(mean)*m.dice.NormFloat64()))
	}
	limit, p, k := math.Exp(-mean), 1.0, 0
	for {
		if p *= m.dice.Float64(); p <= limit {
			return float64(k)
		}
		k++
	}
}

// spread is the difference of the most and the least used node.
func (m *loadModel) spread() float64 {
	most, least := 0.0, math.Inf(1)
	for _, u := range m.use() {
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
				m := newLoadModel(seed, 2+int(seed%5), 1024, 400, skew, 4000, slope)
				before := m.spread()
				for range 60 { // ten minutes
					m.round()
				}
				where := fmt.Sprintf("run queue %v, skew %v, seed %d, %d nodes: spread %.2f, then %.2f, moves %v",
					slope, skew, seed, len(m.nodes), before, m.spread(), m.moves)
				assert.LessOrEqual(t, m.spread(), unevenLoad+0.1, "not even: %s", where)
				settled := slices.Max(m.moves[30:])
				late := 0
				for _, n := range m.moves[30:] {
					late += n
				}
				if late > 30 || settled > 8 {
					t.Errorf("no rest after five minutes: %s", where)
				}
				for b, n := range m.moved {
					assert.LessOrEqual(t, n, 3, "the moves of bucket %d: %s", b, where)
				}
				m.assertBound(t)
			}
		}
	}
}

// assertBound demands that no minute has more moves than maxLoadMoves allows.
func (m *loadModel) assertBound(t *testing.T) {
	t.Helper()
	most := 7 * max(1, len(m.rate)/64)
	for i := range m.moves {
		sum := 0
		for _, n := range m.moves[i:min(i+7, len(m.moves))] {
			sum += n
		}
		assert.LessOrEqual(t, sum, most, "buckets moved in a minute")
	}
}

// Under a load that stays the same, and without noise, the moves end, and no bucket moves twice.
func TestMovesOfASteadyLoadEnd(t *testing.T) {
	testenv.Slow(t)
	for seed := range uint64(50) {
		m := newLoadModel(seed, 2+int(seed%6), 64<<(seed%5), 100, 0.5+float64(seed%4)/4, 10000, float64(seed%3))
		quiet := 0
		for range 400 {
			use := m.use()
			c := &serviceLoad{
				nodes: m.nodes, weight: m.weights, runQueue: map[string]float64{},
				owner: slices.Clone(m.owner), load: m.rate, maxMoves: maxLoadMoves(len(m.rate)),
			}
			for _, n := range m.nodes {
				c.runQueue[n] = m.slope * use[n]
			}
			before := m.spread()
			all := c.moves()
			for b, to := range all {
				m.owner[b] = to
				m.moved[b]++
			}
			assert.LessOrEqual(t, m.spread(), before+1e-9, "seed %d: the spread grew", seed)
			if quiet++; len(all) > 0 {
				quiet = 0
			}
		}
		assert.GreaterOrEqual(t, quiet, 100, "seed %d: still moving", seed)
		for b, n := range m.moved {
			assert.LessOrEqual(t, n, 1, "seed %d: the moves of bucket %d", seed, b)
		}
	}
}

// A few flows differ by chance. That moves nothing.
func TestLoadNoiseMovesNothing(t *testing.T) {
	moves := 0
	for seed := range uint64(50) {
		m := newLoadModel(seed, 4, 1024, 4000, 0, 60, 0) // even, and few
		for range 20 {
			moves += m.round()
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
	assert.Equal(t, "map[1:b 2:b]", fmt.Sprint(c.moves()), "moves")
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
	assert.Equal(t, "b", got[1], "moves %v", got)
	c.runQueue["a"] = 0.8 // no more than noise
	assert.Empty(t, c.moves(), "moves with a short queue")
	c.runQueue["a"], c.fixed = 3, hashmode.Range(0, 31)
	assert.Empty(t, c.moves(), "buckets that stay move")
}
