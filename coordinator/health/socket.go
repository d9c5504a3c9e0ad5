package health

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// queuePause is the time between two looks at a queue that is not empty.
const queuePause = 20 * time.Millisecond

func (b *builder) socket() probe {
	network, number, _ := strings.Cut(strings.ToLower(b.spec.Target), "/")
	if number == "tcp" || number == "udp" { // 514/udp
		network, number = number, network
	}
	port, err := strconv.ParseUint(number, 10, 16)
	if err != nil || port == 0 || network != "tcp" && network != "udp" {
		b.refuse(string(kindSocket), "%q is not a port (write it as in tcp/80 or udp/514)", b.spec.Target)
	}
	return socketProbe(fmt.Sprintf("%s/%d", network, port), func() ([]Listener, error) { return Listeners(network, uint16(port)) })
}

// socketProbe checks that a server listens on a port and takes what clients send. It sends nothing
// itself, so it works for every protocol and the server logs nothing. A hung server shows as soon as
// one client waits: the queue of its socket does not shrink before the timeout.
func socketProbe(port string, list func() ([]Listener, error)) probe {
	return func(ctx context.Context) error {
		var stuck map[uint32]uint32
		for {
			all, err := list()
			if err != nil {
				return err
			}
			now := publicQueues(all)
			if len(now) == 0 {
				return fmt.Errorf("no server listens on %s", port)
			}
			if stuck = stillStuck(stuck, now); len(stuck) == 0 {
				return nil
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("the server on %s hangs: clients wait in its queue", port)
			case <-time.After(queuePause):
			}
		}
	}
}

// publicQueues has the queue length of each socket, by inode. Sockets on loopback serve no clients,
// and may be another program's: systemd-resolved has port 53 there.
func publicQueues(all []Listener) map[uint32]uint32 {
	queues := map[uint32]uint32{}
	for _, l := range all {
		if !l.Address.Addr().IsLoopback() {
			queues[l.Inode] = l.Queued
		}
	}
	return queues
}

// stillStuck returns the queues that have been neither empty nor shorter so far. stuck is nil at the
// first look.
func stillStuck(stuck, now map[uint32]uint32) map[uint32]uint32 {
	still := map[uint32]uint32{}
	for inode, length := range now {
		if before, was := stuck[inode]; length > 0 && (stuck == nil || was && length >= before) {
			still[inode] = length
		}
	}
	return still
}
