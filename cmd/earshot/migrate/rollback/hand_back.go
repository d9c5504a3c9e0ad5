package rollback

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/migrate/keepalived"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// MasterDown is how many adverts keepalived listens before it becomes the master, with the longest skew.
	MasterDown = 4
	// startLimit is the time for keepalived's start and the first run of its scripts.
	startLimit = 30 * time.Second
	// The kernel answers no neighbour solicitation for an address on lo, so new IPv6 clients wait for an announcement.
	// ARP is announced less often, because switches limit its rate.
	announceIPv4, announceIPv6 = 500 * time.Millisecond, 200 * time.Millisecond
)

var errNotTaken = errors.New("keepalived has not taken")

// handBack removes Earshot from the machine, and has keepalived run as before.
func (w *watchdog) handBack(ctx context.Context) error {
	standIns, err := w.standIn(w.Serves)
	defer func() {
		for _, s := range standIns {
			s.Close()
		}
	}()
	// Nothing stands between these two, because the kernel serves only for the rest of the lease.
	w.killAgent(ctx)
	err = errors.Join(err, w.flush(ctx))
	if w.Stopped && len(w.Serves) == 0 {
		orphans, failed := w.awaitMaster(ctx)
		if failed != nil {
			return errors.Join(err, failed, w.host.disableAgent(ctx))
		}
		standIns, failed = w.standIn(orphans)
		err = errors.Join(err, failed)
	}
	if w.Stopped {
		err = errors.Join(err, w.spareOtherMasters(), w.startKeepalived(ctx, standIns))
	}
	return errors.Join(err, w.host.disableAgent(ctx))
}

// servedElsewhere are the addresses of other masters, if this machine is a master, too.
func (w *watchdog) servedElsewhere() (addresses []netip.Addr) {
	for _, d := range w.Services {
		if len(w.Serves) > 0 && !slices.Contains(w.Serves, d.Address.Addr()) {
			addresses = append(addresses, d.Address.Addr())
		}
	}
	return addresses
}

// spareOtherMasters protects their connections. All masters start keepalived at once, and the first one takes every
// address until the others preempt it.
func (w *watchdog) spareOtherMasters() error {
	if len(w.servedElsewhere()) == 0 {
		return nil
	}
	return w.host.dropResets(w.servedElsewhere())
}

// awaitOtherMasters keeps that protection until their keepalived has had the time to preempt.
func (w *watchdog) awaitOtherMasters(ctx context.Context) {
	if len(w.servedElsewhere()) > 0 {
		protocol.Pause(ctx, MasterDown*w.Advert)
	}
}

func (w *watchdog) limit() time.Duration { return startLimit + MasterDown*w.Advert }

// A standIn serves an address until keepalived has it.
type standIn struct {
	standInAddress
	service cluster.Definition
}

// standIn draws the clients of some addresses to this machine's own MAC.
func (w *watchdog) standIn(addresses []netip.Addr) (all []standIn, err error) {
	for _, d := range w.Services {
		if !slices.Contains(addresses, d.Address.Addr()) {
			continue
		}
		s, failed := w.host.newStandIn(d, w.limit()+agentLimit)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		_ = s.Announce() // it is repeated
		all = append(all, standIn{s, d})
	}
	return all, err
}

// awaitMaster is for a machine without clients. It gives the keepalived beside the clients a head start, or the local
// one could win the election. It returns early with the addresses for which nobody answers, as when that machine is dead.
func (w *watchdog) awaitMaster(ctx context.Context) (orphans []netip.Addr, _ error) {
	deadline := time.Now().Add(MasterDown * w.Advert)
	silences := map[netip.Addr]int{}
	for time.Now().Before(deadline) && protocol.Pause(ctx, 100*time.Millisecond) {
		for _, d := range w.Services {
			vip := d.Address.Addr()
			silences[vip]++
			if w.isAnswered(d) {
				silences[vip] = 0
			}
			if silences[vip] > 1 { // the first one may be the change to a stand-in
				orphans = append(orphans, vip)
			}
		}
		if len(orphans) > 0 {
			return orphans, nil
		}
	}
	return nil, w.awaitClusterEnd(ctx)
}

// awaitClusterEnd waits until no node answers for an address. Without a quorum, the others need seconds to give up.
func (w *watchdog) awaitClusterEnd(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, agentLimit)
	defer cancel()
	for _, d := range w.Services {
		ended := protocol.Await(ctx, 100*time.Millisecond, func() bool { return !w.isAnswered(d) || w.hasForeignHolder(d) })
		if !ended {
			return hint.Add(fmt.Errorf("other nodes still serve %s, so keepalived is not started here", d.Address.Addr()),
				"run `earshot status` on one of them; start keepalived here only after they have gone back")
		}
	}
	return nil
}

// isAnswered reports whether anybody answers for an address.
func (w *watchdog) isAnswered(d cluster.Definition) bool {
	mac, _ := w.host.WhoHas(d.Interface, d.Address.Addr()) // without a link, nobody does
	return mac != nil
}

// hasForeignHolder reports whether a host answers for an address that is no node. Nodes ignore this probe.
func (w *watchdog) hasForeignHolder(d cluster.Definition) bool {
	return slices.ContainsFunc(w.host.Probe([]cluster.Definition{d}), func(f spec.Finding) bool { return errors.Is(f.Err, spec.ErrAddressInUse) })
}

// startKeepalived returns when a keepalived has each address of the stand-ins.
func (w *watchdog) startKeepalived(ctx context.Context, standIns []standIn) error {
	ctx, cancel := context.WithTimeout(ctx, w.limit())
	defer cancel()
	steps, ctx := errgroup.WithContext(ctx)
	started := make(chan struct{})
	for _, s := range standIns {
		steps.Go(func() error { return w.serve(ctx, s, started) })
	}
	steps.Go(func() error {
		defer close(started)
		return w.host.startKeepalived(ctx)
	})
	err := steps.Wait()
	staysDown := w.IsFinal && errors.Is(err, errNotTaken)
	if err != nil && !staysDown {
		return hint.Add(err, "`journalctl -u keepalived` tells why")
	}
	w.say("started", "%s", keepalived.Unit)
	if staysDown {
		w.say("warning", "%v, probably because its check fails. Repair the server: `journalctl -u keepalived` tells more", err)
		return nil
	}
	for _, s := range standIns {
		w.say("address", "%s is keepalived's again", s.service.Address.Addr())
	}
	return nil
}

// serve announces a stand-in until this machine's keepalived has its address, or another machine has.
func (w *watchdog) serve(ctx context.Context, s standIn, started <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	vip, every := s.service.Address.Addr(), announceIPv4
	if vip.Is6() {
		every = announceIPv6
	}
	foreign := make(chan struct{})
	go func() {
		if w.awaitForeignHolder(ctx, s.service) {
			close(foreign)
		}
	}()
	for {
		select {
		case <-started: // before that, the address may be the one of a keepalived that is still stopping
			if s.Relieved() {
				return nil
			}
		default:
		}
		_ = s.Announce() // the next one may work
		select {
		case <-foreign:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("%w %s", errNotTaken, vip)
		case <-time.After(every):
		}
	}
}

// awaitForeignHolder reports whether a host outside the cluster answers for an address.
func (w *watchdog) awaitForeignHolder(ctx context.Context, d cluster.Definition) bool {
	for protocol.Pause(ctx, announceIPv4) {
		mac, _ := w.host.WhoHas(d.Interface, d.Address.Addr()) // the next question may work
		if mac != nil && !bytes.Equal(mac, d.HardwareAddr()) {
			return true
		}
	}
	return false
}
