package rollback

import (
	"context"
	"net"
	"net/netip"
	"time"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/host/units"
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/cmd/earshot/migrate/keepalived"
	"earshot/cmd/earshot/setup"
	"earshot/nft"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// clusterSteps is the part of [cutover.Cluster] that a watchdog uses.
type clusterSteps interface {
	Withdraw(context.Context) (committed bool)
	Unpin(ctx context.Context, served, preempted []netip.Addr) error
	RestoreShares(context.Context, cutover.Shares) error
}

// host is the machine: its two units, and its kernel.
type host interface {
	// agentCtl runs systemctl for the agent's unit.
	agentCtl(ctx context.Context, args ...string) error
	disableAgent(context.Context) error

	startKeepalived(context.Context) error
	stopKeepalived(context.Context) error
	enableKeepalived(context.Context) error
	maskKeepalived(context.Context) error
	unmaskKeepalived(context.Context) error

	Flush() ([]string, error)
	WhoHas(iface string, address netip.Addr) (net.HardwareAddr, error)
	Probe([]cluster.Definition) []spec.Finding
	newStandIn(d cluster.Definition, life time.Duration) (standInAddress, error)
	dropResets([]netip.Addr) error
}

// standInAddress is an [nft.StandIn].
type standInAddress interface {
	Announce() error
	Relieved() bool
	Close() error
}

type thisHost struct{ agent.HostKernel }

func (thisHost) agentCtl(ctx context.Context, args ...string) error {
	_, err := units.Ctl(ctx, append(args, units.Agent)...)
	return err
}

func (thisHost) disableAgent(ctx context.Context) error {
	_, err := setup.Disable(ctx)
	return err
}

func (thisHost) startKeepalived(ctx context.Context) error  { return keepalived.Start(ctx) }
func (thisHost) stopKeepalived(ctx context.Context) error   { return keepalived.Stop(ctx) }
func (thisHost) enableKeepalived(ctx context.Context) error { return keepalived.Enable(ctx) }
func (thisHost) maskKeepalived(ctx context.Context) error   { return keepalived.Mask(ctx) }
func (thisHost) unmaskKeepalived(ctx context.Context) error { return keepalived.Unmask(ctx) }

func (thisHost) newStandIn(d cluster.Definition, life time.Duration) (standInAddress, error) {
	return nft.NewStandIn(d.Interface, d.Address.Addr(), life)
}

func (thisHost) dropResets(addresses []netip.Addr) error { return nft.DropResets(addresses) }
