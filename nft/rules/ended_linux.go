package rules

import (
	"maps"
	"slices"
	"sync"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// conntrack keeps a closed connection for two minutes. So its table of 262,144 places would be full at 2,200 new
// connections a second, and then the kernel drops whatever opens a flow. The rules give a shorter time to the
// connections of the services, and to the node's own.

// A timeouts says how many seconds conntrack keeps a TCP connection, by its state.
type timeouts = expr.CtStatePolicyTimeout

// ended is the name of the kernel's object with our timeouts.
const ended = "ended"

// timeoutsNow returns the system's conntrack timeouts, with shorter ones for connections that have ended. The kernel's
// object must have a timeout for every state. The result is nil if the kernel lacks such objects.
func (t *Tables) timeoutsNow() timeouts {
	all := timeouts{}
	err := t.ns.Do(func() error {
		for state, name := range []string{
			"syn_sent", "syn_recv", "established", "fin_wait", "close_wait", "last_ack", "time_wait", "close",
			"syn_sent", "max_retrans", "unacknowledged",
		} {
			seconds, err := sysctl.Read("net/netfilter/nf_conntrack_tcp_timeout_" + name)
			if err != nil {
				return err
			}
			all[uint16(state)] = uint32(seconds)
		}
		return nil
	})
	if err != nil || !t.can.forget {
		return nil
	}
	for _, state := range []uint16{expr.CtStateTCPTIMEWAIT, expr.CtStateTCPCLOSE} {
		all[state] = min(all[state], uint32(spec.EndedTime.Seconds()))
	}
	return all
}

// setEndedTimeouts gives a new connection the timeouts of timeoutsNow.
func setEndedTimeouts() clause { return setTimeout(ended) }

func setTimeout(object string) clause {
	return clause{`ct timeout set "` + object + `"`, []expr.Any{&expr.Objref{Type: unix.NFT_OBJECT_CT_TIMEOUT, Name: object}}}
}

// hasTimeouts reports whether the kernel has the objects of a table, and no others.
func (kt kernelTable) hasTimeouts(t table) bool {
	return maps.Equal(kt.timeouts, t.timeouts) && slices.Equal(kt.udp, t.udp)
}

// timeoutsCodec is held while the nftables library encodes or decodes timeouts. It does both in one map
// of its own, which all connections of the process share.
var timeoutsCodec sync.Mutex

// addTimeouts adds the object to a table.
func addTimeouts(c *nftables.Conn, in *nftables.Table, t timeouts) {
	timeoutsCodec.Lock()
	defer timeoutsCodec.Unlock()
	c.AddObj(timeoutsObject(in, t))
}

func timeoutsObject(in *nftables.Table, t timeouts) *nftables.NamedObj {
	return &nftables.NamedObj{
		Table: in, Name: ended, Type: nftables.ObjTypeCtTimeout,
		Obj: &expr.CtTimeout{L3Proto: unix.NFPROTO_IPV4, L4Proto: unix.IPPROTO_TCP, Policy: t},
	}
}

// readTimeouts reads the object of a table. It is nil if there is none.
func readTimeouts(c *nftables.Conn, t *nftables.Table) timeouts {
	timeoutsCodec.Lock()
	defer timeoutsCodec.Unlock()
	o, err := c.GetObject(timeoutsObject(t, nil))
	if n, ok := o.(*nftables.NamedObj); ok && err == nil {
		if timeout, ok := n.Obj.(*expr.CtTimeout); ok {
			return maps.Clone(timeout.Policy) // the library reads all objects into one map
		}
	}
	return nil
}
