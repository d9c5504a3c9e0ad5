package conntrack

import (
	"errors"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// resetSingle ends all connections at an address with one active node. Local clients are no exception: they
// would go on with a server that is no longer the active one.
func (t *Table) resetSingle(a spec.Address, open []sockets.ID) (int, error) {
	s := a.Services[0]
	toAddress := func(flow tuple) bool { return flow.server.Addr() == s.Address }
	// Conntrack may take long to list. The second pass needs it only for clients that the first has made reconnect.
	var translated translations
	var listErr error
	_, again := t.translating.LoadAndDelete(s.Address)
	if !s.Absent || again {
		translated, listErr = t.openTranslations(s.Address)
	}
	if !s.Absent && len(translated) > 0 {
		t.translating.Store(s.Address, true)
	}
	destroyed, err := t.destroy(open, translated, func(c sockets.ID, flow tuple) bool { return toAddress(endsByID(c)) || toAddress(flow) })
	aborted, abortErr := t.abort(translated.passages(open, toAddress), s.Interface, askServers)
	var untrackedErr error
	if !s.Absent {
		all := hashmode.Range(0, hashmode.Bucket(s.Hash.Buckets-1))
		untrackedErr = t.resetUntracked(a, map[string]hashmode.Set{s.Name: all})
	}
	return destroyed + aborted, errors.Join(listErr, err, abortErr, untrackedErr)
}
