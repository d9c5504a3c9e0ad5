package conntrack

import (
	"errors"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// resetSingle ends all connections at an address with one active node. Local clients are no exception: they
// would go on with a server that is no longer the active one.
func (t *Table) resetSingle(s spec.Service, open []sockets.ID) (ended int, err error) {
	translated := translations{}
	// Only translated connections need the list.
	var listErr error
	if !s.Absent && len(open) > 0 { // conntrack may take long to list, and the first pass has done that
		listErr = t.list(func(e entry, _ []byte) { translated.note(e) })
	}
	ended, err = t.destroy(open, translated, func(c sockets.ID, flow tuple) bool {
		return endsByID(c).server.Addr() == s.Address || flow.server.Addr() == s.Address
	})
	return ended, errors.Join(listErr, err)
}
