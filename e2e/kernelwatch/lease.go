package kernelwatch

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// leaseEvery is how often the monitor reads the leases that packets renew: the kernel tells nobody
// of them.
const leaseEvery = 5 * time.Millisecond

// readLease reads how long a node's lease in the set "lease" has left, 0 without one.
func readLease(c *nftables.Conn) (left time.Duration, err error) {
	table := &nftables.Table{Name: tableName, Family: nftables.TableFamilyINet}
	elements, err := c.GetSetElements(&nftables.Set{Table: table, Name: "lease"})
	for _, e := range elements {
		if len(e.Key) == 2 && binary.BigEndian.Uint16(e.Key) == etherIP4 {
			left = e.Expires
		}
	}
	if errors.Is(err, unix.ENOENT) {
		err = nil // no agent has run yet
	}
	return left, err
}

// readLeases reads all leases, if it is time.
func (m *Monitor) readLeases() error {
	now := m.Now()
	if now-m.leasesRead < leaseEvery {
		return nil
	}
	m.leasesRead = now
	for _, e := range m.listeners {
		before := m.Now()
		left, err := readLease(e.rules)
		if err != nil {
			return err
		}
		m.mu.Lock()
		e.sets.seeLease(bracket{before, m.Now()}, left)
		m.mu.Unlock()
	}
	return nil
}

// seeLease notes how much of a renewed lease was left. It may have been renewed, or have ended, since
// the last look.
func (s *kernelSets) seeLease(look bracket, left time.Duration) {
	s.renewed = bracket{}
	if left > 0 {
		s.renewed = bracket{look.lo + left - s.jiffy, look.hi + left + s.jiffy}
	}
	last := len(s.leases) - 1
	ranOut := left == 0 && last >= 0 && s.leases[last].To.lo <= look.hi
	if !ranOut {
		s.updateLease(bracket{s.looked, look.hi})
	}
	s.looked = look.lo
}
