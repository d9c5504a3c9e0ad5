package conntrack

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// resetSingle ends all connections at an address with one active node. Local clients are no exception: they
// would go on with a server that is no longer the active one.
func (t *Table) resetSingle(s spec.Service, open []sockets.Connection) (ended int, err error) {
	translated := translations{}
	if !s.Absent && len(open) > 0 { // conntrack may take long to list, and the first pass has done that
		if err := t.list(func(e entry, _ []byte) { translated.note(e) }); err != nil {
			return 0, err
		}
	}
	for _, c := range open {
		if c.Local.Addr() != s.Address && translated[endsOf(c)].server.Addr() != s.Address {
			continue
		}
		switch err := t.ns.Do(c.Destroy); {
		case errors.Is(err, unix.ENOENT): // it has ended meanwhile
		case errors.Is(err, unix.EOPNOTSUPP):
			return ended, cannotReset(err)
		case err != nil:
			return ended, fmt.Errorf("reset connection of %s: %w", c.Peer, err)
		default:
			ended++
		}
	}
	return ended, nil
}
