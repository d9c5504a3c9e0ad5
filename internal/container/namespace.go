package container

import (
	"context"
	"encoding/hex"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
)

// markFile has another inode in each network namespace. To read /proc/PID/ns/net would need CAP_SYS_PTRACE.
const markFile = "snmp"

// A namespace is the network of a container, as one of its processes shows it.
type namespace struct {
	process sockets.Process
	id      uint64 // the inode of markFile
}

func (n namespace) known() bool { return n.id != 0 }

// current reports that the process is still there, and its number is not another's.
func (n namespace) current() bool { return n.known() && inodeOf(n.process.Net(markFile)) == n.id }

func (n namespace) listeners(network string, at netip.AddrPort) ([]sockets.Listener, error) {
	all, err := n.process.Listeners(network, at)
	if !n.current() {
		return nil, os.ErrProcessDone
	}
	return all, err
}

func (n namespace) has(address netip.Addr) bool {
	if !n.current() {
		return false
	}
	if address.Is6() {
		return strings.Contains(readFile(n.process.Net("if_inet6")), hex.EncodeToString(address.AsSlice()))
	}
	routes := strings.Join(strings.Fields(readFile(n.process.Net("fib_trie"))), " ")
	return strings.Contains(routes, " "+address.String()+" /32 host LOCAL")
}

// receiver finds the namespace that gets what is sent to an address. Several may have that address, on networks of
// their own. The right one counts a packet with a wrong checksum, which is sent for that purpose.
func (w serverPath) receiver(ctx context.Context, c census, network string) namespace {
	candidates := slices.DeleteFunc(slices.Clone(c.namespaces), func(n namespace) bool { return !n.has(w.at.Addr()) })
	counted, err := w.whoCounts(ctx, candidates, network, damaged, "InCsumErrors")
	if unsent(err) == barred {
		counted = candidates
	}
	if len(counted) != 1 {
		return namespace{}
	}
	return counted[0]
}

// offerDatagram sends an empty datagram, and reports whether the namespace refuses it. It goes by the kernel's counter,
// because ICMP errors have a rate limit.
func (w serverPath) offerDatagram(ctx context.Context, n namespace) reply {
	counted, err := w.whoCounts(ctx, []namespace{n}, "udp", intact, "NoPorts")
	switch {
	case err != nil:
		return unsent(err)
	case len(counted) == 1:
		return refused
	}
	return silent
}

// A packet has countLimit to reach a container on this machine.
const (
	countLimit = 100 * time.Millisecond
	countPause = 10 * time.Millisecond
)

// whoCounts sends one packet, and returns the namespaces in which a counter grows then.
func (w serverPath) whoCounts(ctx context.Context, among []namespace, network string, sum checksum, counter string) ([]namespace, error) {
	if len(among) == 0 {
		return nil, nil
	}
	before := map[namespace]string{}
	for _, n := range among {
		before[n] = n.counter(network, w.at.Addr(), counter)
	}
	sent, err := w.send(ctx, network, sum)
	if err != nil {
		return nil, err
	}
	defer sent.close()
	same := func(n namespace) bool { return n.counter(network, w.at.Addr(), counter) == before[n] || !n.current() }
	end := time.After(stepTimeout(ctx, countLimit))
	for {
		grown := slices.DeleteFunc(slices.Clone(among), same)
		if len(grown) > 0 {
			return grown, nil
		}
		select {
		case <-end:
			return nil, nil
		case <-time.After(countPause):
		}
	}
}

// counter reads one of a protocol's statistics. The statistics of TCP count both families.
func (n namespace) counter(network string, family netip.Addr, name string) string {
	if network == "udp" && family.Is6() {
		_, rest, _ := strings.Cut(readFile(n.process.Net("snmp6")), "Udp6"+name)
		value, _, _ := strings.Cut(rest, "\n")
		return value
	}
	column := -1 // a line of names comes before the line of values
	for line := range strings.Lines(readFile(n.process.Net("snmp"))) {
		fields := strings.Fields(line)
		if column >= 0 && column < len(fields) {
			return fields[column]
		}
		if strings.HasPrefix(strings.ToLower(line), network+":") {
			column = slices.Index(fields, name)
		}
	}
	return ""
}

// longestFile bounds what is read of a file: a router has a million routes.
const longestFile = 256 << 10

// readFile returns nothing for a process that has ended.
func readFile(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, longestFile))
	return string(text)
}

// inodeOf is 0 for a file that is missing.
func inodeOf(path string) uint64 {
	var stat unix.Stat_t
	_ = unix.Stat(path, &stat)
	return stat.Ino
}
