package gate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// taken is the error for somebody else's program. It stays.
func (p attachment) taken() error {
	return fmt.Errorf("the interface has another XDP program; `ip link set dev %s xdp off` removes it", p.name)
}

// An attachment is an interface that has a gate, or is to have one.
type attachment struct {
	name     string
	link     netlink.Link
	program  uint32         // the id of its XDP program; 0 for none
	ours     bool           // the program is a gate
	services []spec.Service // for which it is to have a gate
}

// listTries is how often the list of interfaces is tried. It fails if one changes meanwhile, as at each
// start of a container.
const listTries = 20

// attachments finds the interfaces that have one of our programs, and the interfaces of the services.
func (g *Gates) attachments(wanted map[string][]spec.Service, noted []uint32) ([]attachment, error) {
	for _, gate := range g.gates {
		noted = append(slices.Clip(noted), gate.id)
	}
	links, err := g.links.LinkList()
	for try := 1; try < listTries && errors.Is(err, netlink.ErrDumpInterrupted); try++ {
		links, err = g.links.LinkList()
	}
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	var all []attachment
	for _, l := range links {
		p := attachment{name: l.Attrs().Name, link: l, services: wanted[l.Attrs().Name]}
		if xdp := l.Attrs().Xdp; xdp != nil && xdp.Attached {
			p.program = xdp.ProgId
			p.ours = slices.Contains(noted, p.program) || isGate(p.program)
		}
		if p.ours || len(p.services) > 0 {
			all = append(all, p)
		}
	}
	return all, nil
}

// isGate reports whether a program has the name of a gate. Only a process with CAP_SYS_ADMIN can read the name, such as
// `earshot flush`. The agent goes by what is noted.
func isGate(program uint32) bool {
	p, err := ebpf.NewProgramFromID(ebpf.ProgramID(program))
	if err != nil {
		return false
	}
	defer p.Close()
	info, err := p.Info()
	return err == nil && info.Name == programName
}

// put puts a gate on an interface in place of the program there, or removes that program.
func (g *Gates) put(p attachment, next *gate) error {
	switch {
	case next == nil && p.ours:
		return g.set(p, -1)
	case next == nil || next.id == p.program:
		return nil
	}
	err := g.set(p, next.program.FD())
	if err != nil && p.ours {
		err = errors.Join(err, g.set(p, -1)) // it is for other services
	}
	return err
}

// set puts a program on an interface. Only the network card's driver saves the work of making a packet,
// so the kernel's own way to run XDP programs is no use.
func (g *Gates) set(p attachment, program int) error {
	flags := unix.XDP_FLAGS_DRV_MODE
	if p.program == 0 {
		flags |= unix.XDP_FLAGS_UPDATE_IF_NOEXIST
	}
	err := g.ns.Do(func() error { return netlink.LinkSetXdpFdWithFlags(p.link, program, flags) })
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return fmt.Errorf("its driver runs no XDP programs, or not with its present settings; the kernel's log may say why: %w", err)
	case errors.Is(err, unix.EBUSY), errors.Is(err, unix.EEXIST):
		return p.taken()
	case err != nil:
		return fmt.Errorf("its driver refuses the XDP program; the kernel's log may say why: %w", err)
	}
	return nil
}
