package units

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// lookPause is the time between two looks at the sockets.
	lookPause = time.Second
	// askPause is the time after which systemd is asked again although the sockets are the same: somebody may
	// have edited a unit.
	askPause = time.Minute
	// retryPause is the same after an error.
	retryPause = 10 * time.Second
)

// Keep orders this process's unit after the units of some sockets, until ctx ends. It returns at once if
// the process is not the main one of a system service.
func (s Systemd) Keep(ctx context.Context, sockets func() ([]Socket, error), log *slog.Logger) {
	k := keeper{Systemd: s, log: log, agent: s.own(), spared: map[string]bool{}}
	if !s.Runs() || !strings.HasSuffix(k.agent, ".service") {
		return
	}
	var seen map[source]bool
	var due time.Time
	var said string
	for tick := time.Tick(lookPause); ; {
		all, unlisted := sockets()
		hooked, hooks := s.hooked()
		if now := sources(slices.Concat(all, hooked)); !maps.Equal(now, seen) || hooks != k.hooks || time.Now().After(due) {
			k.hooks = hooks
			err := k.update(ctx, all, hooked)
			if ctx.Err() != nil || errors.Is(err, errNotMain) {
				return
			}
			seen, due = now, time.Now().Add(askPause)
			if err != nil {
				due = time.Now().Add(retryPause)
			}
			err = errors.Join(err, unlisted)
			if err != nil && err.Error() != said {
				said = err.Error()
				log.Warn("cannot make the agent stop before its servers: a reboot may fail clients", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}

// A source stands for the sockets that have the same units.
type source struct {
	cgroup uint64
	port   uint16 // of TCP; UDP clients look like servers, and their ports come and go
}

func sources(sockets []Socket) map[source]bool {
	all := map[source]bool{}
	for _, s := range sockets {
		key := source{cgroup: s.Cgroup}
		if s.Protocol == "tcp" {
			key.port = s.Address.Port()
		}
		all[key] = true
	}
	return all
}

var errNotMain = errors.New("the unit is another program's")

type keeper struct {
	Systemd
	log    *slog.Logger
	agent  string
	isMain bool
	loaded []string // what systemd was given last
	hooks  bool
	spared map[string]bool // units that have been seen to have a hooked server
}

// update writes the drop-in if a unit is missing, or one in it makes a cycle. A server that is gone is no
// reason: it may be restarting, and each change costs a reload of systemd.
func (k *keeper) update(ctx context.Context, sockets, hooked []Socket) error {
	if !k.isMain {
		own, err := k.ShowOne(ctx, "MainPID", k.agent)
		if err != nil {
			return err
		}
		k.isMain = own["MainPID"] == strconv.Itoa(os.Getpid())
		if !k.isMain {
			return errNotMain
		}
	}
	servers, err := k.Servers(ctx, sockets)
	if err != nil {
		return err
	}
	servers, err = k.withoutHooked(ctx, servers, hooked)
	if err != nil {
		return err
	}
	o, err := k.Order(ctx, k.agent, servers)
	if err != nil {
		return err
	}
	have, want := k.ordered(k.agent), slices.Sorted(slices.Values(slices.Concat(o.Done, o.Missing)))
	if len(o.Missing) == 0 && !slices.ContainsFunc(have, func(name string) bool { return o.later[name] || k.hooks && !slices.Contains(want, name) }) {
		return nil
	}
	if slices.Equal(have, want) && slices.Equal(k.loaded, want) { // the operator has masked the drop-in
		return nil
	}
	if err := k.put(ctx, k.agent, want); err != nil {
		return err
	}
	k.loaded = want
	k.log.Info("at shutdown the agent stops before its servers", "units", strings.Join(want, " "))
	return nil
}

func (s Systemd) hooked() (sockets []Socket, hooks bool) {
	if s.Hooked == nil {
		return nil, false
	}
	return s.Hooked()
}

// withoutHooked leaves out each unit that on_role may stop: systemd would hold that job until the agent has ended, which
// waits for the hook. So a server of unknown unit cannot stand for all units here.
func (k *keeper) withoutHooked(ctx context.Context, servers []Server, sockets []Socket) ([]Server, error) {
	if !k.hooks {
		clear(k.spared)
		return servers, nil
	}
	hooked, err := k.Servers(ctx, sockets)
	for _, s := range hooked {
		for _, unit := range s.Units {
			k.spared[unit] = true
		}
	}
	return slices.DeleteFunc(servers, func(s Server) bool {
		return s.unknown() || slices.ContainsFunc(s.Units, func(unit string) bool { return k.spared[unit] })
	}), err
}
