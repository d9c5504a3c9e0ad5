package machine

import (
	"context"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// ForeignFrames measures how many frames of other nodes' clients come. The kernel lists all rules for that,
// so it is done rarely.
type ForeignFrames struct {
	Kernel interface { // nil on a witness
		Packets() (map[spec.Packets]uint64, error)
		XDP() (works bool, problem error)
	}
	rate atomic.Uint64 // frames a second
}

// foreignInterval is the time between two looks.
const foreignInterval = time.Minute

// Run looks until ctx ends.
func (f *ForeignFrames) Run(ctx context.Context) error {
	if f.Kernel == nil {
		return nil
	}
	last, at := uint64(0), time.Time{}
	for {
		if packets, err := f.Kernel.Packets(); err == nil {
			sum, now := uint64(0), time.Now()
			for kind, n := range packets {
				if kind.Reason == spec.Foreign {
					sum += n
				}
			}
			if !at.IsZero() && sum >= last {
				f.rate.Store(uint64(float64(sum-last) / now.Sub(at).Seconds()))
			}
			last, at = sum, now
		}
		if !protocol.Pause(ctx, foreignInterval) {
			return nil
		}
	}
}

// Report is the measurement for the leader.
func (f *ForeignFrames) Report() protocol.ForeignFrames {
	if f.Kernel == nil {
		return protocol.ForeignFrames{}
	}
	works, _ := f.Kernel.XDP()
	return protocol.ForeignFrames{Rate: float64(f.rate.Load()), XDP: works}
}
