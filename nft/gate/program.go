package gate

import (
	"github.com/cilium/ebpf/asm"

	"earshot/nft/spec"
)

// A layout says where things are in the memory that the agent and the program share.
type layout struct {
	// At 0 there is the time until which the gate drops frames, in ns of the monotonic clock.
	countersAt   int // of dropped frames: 8 bytes for each service, once for each processor
	perProcessor int // length of the counters of one processor
	classesAt    int // 2 bytes for each port, by the number that the port's bytes are for this machine
	bucketsAt    int // a bit for each bucket that is not foreign
	// keptAfter is how many bits later there is one more, for packets that a successor wants.
	keptAfter int
	size      int
}

// cacheLine keeps processors from writing to the same memory.
const cacheLine = 64

func newLayout(t *table, processors int) layout {
	l := layout{countersAt: cacheLine, perProcessor: lines(8 * len(t.services))}
	l.classesAt = l.countersAt + processors*l.perProcessor
	l.bucketsAt = l.classesAt + 2*len(t.classes)
	l.keptAfter = t.buckets
	l.size = l.bucketsAt + lines((2*t.buckets+7)/8)
	return l
}

// lines rounds a length up to whole cache lines.
func lines(n int) int { return (n + cacheLine - 1) / cacheLine * cacheLine }

// What an XDP program returns.
const (
	xdpDrop = 1
	xdpPass = 2
)

// Registers. A call into the kernel preserves only flags, frame, end and known.
const (
	r0, r1, r2 = asm.R0, asm.R1, asm.R2
	a, b, c    = asm.R3, asm.R4, asm.R5 // of the hash
	flags      = asm.R6                 // of TCP, with anyPacket
	frame, end = asm.R7, asm.R8         // the first byte, and the one behind the last
	known      = asm.R9                 // the service of the frame
	stack      = asm.RFP
)

const (
	ethernet = 14 // length of the header
	ports    = 4  // length of both ports
)

// files are the maps of the program, as files of this process.
type files struct{ memory, services4, services6 int }

// instructions are the program for one interface. Numbers of the packet stay as they came, so 0x0008 is the
// protocol 0x0800.
func (l layout) instructions(f files) asm.Instructions {
	code := asm.Instructions{
		asm.LoadMem(frame, r1, 0, asm.Word),
		asm.LoadMem(end, r1, 4, asm.Word),
	}
	code = append(code, l.ip4(f)...)
	code = append(code, l.ip6(f)...)
	code = append(code, labelled("final", jhashFinal())...)
	return append(code, l.judge(f)...)
}

// ip4 finds the service of a packet, and hashes it up to the final mix.
func (l layout) ip4(f files) asm.Instructions {
	const protocol, source, to, sport, dport = ethernet + 9, ethernet + 12, ethernet + 16, ethernet + 20, ethernet + 22
	code := longEnough(ethernet + 20 + ports)
	code = append(code,
		asm.LoadMem(r2, frame, 12, asm.Half), asm.JNE.Imm(r2, 0x0008, "not ip4"),
		asm.LoadMem(r2, frame, ethernet, asm.Byte), asm.JNE.Imm(r2, 0x45, "pass"), // it has options
		asm.LoadMem(r2, frame, ethernet+6, asm.Half), asm.And.Imm(r2, 0xff3f), asm.JNE.Imm(r2, 0, "pass"), // a fragment
		asm.LoadMem(r2, frame, ethernet+8, asm.Byte), asm.JEq.Imm(r2, spec.HandshakeTTL, "pass"),
	)
	code = append(code, readFlags(sport)...)
	code = append(code, l.class(f, dport)...)
	code = append(code,
		asm.LoadMem(r1, frame, protocol, asm.Byte), asm.LSh.Imm(r1, 16), asm.Or.Reg(r2, r1), asm.LSh.Imm(r2, 32),
		asm.LoadMem(r1, frame, to, asm.Word), asm.Or.Reg(r2, r1), asm.StoreMem(stack, -8, r2, asm.DWord),
	)
	code = append(code, find(f.services4, -8)...)
	code = append(code, add(a, source, asm.Word, atAddress)...)
	code = append(code, add(b, sport, asm.Half, atSport)...)
	code = append(code, add(c, dport, asm.Half, atDport)...)
	return append(code, asm.Ja.Label("final"))
}

// ip6 is ip4 for IPv6. The key of the hash is longer, so it is mixed once more.
func (l layout) ip6(f files) asm.Instructions {
	const protocol, source, to, sport, dport = ethernet + 6, ethernet + 8, ethernet + 24, ethernet + 40, ethernet + 42
	code := labelled("not ip4", asm.Instructions{asm.JNE.Imm(r2, 0xdd86, "pass")})
	code = append(code, longEnough(ethernet+40+ports)...)
	code = append(code, asm.LoadMem(r2, frame, ethernet, asm.Byte), asm.And.Imm(r2, 0xf0), asm.JNE.Imm(r2, 0x60, "pass"))
	code = append(code, asm.LoadMem(r2, frame, ethernet+7, asm.Byte), asm.JEq.Imm(r2, spec.HandshakeTTL, "pass"))
	code = append(code, readFlags(sport)...)
	code = append(code, l.class(f, dport)...)
	code = append(code,
		asm.LoadMem(r1, frame, protocol, asm.Byte), asm.LSh.Imm(r1, 16), asm.Or.Reg(r2, r1), asm.StoreMem(stack, -8, r2, asm.DWord),
		asm.LoadMem(r1, frame, to, asm.DWord), asm.StoreMem(stack, -24, r1, asm.DWord),
		asm.LoadMem(r1, frame, to+8, asm.DWord), asm.StoreMem(stack, -16, r1, asm.DWord),
	)
	code = append(code, find(f.services6, -24)...)
	for i, word := range []asm.Register{a, b, c} {
		code = append(code, add(word, int16(source+4*i), asm.Word, int16(atAddress+4*i))...)
	}
	code = append(code, jhashMix()...)
	code = append(code, add(a, source+12, asm.Word, atAddress+12)...)
	code = append(code, add(b, sport, asm.Half, atSport)...)
	return append(code, add(c, dport, asm.Half, atDport)...)
}

