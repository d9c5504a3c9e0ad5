package machine

import (
	"math"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

const (
	// trafficStep is the time between two points of the chart, and about the time over which a rate is averaged.
	trafficStep = 5 * time.Second
	// readingsEvery is the minimum time between two readings of the kernel's counters.
	readingsEvery = time.Second
)

// trafficRates turns the kernel's counters into rates. It reads them only when it is asked.
type trafficRates struct {
	mu       sync.Mutex
	readings []trafficReading // oldest first: the base of the rates, and all since
}

type trafficReading struct {
	at   time.Time
	sums map[string]spec.Traffic
}

// trafficCounter has sums of traffic that only grow, by service.
type trafficCounter interface {
	Traffic() (map[string]spec.Traffic, error)
}

// read returns the sums and the rates by service. There are no rates before the second reading.
func (r *trafficRates) read(kernel trafficCounter) (sums map[string]spec.Traffic, rates map[string]protocol.Rates, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.readings); n == 0 || time.Since(r.readings[n-1].at) >= readingsEvery {
		sums, err = kernel.Traffic()
		if err != nil {
			return nil, nil, err
		}
		r.readings = append(r.readings, trafficReading{time.Now(), sums})
	}
	last := r.readings[len(r.readings)-1]
	for len(r.readings) > 2 && last.at.Sub(r.readings[1].at) >= trafficStep-readingsEvery {
		r.readings = r.readings[1:]
	}
	if len(r.readings) < 2 {
		return last.sums, nil, nil
	}
	return last.sums, ratesBetween(r.readings[0], last), nil
}

func ratesBetween(first, last trafficReading) map[string]protocol.Rates {
	seconds := last.at.Sub(first.at).Seconds()
	rate := func(from, to uint64) float64 {
		if to < from { // the service was removed and added again
			from = 0
		}
		return math.Round(float64(to-from)/seconds*100) / 100
	}
	rates := map[string]protocol.Rates{}
	for name, b := range last.sums {
		a := first.sums[name]
		rates[name] = protocol.Rates{
			Connections: rate(a.Connections, b.Connections),
			PacketsIn:   rate(a.PacketsIn, b.PacketsIn), PacketsOut: rate(a.PacketsOut, b.PacketsOut),
			BytesIn: rate(a.BytesIn, b.BytesIn), BytesOut: rate(a.BytesOut, b.BytesOut),
		}
	}
	return rates
}
