package agent

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/cmd/earshot/host/units"
)

func TestOnlySIGPWRAnnouncesAShutdown(t *testing.T) {
	for signal, want := range map[os.Signal]bool{syscall.SIGPWR: true, syscall.SIGTERM: false} {
		signals := make(chan os.Signal, 1)
		signals <- signal
		err := supervise(t.Context(), signals, slog.New(slog.DiscardHandler), func(ctx context.Context) error {
			<-ctx.Done()
			assert.Equal(t, want, errors.Is(context.Cause(ctx), errShutdown), "%v: the cause is %v", signal, context.Cause(ctx))
			return context.Cause(ctx)
		})
		assert.NoError(t, err, "%v", signal)
	}
}

func TestAContainerEndsAsItsServersDo(t *testing.T) {
	on := func(ports ...uint16) (all []units.Socket) {
		for _, port := range ports {
			s := units.Socket{Protocol: "tcp",
				Address: netip.AddrPortFrom(netip.IPv4Unspecified(), port)}
			all = append(all, s)
		}
		return all
	}
	for name, c := range map[string]struct {
		before, later []units.Socket
		err           error
		want          units.Ending
	}{
		"the servers stay":        {before: on(80, 53), later: on(53, 80), want: units.Restart},
		"one server ends":         {before: on(80, 53), later: on(80), want: units.Stop},
		"one worker ends":         {before: on(80, 80), later: on(80), want: units.Restart},
		"no server has a socket":  {want: units.Restart},
		"the sockets are unknown": {before: on(80), err: syscall.ENOMEM, want: units.Restart},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got := endingByServers(t.Context(), func() ([]units.Socket, error) {
				if time.Since(began) < time.Second {
					return c.before, nil
				}
				return c.later, c.err
			})
			assert.Equal(t, c.want, got, name)
		})
	}
}
