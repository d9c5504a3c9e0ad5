package gate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// programName is what `ip link` and bpftool show.
const programName = "earshot_gate"

// patience is how long a gate drops frames after its agent was last there. It outlasts a restart. It is limited,
// because nobody would notice an old gate that still drops frames after other programs have changed the rules.
const patience = 10 * time.Second

// A gate is the program for one interface, with what it looks up. A new one lets everything pass.
type gate struct {
	*table
	layout
	structure string
	id        uint32 // of the program
	program   *ebpf.Program
	maps      []*ebpf.Map
	memory    *ebpf.Memory
	heard     []hashmode.Set // buckets of each service whose frames pass
	works     bool           // it drops frames
}

// newGate loads a program. It is on no interface yet.
func newGate(services []spec.Service) (_ *gate, err error) {
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		return nil, &spec.UnsupportedError{Feature: "xdp", Needs: "a little-endian processor"}
	}
	processors, err := ebpf.PossibleCPU()
	if err != nil {
		return nil, fmt.Errorf("count processors: %w", err)
	}
	t := newTable(services)
	g := &gate{table: t, layout: newLayout(t, processors), structure: structure(services), heard: make([]hashmode.Set, len(services))}
	defer func() {
		if err != nil {
			g.close()
		}
	}()
	if err := g.load(); err != nil {
		return nil, explain(err)
	}
	classes := make([]byte, 2*len(t.classes))
	for port, class := range t.classes {
		asItComes := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, uint16(port)))
		binary.NativeEndian.PutUint16(classes[2*int(asItComes):], class)
	}
	g.write(classes, g.classesAt)
	return g, nil
}

func (g *gate) load() error {
	memory, err := g.newMap(ebpf.MapSpec{Type: ebpf.Array, KeySize: 4, ValueSize: uint32(g.size), MaxEntries: 1, Flags: mappable})
	if err != nil {
		return err
	}
	g.memory, err = memory.Memory()
	if err != nil {
		return err
	}
	f := files{memory: memory.FD()}
	f.services4, err = g.newServices(4, false)
	if err != nil {
		return err
	}
	f.services6, err = g.newServices(16, true)
	if err != nil {
		return err
	}
	spec := ebpf.ProgramSpec{Name: programName, Type: ebpf.XDP, License: "Apache-2.0", Instructions: g.instructions(f), Flags: unix.BPF_F_XDP_HAS_FRAGS}
	g.program, err = ebpf.NewProgram(&spec)
	if errors.Is(err, unix.EINVAL) { // before Linux 5.18, a program cannot take frames longer than a page
		spec.Flags = 0
		g.program, err = ebpf.NewProgram(&spec)
	}
	if err != nil {
		return err
	}
	info, err := g.program.Info()
	if err != nil {
		return err
	}
	id, _ := info.ID()
	g.id = uint32(id)
	return nil
}

// mappable is BPF_F_MMAPABLE: this process can write to the memory of the map.
const mappable = 1 << 10

func (g *gate) newMap(m ebpf.MapSpec) (*ebpf.Map, error) {
	m.Name = programName
	made, err := ebpf.NewMap(&m)
	if err == nil {
		g.maps = append(g.maps, made)
	}
	return made, err
}

// newServices makes the map from keys to services for one version of IP.
func (g *gate) newServices(address uint32, v6 bool) (fd int, err error) {
	keys := g.keys[v6]
	m, err := g.newMap(ebpf.MapSpec{Type: ebpf.Hash, KeySize: address + 4, ValueSize: uint32(binary.Size(service{})), MaxEntries: uint32(max(1, len(keys)))})
	if err != nil {
		return 0, err
	}
	for key, s := range keys {
		if err := m.Put(key, s); err != nil {
			return 0, err
		}
	}
	return m.FD(), nil
}

// explain says what an old kernel or a missing privilege means.
func explain(err error) error {
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("no privilege: the agent needs CAP_BPF, as docs/earshot.service gives it: %w", unix.EPERM)
	}
	return &spec.UnsupportedError{Feature: "xdp", Needs: "Linux 5.11 with CONFIG_BPF_SYSCALL", Err: err}
}

// structure is a text that changes if the program must.
func structure(services []spec.Service) string {
	var text strings.Builder
	for _, s := range services {
		fmt.Fprintln(&text, s.Name, s.Address, s.MAC, s.Hash, s.Ports, s.RepeatUDP)
	}
	return text.String()
}

// hear lets frames of some buckets pass, by service, and drops the rest. In buckets of which this node is the
// successor, only the frames pass that the rules may keep.
func (g *gate) hear(heard, successor []hashmode.Set) {
	bits := make([]byte, (2*g.buckets+7)/8)
	set := func(first int, buckets hashmode.Set) {
		for b := range buckets.All() {
			n := first + int(b)
			bits[n/8] |= 1 << (n % 8)
		}
	}
	for i, buckets := range heard {
		set(g.first[i], buckets)
		set(g.keptAfter+g.first[i], buckets.Union(successor[i]))
	}
	g.heard = heard
	g.write(bits, g.bucketsAt)
}

// work has the gate drop frames until patience is over.
func (g *gate) work() {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // every kernel has this clock
	g.dropUntil(now.Nano() + int64(patience))
}

// rest has the gate let everything pass.
func (g *gate) rest() { g.dropUntil(0) }

func (g *gate) dropUntil(ns int64) {
	g.works = ns > 0
	g.write(binary.NativeEndian.AppendUint64(nil, uint64(ns)), 0)
}

// write writes to the memory, which is as long as the layout says.
func (g *gate) write(b []byte, at int) { _, _ = g.memory.WriteAt(b, int64(at)) }

// dropped adds the numbers of frames that the gate has dropped, by service.
func (g *gate) dropped(sums map[string]uint64) {
	counters := make([]byte, g.classesAt-g.countersAt)
	_, _ = g.memory.ReadAt(counters, int64(g.countersAt))
	for ; len(counters) > 0; counters = counters[g.perProcessor:] {
		for i, s := range g.services {
			sums[s.Name] += binary.NativeEndian.Uint64(counters[8*i:])
		}
	}
}

// close closes the files. A program that is on an interface stays there.
func (g *gate) close() {
	if g.program != nil {
		g.program.Close()
	}
	for _, m := range g.maps {
		m.Close()
	}
}
