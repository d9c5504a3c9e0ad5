package conntrack

import (
	"errors"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// resetSingle ends all connections at an address with one active node. Local clients are no exception: they
// would go on with a server that is no longer the active one.
func (t *Table) resetSingle(s spec.Service, open []sockets.ID) (int, error) {
	toAddress := func(flow tuple) bool { return flow.server.Addr() == s.Address }
	// A switchover resets twice: before and after the address is removed. A dump of conntrack may take long. So the
	// second pass dumps it only if the first pass found translations, whose clients may have reconnected.
	var translated translations
	var listErr error
	_, again := t.translating.LoadAndDelete(s.Address)
	if !s.Absent || again {
		translated, listErr = t.openTranslations(s.Address)
	}
	if !s.Absent && len(translated) > 0 {
		t.translating.Store(s.Address, true)
	}
	destroyed, err := t.destroy(open, translated, func(c sockets.ID, flow tuple) bool { return toAddress(tupleByID(c)) || toAddress(flow) })
	aborted, abortErr := t.abort(translated.natFlows(open, toAddress), s.Interface, probeServers)
	return destroyed + aborted, errors.Join(listErr, err, abortErr)
}
