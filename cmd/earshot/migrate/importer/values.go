package importer

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The functions that begin with "is" say which values line.get takes.

func isText(text string) bool { return strings.TrimSpace(text) != "" }

func isOneOf(values ...string) func(string) bool {
	return func(text string) bool {
		return slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, text) })
	}
}

func isBetween(text string, least, most int) bool {
	n, err := strconv.Atoi(text)
	return err == nil && n >= least && n <= most
}

func isNumber(text string) bool { return isBetween(text, 0, 1<<31-1) }

// isCount reports a number of results in a row.
func isCount(text string) bool { return isBetween(text, 1, 1000) }

func isPort(text string) bool { return isBetween(text, 1, 65535) }

func isAddress(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

func isSeconds(text string) bool { return duration(text, "s") != 0 }

func isTrue(text string) bool { return isOneOf("true", "yes", "on", "y", "1")(text) }

// number returns a number, or fallback for any other text.
func number(text string, fallback int) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	return fallback
}

// duration reads a time whose unit may be left out. It is 0 for a time that no check can have.
func duration(text, unit string) time.Duration {
	if strings.Trim(text, "0123456789.") == "" {
		text += unit
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 50*time.Millisecond || d > time.Hour {
		return 0
	}
	return d
}

// maskLength reads the netmask of an address: 24 or 255.255.255.0.
func maskLength(mask string, ip netip.Addr) (length int, ok bool) {
	if dotted, err := netip.ParseAddr(mask); err == nil && dotted.Is4() && ip.Is4() {
		ones, bits := net.IPMask(dotted.AsSlice()).Size()
		return ones, bits != 0
	}
	return number(mask, 0), isBetween(mask, 0, ip.BitLen())
}

// addressRange returns the addresses from first to last, or nil if those are more than most.
func addressRange(first, last netip.Addr, most int) []netip.Addr {
	var all []netip.Addr
	for ip := first; ip.IsValid() && ip.BitLen() == last.BitLen() && len(all) < most; ip = ip.Next() {
		all = append(all, ip)
		if ip == last {
			return all
		}
	}
	return nil
}

// cutPort splits "HOST:PORT" at the last colon. The host loses its brackets.
func cutPort(address string) (host, port string) {
	i := strings.LastIndexByte(address, ':')
	if i < 0 || strings.HasSuffix(address, "]") {
		return strings.Trim(address, "[]"), ""
	}
	return strings.Trim(address[:i], "[]"), address[i+1:]
}
