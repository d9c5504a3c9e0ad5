package sockets

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// readProc lists the sockets in some states without sock_diag.
func readProc(network string, states States) (all []Listener, err error) {
	for _, file := range []string{network, network + "6"} {
		err := eachProcLine("/proc/thread-self/net/"+file, func(l Listener, state States, _ []string) bool {
			if state&states != 0 {
				all = append(all, l)
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// eachProcLine calls take with each socket of a file, until that returns false.
func eachProcLine(path string, take func(l Listener, state States, fields []string) bool) error {
	f, err := os.Open(path)
	if strings.HasSuffix(path, "6") && errors.Is(err, fs.ErrNotExist) { // IPv6 is disabled
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(make([]byte, 256), bufio.MaxScanTokenSize) // the kernel searches on until it has filled the buffer
	lines.Scan()                                            // the heading
	for lines.Scan() {
		l, state, ok := parseProcLine(lines.Text())
		if !ok {
			return fmt.Errorf("no socket in line %q", lines.Text())
		}
		if !take(l, state, strings.Fields(lines.Text())) {
			break
		}
	}
	return lines.Err()
}

// parseProcLine reads "7: 0100007F:0035 00000000:0000 07 00000000:00000300 00:00000000 00000000 0 0 18311 …":
// both ends, the state, both queues, as eighth field the user, and as tenth the inode.
func parseProcLine(line string) (_ Listener, _ States, ok bool) {
	fields := strings.Fields(line)
	if len(fields) < 10 {
		return Listener{}, 0, false
	}
	address, ok := parseProcAddress(fields[1])
	_, waiting, _ := strings.Cut(fields[4], ":")
	state, err := strconv.ParseUint(fields[3], 16, 8)
	queued, err2 := strconv.ParseUint(waiting, 16, 32)
	inode, err3 := strconv.ParseUint(fields[9], 10, 64)
	l := Listener{Address: address, DualStack: address.Addr() == netip.IPv6Unspecified(), Inode: uint32(inode), Queued: uint32(queued)}
	user, _ := strconv.ParseUint(fields[7], 10, 32)
	l.user = uint32(user)
	return l, 1 << state, ok && errors.Join(err, err2, err3) == nil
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
		raw = native.AppendUint32(raw, uint32(word))
	}
	addr, ok := netip.AddrFromSlice(raw)
	port, err := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port)), ok && err == nil
}
