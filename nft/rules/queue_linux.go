package rules

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// QueueKind returns the kind of queue that the rules use.
func (t *Tables) QueueKind() spec.QueueKind { return t.can.queue }

// SetQueueRead has the rules queue packets for some time, because this agent reads the queue
// meanwhile. With 0 they drop these packets: another program may bind the queue.
func (t *Tables) SetQueueRead(length time.Duration) error {
	if length == spec.VerdictTimeout {
		if err := t.sendReading(); err == nil {
			return nil
		}
	}
	err := t.marks.Transact(func(c *nftables.Conn) error {
		s := &nftables.Set{Table: tableOf(inet), Name: setReading, HasTimeout: true}
		c.FlushSet(s)
		if length == 0 {
			return nil
		}
		return c.SetAddElements(s, protocolElements(inet, length))
	})
	if err != nil && !errors.Is(err, unix.ENOENT) { // rules that queue nothing have no such set
		return fmt.Errorf("tell the rules who reads the queue: %w", err)
	}
	return nil
}

// sendReading is SetQueueRead(spec.VerdictTimeout) without a transaction. It works only while packets renew the lease.
func (l *KernelLease) sendReading() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := errors.Join(l.noPacketRenewal, l.LeaseProblem()); err != nil {
		return err
	}
	return l.loopback.SendIP(portReading)
}

// AddPeerFlows has the kernel drop packets of some flows for a time, because another node has the flows.
func (t *Tables) AddPeerFlows(flows []spec.Flow, lasts time.Duration) error {
	if len(flows) == 0 {
		return nil
	}
	bySet := map[string][]nftables.SetElement{}
	added := map[[2]string]bool{}
	add := func(set string, key []byte) {
		if id := [2]string{set, string(key)}; !added[id] {
			added[id] = true
			bySet[set] = append(bySet[set], nftables.SetElement{Key: key, Timeout: lasts})
		}
	}
	for _, f := range flows {
		v6 := f.Server.Addr().Is6()
		add(setPeerFlows(v6, f.Kind()), peerFlowKey(f))
		if f.Kind() == spec.ICMPFlow {
			add(setPeerICMPIDs(v6), []byte(portKey(f.Client.Port())))
		}
	}
	err := t.marks.Transact(func(c *nftables.Conn) error {
		for name, elements := range bySet {
			set := &nftables.Set{Table: tableOf(inet), Name: name, HasTimeout: true}
			if err := c.SetAddElements(set, elements); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil && !errors.Is(err, unix.ENFILE) { // the set is full: later packets of these flows are queued
		return fmt.Errorf("note flows of other nodes: %w", err)
	}
	return nil
}

// ForgetPeerFlows has the kernel queue the next packet of every flow that another node had. Call it
// when a former owner has died.
func (t *Tables) ForgetPeerFlows() error {
	err := t.marks.Transact(func(c *nftables.Conn) error {
		for _, s := range peerFlowSets() {
			c.FlushSet(&nftables.Set{Table: tableOf(inet), Name: s.name})
		}
		return nil
	})
	if err != nil && !errors.Is(err, unix.ENOENT) { // without the sets there is nothing to forget
		return fmt.Errorf("forget flows of other nodes: %w", err)
	}
	return nil
}
