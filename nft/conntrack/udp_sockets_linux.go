package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// boundPorts are the local addresses of UDP sockets.
type boundPorts map[netip.AddrPort]bool

// has reports whether a socket may get datagrams to an address. One on [::] may get those of IPv4, too.
func (b boundPorts) has(to netip.AddrPort) bool {
	return b[to] || b[netip.AddrPortFrom(netip.IPv6Unspecified(), to.Port())] ||
		to.Addr().Is4() && b[netip.AddrPortFrom(netip.IPv4Unspecified(), to.Port())]
}

// boundPorts lists the UDP sockets, including those of the kernel's tunnels. It reads /proc, because
// sock_diag for UDP is a module that many kernels lack.
func (t *Table) boundPorts() (boundPorts, error) {
	bound := boundPorts{}
	err := t.ns.Do(func() error {
		for _, file := range []string{"udp", "udp6"} {
			text, err := os.ReadFile("/proc/thread-self/net/" + file)
			if file == "udp6" && errors.Is(err, fs.ErrNotExist) { // IPv6 is disabled
				continue
			}
			if err != nil {
				return err
			}
			if err := bound.read(string(text)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list UDP sockets: %w", err)
	}
	return bound, nil
}

// read adds the sockets of /proc/net/udp or udp6: a heading, then lines such as "7: 0100007F:0035 …".
func (b boundPorts) read(text string) error {
	_, text, _ = strings.Cut(text, "\n")
	for line := range strings.Lines(text) {
		_, rest, _ := strings.Cut(line, ": ")
		local, _, _ := strings.Cut(rest, " ")
		addr, ok := parseProcAddress(local)
		if !ok {
			return fmt.Errorf("no address in line %q", line)
		}
		b[addr] = true
	}
	return nil
}

// parseProcAddress reads "0100007F:0035". The address consists of 32-bit words in the host's byte order.
func parseProcAddress(text string) (netip.AddrPort, bool) {
	const wordDigits = 8
	words, portText, _ := strings.Cut(text, ":")
	var raw []byte
	for ; len(words) >= wordDigits; words = words[wordDigits:] {
		word, err := strconv.ParseUint(words[:wordDigits], 16, 32)
		if err != nil {
			return netip.AddrPort{}, false
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	addr, ok := netip.AddrFromSlice(raw)
	port, err := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port)), ok && err == nil
}
