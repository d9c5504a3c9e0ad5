package duel

import (
	"context"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"earshot/e2e/lab"
)

const containerAddress = "172.17.0.2"

// addContainer publishes the port of a namespace as Docker does. So the node has no socket for any connection.
func (s *Site) addContainer(ctx context.Context, n *lab.Node) error {
	c, err := lab.NewNamespace(n.Name + "-container")
	if err != nil {
		return err
	}
	s.Containers[n] = c
	veth := netlink.NewVeth(netlink.NewLinkAttrs())
	veth.Name, veth.PeerName, veth.PeerNamespace = "docker0", "eth0", netlink.NsFd(c.Fd())
	return errors.Join(
		n.Do(func() error { return netlink.LinkAdd(veth) }),
		n.Sysctl("net/ipv4/ip_forward", "1"),
		lab.IP(ctx, n.Namespace, "address add 172.17.0.1/16 dev docker0\nlink set docker0 up"),
		lab.IP(ctx, c, "address add "+containerAddress+"/16 dev eth0\nlink set eth0 up\nroute add default via 172.17.0.1"),
		lab.Nft(ctx, n.Namespace, fmt.Sprintf(`table ip docker {
			chain publish { type nat hook prerouting priority dstnat; ip daddr %s tcp dport %d dnat to %s; }
		}`, s.Address, port, containerAddress)),
	)
}
