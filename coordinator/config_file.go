package coordinator

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"earshot/coordinator/api"
	"earshot/coordinator/services"
	"earshot/coordinator/services/initial"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/secret"
	"earshot/raftstore/cluster"
)

// fileState is what this node's config file says.
type fileState struct {
	unedited *initial.Record

	mu      sync.Mutex
	now     Settings
	active  map[string]api.Setting // the values in effect
	restart []string               // keys that take effect after a restart
	err     error                  // why the file could not be read again

	compared *cluster.State    // with which the services were compared last
	fallen   []netip.Addr      // the addresses that had fallen back to unicast then
	differs  []warning.Warning // what that comparison has found
}

func newFileState(cfg Config, log *slog.Logger) *fileState {
	return &fileState{now: cfg.Settings, active: cfg.Values, unedited: initial.Open(cfg.DataDir, cfg.Initial, log)}
}

// services are the file's services, as it was last read.
func (f *fileState) services() services.File {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now.file()
}

// differences says where the services differ from the cluster's. Each renewal of a lease asks for it.
func (f *fileState) differences(node string, st *cluster.State, fallen []netip.Addr) []warning.Warning {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.compared != st || !slices.Equal(f.fallen, fallen) {
		f.compared, f.fallen = st, fallen
		file, _ := f.now.file().KeepingUnicast(fallen)
		f.differs = append(services.WarningsOf(node, st, file), f.unedited.Ignored(f.now.Initial, st)...)
	}
	return f.differs
}

// warnings say what is wrong with the file.
func (f *fileState) warnings() []warning.Warning {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []warning.Warning
	if f.err != nil {
		line, _, more := strings.Cut(secret.Error(f.err), "\n")
		if more {
			line += " …"
		}
		all = append(all, warning.ConfigInvalid.New("config file has an error; the previous config stays active: %s", line))
	}
	if len(f.restart) > 0 {
		all = append(all, warning.RestartNeeded.New("config file has changed: restart the agent to put %s into effect", strings.Join(f.restart, ", ")))
	}
	return all
}

// reject keeps why the file is not in effect.
func (f *fileState) reject(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// accept adopts new settings and returns what they change.
func (f *fileState) accept(next Settings) api.Reloaded {
	f.mu.Lock()
	defer f.mu.Unlock()
	changes := api.Compare(f.active, next.Values)
	active := maps.Clone(next.Values)
	for _, key := range changes.Restart {
		delete(active, key)
		if before, had := f.active[key]; had {
			active[key] = before
		}
	}
	changes.Changed = slices.DeleteFunc(changes.Changed, func(key string) bool { return isOfDeletedEntry(key, f.now.Initial, next) })
	f.now = next
	f.active, f.restart = active, changes.Restart
	f.err = nil
	f.compared = nil
	return changes
}

// isOfDeletedEntry reports a key that has gone with its initial entry. The cluster keeps the service as it is.
func isOfDeletedEntry(key string, entries []cluster.Definition, next Settings) bool {
	service := key[:max(strings.LastIndexByte(key, '.'), 0)]
	hasKey := func(d cluster.Definition) bool { return "services."+d.Name == service }
	return key != service+".prefer" && slices.ContainsFunc(entries, hasKey) && !slices.ContainsFunc(next.all(), hasKey)
}

// withoutInitial sets apart the changed keys of initial services that have no effect.
func withoutInitial(r api.Reloaded, entries []cluster.Definition) api.Reloaded {
	ignored := func(key string) bool {
		dot := strings.LastIndexByte(key, '.')
		return dot > 0 && !slices.Contains([]string{"interface", "prefer", "initial"}, key[dot+1:]) &&
			slices.ContainsFunc(entries, func(d cluster.Definition) bool { return "services."+d.Name == key[:dot] })
	}
	for _, key := range slices.Concat(r.Changed, r.Apply) {
		if ignored(key) {
			r.Ignored = append(r.Ignored, key)
		}
	}
	slices.Sort(r.Ignored)
	r.Changed = slices.DeleteFunc(r.Changed, ignored)
	return r
}

// hasPage reports whether the node serves a status page.
func (f *fileState) hasPage() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now.HTTP != nil
}

func (f *fileState) httpNames() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now.HTTPNames
}
