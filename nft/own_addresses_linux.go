package nft

import (
	"log/slog"
	"net/netip"

	"earshot/nft/iface"
)

// OwnAddresses lists the addresses of the interface with this index, without the virtual IPs of a running or
// earlier agent. It needs no privilege and no nf_tables.
func OwnAddresses(index int) ([]netip.Addr, error) {
	ns, links, err := openLinks()
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	defer links.Close()
	return iface.New(slog.New(slog.DiscardHandler), ns, links, 0).OwnOn(index)
}
