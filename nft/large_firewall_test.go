package nft

import (
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A renewal changes no ruleset. Each change would make `nft list` of any program begin again.
func TestRenewalsChangeNoRuleset(t *testing.T) {
	nfttest.NeedPacketRenewal(t)
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(nfttest.WithQueue(1, ownAll())))
	renew := func() { require.NoError(t, p.Lease(time.Now().Add(300*time.Millisecond))) }
	renew() // the first one looks for a long lease of an earlier process
	changes, err := p.subscribe(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES)
	require.NoError(t, err)
	defer changes.Close()
	for range 50 {
		renew()
		p.Resync()
		require.NoError(t, p.tables.SetQueueRead(spec.VerdictTimeout))
		require.NoError(t, p.Apply(nfttest.WithQueue(1, ownAll())))
	}
	require.NoError(t, changes.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
	if messages, err := changes.Receive(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%d changes, error %v", len(messages), err)
	}
}

// intervals are so many single addresses with gaps between them, as a list of networks has them.
func intervals(n uint32) (all []nftables.SetElement) {
	for i := range n {
		first := 11<<24 + i*512
		all = append(all, nftables.SetElement{Key: binary.BigEndian.AppendUint32(nil, first)},
			nftables.SetElement{Key: binary.BigEndian.AppendUint32(nil, first+256), IntervalEnd: true})
	}
	return all
}

// While another program loads a firewall with a country list, no transaction gets through. The lease
// is renewed all the same.
func TestLeaseWhileALargeFirewallLoads(t *testing.T) {
	nfttest.NeedPacketRenewal(t)
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	firewall := f.Node.Conn().NFTables()
	defer firewall.Close()
	elements := intervals(60_000)
	load := func() error {
		return firewall.Transact(func(c *nftables.Conn) error {
			table := &nftables.Table{Name: "firewall", Family: nftables.TableFamilyINet}
			c.AddTable(table)
			c.DelTable(table)
			c.AddTable(table)
			countries := &nftables.Set{Table: table, ID: 1, Name: "countries", KeyType: nftables.TypeIPAddr, Interval: true}
			if err := c.AddSet(countries, nil); err != nil {
				return err
			}
			for some := range slices.Chunk(elements, 2000) {
				if err := c.SetAddElements(countries, some); err != nil {
					return err
				}
			}
			return nil
		})
	}
	var took []time.Duration
	for range 3 {
		loaded := make(chan error, 1)
		go func() { loaded <- load() }()
		for loading := true; loading; <-time.After(time.Millisecond) {
			select {
			case err := <-loaded:
				require.NoError(t, err)
				loading = false
			default:
				began := time.Now()
				require.NoError(t, p.Lease(began.Add(300*time.Millisecond)))
				took = append(took, time.Since(began))
			}
		}
	}
	slices.Sort(took)
	longest := took[len(took)-1]
	t.Logf("%d renewals: median %v, longest %v", len(took), took[len(took)/2], longest)
	// Transactions would wait for three loads, and there would be a handful of them.
	if len(took) < 100 || p.LeaseIncident() != nil {
		t.Errorf("%d renewals, problem %v", len(took), p.LeaseIncident())
	}
}
