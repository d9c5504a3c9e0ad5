package health

import (
	"context"
	"net"
	"time"

	"earshot/internal/sockets"
)

// dialer makes the sockets of all checks. `local_clients: redirect` leaves them alone: another node's server would pass
// the check for this node.
func dialer() *net.Dialer { return &net.Dialer{Control: sockets.MarkCheck} }

// dial opens a connection that ends with the context.
func dial(ctx context.Context, address string) (net.Conn, error) {
	return dialBy(ctx, dialer(), "tcp", address)
}

func dialBy(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, plainNetError(ctx, err)
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(time.Minute)
	}
	if err := conn.SetDeadline(deadline); err != nil {
		conn.Close()
		return nil, err
	}
	// The context may end before its deadline.
	context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	return conn, nil
}

func (b *builder) tcp() probe {
	address := b.address(string(kindTCP), b.spec.Target, "")
	return b.connecting(address, func(connect connector) probe { return tcpProbe(connect, address) })
}

// tcpProbe checks whether the server accepts connections.
func tcpProbe(connect connector, address string) probe {
	return func(ctx context.Context) error {
		conn, err := connect(ctx, address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}
