package conn

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"
)

// A query ends although the kernel never answers, and the next one gets a new connection.
func TestQueriesHaveADeadline(t *testing.T) {
	ns, err := CurrentNamespace()
	require.NoError(t, err)
	defer ns.Close()
	c := ns.NFTables()
	defer c.Close()
	c.timeout = 10 * time.Millisecond
	for range 2 {
		err := c.Read(func(*nftables.Conn) error {
			_, err := c.socket.Receive() // nothing was sent
			return err
		})
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
	}
}

// An agent is stopped in the middle of a query, and goes on after the timeout. The kernel's reply is queued by then.
func TestAQueryThatGoesOnAfterItsDeadlineEnds(t *testing.T) {
	ns, err := CurrentNamespace()
	require.NoError(t, err)
	defer ns.Close()
	c := ns.NFTables()
	defer c.Close()
	c.timeout = 10 * time.Millisecond
	err = c.Read(func(library *nftables.Conn) error {
		_, _ = c.socket.Receive() // until the timeout
		_, err := library.GetGen()
		return err
	})
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}
