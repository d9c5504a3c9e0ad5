package typed

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"

	"earshot/cmd/earshot/hint"
)

const addressForm = "is not an address, as in 192.168.56.20/24"

// Prefix reads an address with the length of its network, or with a netmask. Without either, the
// network is the address alone.
func Prefix(text string) (netip.Prefix, error) {
	plain := Trim(text)
	address, length, hasLength := strings.Cut(plain, "/")
	if !hasLength { // "192.168.56.20 255.255.255.0"
		address, length, hasLength = strings.Cut(plain, " ")
	}
	address, length = strings.Trim(Trim(address), "[]"), Trim(length)
	ip, err := addressOf(address)
	if err != nil {
		if write := hint.Of(err); write != "" && hasLength {
			err = hint.Add(err, write+"/"+length)
		}
		return netip.Prefix{}, err
	}
	if !hasLength {
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	if mask, err := netip.ParseAddr(length); err == nil && mask.Is4() && ip.Is4() {
		ones, bits := net.IPMask(mask.AsSlice()).Size()
		if bits == 0 {
			return netip.Prefix{}, fmt.Errorf("%s is not a netmask", mask)
		}
		return netip.PrefixFrom(ip, ones), nil
	}
	n, err := Number(length)
	p := netip.PrefixFrom(ip, n)
	if err != nil || !p.IsValid() {
		return netip.Prefix{}, fmt.Errorf("%q %s: a network has a length of 0 to %d", text, addressForm, ip.BitLen())
	}
	return p, nil
}

// fourNumbers is an IPv4 address, perhaps with leading zeros.
var fourNumbers = regexp.MustCompile(`^\d+\.\d+\.\d+\.\d+$`)

// addressOf reads an address without anything behind it.
func addressOf(text string) (netip.Addr, error) {
	plain := text
	if fourNumbers.MatchString(text) {
		parts := strings.Split(text, ".")
		var octal error
		for i, part := range parts {
			octal = cmp.Or(octal, checkOctal(part))
			parts[i] = cmp.Or(strings.TrimLeft(part, "0"), "0")
		}
		plain = strings.Join(parts, ".")
		if octal != nil {
			return netip.Addr{}, hint.Add(octal, "write "+plain)
		}
	}
	ip, err := netip.ParseAddr(plain)
	switch {
	case err == nil:
		return ip, nil
	case strings.Contains(text, ".") && strings.ContainsFunc(text, func(r rune) bool { return r > 'f' && r <= 'z' }):
		return netip.Addr{}, fmt.Errorf("%q is a name; an address is needed, which does not change with DNS", text)
	}
	return netip.Addr{}, fmt.Errorf("%q %s", text, addressForm)
}