// longEnough lets short frames pass. Later code may read the given number of bytes.
func longEnough(bytes int32) asm.Instructions {
	return asm.Instructions{asm.Mov.Reg(r2, frame), asm.Add.Imm(r2, bytes), asm.JGT.Reg(r2, end, "pass")}
}

// readFlags reads the byte in which TCP has its flags, if the frame is that long. Other protocols go by anyPacket
// alone.
func readFlags(transport int16) asm.Instructions {
	const at = 13
	short := asm.Instruction{OpCode: asm.JGT.Op(asm.RegSource), Dst: r2, Src: end, Offset: 2}
	return asm.Instructions{
		asm.Mov.Imm(flags, anyPacket), asm.Mov.Reg(r2, frame), asm.Add.Imm(r2, int32(transport+at+1)),
		short, asm.LoadMem(r2, frame, transport+at, asm.Byte), asm.Or.Reg(flags, r2),
	}
}

// class leaves the class of the destination port in r2. Ports without one pass.
func (l layout) class(f files, dport int16) asm.Instructions {
	return asm.Instructions{
		asm.LoadMapValue(r1, f.memory, uint32(l.classesAt)),
		asm.LoadMem(r2, frame, dport, asm.Half), asm.LSh.Imm(r2, 1), asm.Add.Reg(r1, r2),
		asm.LoadMem(r2, r1, 0, asm.Half), asm.JEq.Imm(r2, 0, "pass"),
	}
}

// find looks up the service of a key on the stack. It lets frames to other MACs pass: they reach one
// node only, and `earshot check` counts them. Then it begins the hash.
func find(services int, key int32) asm.Instructions {
	return asm.Instructions{
		asm.LoadMapPtr(r1, services), asm.Mov.Reg(r2, stack), asm.Add.Imm(r2, key),
		asm.FnMapLookupElem.Call(), asm.JEq.Imm(r0, 0, "pass"), asm.Mov.Reg(known, r0),
		asm.LoadMem(r1, frame, 0, asm.Half), asm.LoadMem(r2, known, atMAC, asm.Half), asm.JNE.Reg(r1, r2, "pass"),
		asm.LoadMem(r1, frame, 2, asm.Word), asm.LoadMem(r2, known, atMAC+2, asm.Word), asm.JNE.Reg(r1, r2, "pass"),
		asm.LoadMem(a, known, atStart, asm.Word), asm.Mov.Reg(b, a), asm.Mov.Reg(c, a),
	}
}

// judge finds the bucket of the hash in c, and lets the frame pass if the bucket is not foreign.
func (l layout) judge(f files) asm.Instructions {
	return asm.Instructions{
		// As the kernel scales a hash to a number of buckets.
		asm.LoadMem(r1, known, atBuckets, asm.Word), asm.Mul.Reg(c, r1), asm.RSh.Imm(c, 32),
		asm.LoadMem(r1, known, atFirst, asm.Word), asm.Add.Reg(c, r1),
		asm.LoadMem(r1, known, atKept, asm.Word), asm.And.Reg(r1, flags), asm.JEq.Imm(r1, 0, "look"), asm.Add.Imm(c, int32(l.keptAfter)),
		asm.JGE.Imm(c, int32(8*(l.size-l.bucketsAt)), "pass").WithSymbol("look"), // never; but the kernel wants to know

		asm.LoadMapValue(r1, f.memory, uint32(l.bucketsAt)), asm.Mov.Reg(r2, c), asm.RSh.Imm(r2, 3), asm.Add.Reg(r1, r2),
		asm.LoadMem(r1, r1, 0, asm.Byte), asm.And.Imm(c, 7), asm.RSh.Reg(r1, c), asm.And.Imm(r1, 1), asm.JNE.Imm(r1, 0, "pass"),

		asm.FnKtimeGetCoarseNs.Call(),
		asm.LoadMapValue(r1, f.memory, 0), asm.LoadMem(r1, r1, 0, asm.DWord), asm.JGE.Reg(r0, r1, "pass"),

		asm.FnGetSmpProcessorId.Call(), asm.Mul.Imm(r0, int32(l.perProcessor)),
		asm.LoadMem(r1, known, atCounter, asm.Word), asm.Add.Reg(r0, r1), asm.And.Imm(r0, -8),
		asm.JGE.Imm(r0, int32(l.classesAt-l.countersAt), "drop"),
		asm.LoadMapValue(r1, f.memory, uint32(l.countersAt)), asm.Add.Reg(r1, r0),
		asm.LoadMem(r2, r1, 0, asm.DWord), asm.Add.Imm(r2, 1), asm.StoreMem(r1, 0, r2, asm.DWord),

		asm.Mov.Imm(r0, xdpDrop).WithSymbol("drop"), asm.Return(),
		asm.Mov.Imm(r0, xdpPass).WithSymbol("pass"), asm.Return(),
	}
}

// labelled gives the first instruction a name for jumps.
func labelled(name string, code asm.Instructions) asm.Instructions {
	code[0] = code[0].WithSymbol(name)
	return code
}
