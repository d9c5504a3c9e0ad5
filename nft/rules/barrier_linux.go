package rules

import (
	"bytes"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
)

// Barrier waits until the kernel has handled every packet that met the rules before the call (5 to 25 ms). Then
// conntrack knows the flows that such packets opened, the replies have left, and queued packets are in the queue. From
// buckets that were given away before the call, no SYN-ACK leaves any more.
func (t *Tables) Barrier() error {
	t.mu.Lock()
	closing := t.have.closing()
	t.mu.Unlock()
	if err := t.awaitPackets(); err != nil {
		return err
	}
	if len(closing) == 0 {
		return nil
	}
	return t.close(closing)
}

// awaitPackets waits for a grace period of RCU, because the kernel handles packets inside RCU's
// critical sections.
func (t *Tables) awaitPackets() error {
	const membarrierGlobal = 1 // MEMBARRIER_CMD_GLOBAL
	if oneProcessor(processorsOnline) {
		return t.slowBarrier()
	}
	_, _, errno := unix.Syscall(unix.SYS_MEMBARRIER, membarrierGlobal, 0, 0)
	if errno != 0 {
		return t.slowBarrier()
	}
	return nil
}

// processorsOnline lists the processors that the kernel uses, such as "0-3".
const processorsOnline = "/sys/devices/system/cpu/online"

// oneProcessor reports whether the kernel uses one processor only, or does not say. Membarrier waits
// for nothing then, although a preemptible kernel may have stopped in the middle of a packet.
func oneProcessor(file string) bool {
	online, err := os.ReadFile(file)
	return err != nil || !bytes.ContainsAny(online, "-,")
}

// slowBarrier is for systems with one processor, systems where a filter forbids membarrier, and kernels that refuse it
// because of isolated processors (nohz_full). The kernel also waits for a grace period before it closes a packet
// socket.
func (t *Tables) slowBarrier() error {
	err := t.ns.Do(func() error {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		return unix.Close(fd)
	})
	if err != nil {
		return fmt.Errorf("wait for packets in the kernel: %w", err)
	}
	return nil
}

// close turns closing buckets into draining ones. Buckets that began to close after the barrier started stay as they
// are.
func (t *Tables) close(closing map[setID]hashmode.Set) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	want := contents{buckets: map[setID]hashmode.Set{}}
	for id, buckets := range closing {
		drained := setID{family: id.family, name: id.name, state: stateDrain}
		now := t.have.buckets[id]
		want.buckets[id] = now.Minus(buckets)
		want.buckets[drained] = t.have.buckets[drained].Union(now.Intersect(buckets))
	}
	if err := t.applyInSteps(want); err != nil {
		return fmt.Errorf("close buckets: %w", err)
	}
	return nil
}
