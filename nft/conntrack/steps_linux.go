package conntrack

import (
	"net/netip"

	"earshot/nft/spec"
)

// Steps reports how far the handshake of each flow has got. A refusal leaves no entry, and looks like a drop.
func (t *Table) Steps(flows []spec.Flow) ([]spec.Step, error) {
	steps := make([]spec.Step, len(flows))
	for i := range steps {
		steps[i] = spec.StepDropped
	}
	if err := t.lookUp(flows, func(i int, e entry) { steps[i] = e.step() }); err != nil {
		return nil, err
	}
	// A UDP server on a wildcard address may leave the source of its reply to the routes. That is a flow of its own.
	var others []spec.Flow
	var of []int
	for i, f := range flows {
		if f.Protocol != spec.UDP || steps[i] != spec.StepNoReply {
			continue
		}
		if own := t.sourceFor(f.Client.Addr()); own.IsValid() && own != f.Server.Addr() {
			f.Server = netip.AddrPortFrom(own, f.Server.Port())
			others, of = append(others, f), append(of, i)
		}
	}
	return steps, t.lookUp(others, func(i int, e entry) {
		if e.original.client == others[i].Server {
			steps[of[i]] = spec.StepWrongSource
		}
	})
}

func (e entry) step() spec.Step {
	switch {
	case e.status&statusReplied == 0:
		return spec.StepNoReply
	case e.status&statusAssured != 0, e.protocol != uint8(spec.TCP):
		return spec.StepComplete
	case e.state == stateClose:
		return spec.StepAborted
	}
	return spec.StepNoACK
}

// sourceFor is the address from which the routes send to a host; the zero Addr without a route.
func (t *Table) sourceFor(to netip.Addr) (own netip.Addr) {
	if routes, _ := t.links.RouteGet(to.AsSlice()); len(routes) > 0 {
		own, _ = netip.AddrFromSlice(routes[0].Src)
	}
	return own.Unmap()
}
