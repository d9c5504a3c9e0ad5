// Package iptables notices changes of the tables of iptables-legacy.
package iptables

import (
	"encoding/binary"
	"hash/crc32"
	"runtime"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Of linux/netfilter_ipv4/ip_tables.h. IPv6 has the same.
const (
	getInfo, getEntries = 64, 65
	nameSize            = 32
	infoSize, sizeAt    = 84, 80 // struct ipt_getinfo
)

// mostCompared is the size of the largest table whose rules are compared, in bytes. Of a larger table, only the number
// and the size of the rules are compared.
const mostCompared = 256 << 10

// A family is IPv4 or IPv6.
type family struct {
	names         string // the file that lists the tables in use
	domain, level int
	// In an entry: where its length is, and where its counters end, which follow that.
	lengthAt, countersEnd int
	socket                int
}

// Tables are the legacy tables in the network namespace of this process.
type Tables struct {
	families []family
	sum      uint32
}

// Open notes the present rules.
func Open() *Tables {
	t := &Tables{}
	for _, f := range []family{
		{names: "ip_tables_names", domain: unix.AF_INET, level: unix.SOL_IP, lengthAt: 90, countersEnd: 112},
		{names: "ip6_tables_names", domain: unix.AF_INET6, level: unix.SOL_IPV6, lengthAt: 142, countersEnd: 168},
	} {
		var err error
		f.socket, err = unix.Socket(f.domain, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err == nil {
			t.families = append(t.families, f)
		}
	}
	t.Changed()
	return t
}

// Close closes the sockets.
func (t *Tables) Close() {
	for _, f := range t.families {
		unix.Close(f.socket)
	}
}

// Changed reports whether the rules have changed since the last call.
func (t *Tables) Changed() bool {
	before := t.sum
	t.sum = 0
	for _, f := range t.families {
		for _, name := range f.inUse() { // to ask for another table would load it
			t.sum = crc32.Update(t.sum, crc32.IEEETable, f.table(name))
		}
	}
	return t.sum != before
}

func (f family) inUse() []string {
	fd, err := unix.Open("/proc/self/net/"+f.names, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	var names [128]byte
	n, _ := unix.Read(fd, names[:])
	return strings.Fields(string(names[:max(n, 0)]))
}

// table returns the bytes of a table, without its counters.
func (f family) table(name string) []byte {
	info := make([]byte, infoSize)
	copy(info, name)
	known := f.get(getInfo, info)
	size := binary.NativeEndian.Uint32(info[sizeAt:])
	if !known || size > mostCompared {
		return info
	}
	head := uint32(nameSize + 8) // struct ipt_get_entries
	if runtime.GOARCH == "386" {
		head = nameSize + 4
	}
	all := make([]byte, head+size)
	copy(all, name)
	binary.NativeEndian.PutUint32(all[nameSize:], size)
	f.get(getEntries, all) // it fails if the table has changed meanwhile, and then the bytes differ, too
	for rest := all[head:]; len(rest) >= f.countersEnd; {
		length := int(binary.NativeEndian.Uint16(rest[f.lengthAt:]))
		clear(rest[f.lengthAt+2 : f.countersEnd])
		rest = rest[min(max(length, f.countersEnd), len(rest)):]
	}
	return all
}

func (f family) get(option int, buffer []byte) (ok bool) {
	size := uint32(len(buffer))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(f.socket), uintptr(f.level), uintptr(option),
		uintptr(unsafe.Pointer(&buffer[0])), uintptr(unsafe.Pointer(&size)), 0)
	return errno == 0
}
