package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"

	"earshot/e2e/lab"
)

// roleSink is the role of a server that takes uploads. It answers each uploadSize bytes as a web server would.
const (
	roleSink   = "sink"
	sinkPort   = 9000
	uploadSize = 1_000_000
)

func playSink([]string) int {
	l, err := net.Listen("tcp", fmt.Sprint(":", sinkPort))
	for err == nil {
		var c net.Conn
		if c, err = l.Accept(); err == nil {
			go sink(c)
		}
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

func sink(c net.Conn) {
	defer c.Close()
	const parts = 4
	buf := make([]byte, uploadSize/parts)
	for {
		for range parts {
			if _, err := io.ReadFull(c, buf); err != nil {
				return
			}
		}
		if _, err := io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"); err != nil {
			return
		}
	}
}

func (c *cluster) startSinks(ctx context.Context) error {
	for _, n := range c.Nodes {
		if _, err := n.Namespace.Start(lab.Command{Role: roleSink}); err != nil {
			return err
		}
		if err := listens(ctx, n.Namespace, netip.AddrPortFrom(n.Port.Addr, sinkPort)); err != nil {
			return err
		}
	}
	return nil
}
