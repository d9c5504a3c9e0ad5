package typed

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"earshot/cmd/earshot/hint"
	"earshot/hashmode"
	"earshot/nft/spec"
)

// names are the ports that have a name here, with their protocols. /etc/services differs from machine
// to machine.
func names() map[string]string {
	return map[string]string{
		"http": "80 tcp", "www": "80 tcp", "https": "443 tcp", "domain": "53 tcp udp", "dns": "53 tcp udp", "ssh": "22 tcp", "ftp": "21 tcp",
		"smtp": "25 tcp", "smtps": "465 tcp", "submission": "587 tcp", "pop3": "110 tcp", "pop3s": "995 tcp",
		"imap": "143 tcp", "imaps": "993 tcp", "ldap": "389 tcp", "ldaps": "636 tcp", "mysql": "3306 tcp",
		"postgresql": "5432 tcp", "redis": "6379 tcp", "mqtt": "1883 tcp", "ntp": "123 udp", "syslog": "514 udp",
		"radius": "1812 udp", "sip": "5060 tcp udp",
	}
}

// Ports reads a list of ports: "80", "tcp/80", "443/tcp", "https" or "8000-8999". They are returned
// sorted, as in "tcp/80" and "tcp/8000-8999".
func Ports(list []string) ([]string, error) {
	var all []string
	given := hashmode.PortSet{}
	for _, item := range list {
		ports, err := portsOf(item)
		if err != nil {
			return nil, err
		}
		for _, p := range ports {
			if given.Meets(p) {
				return nil, fmt.Errorf("%s is given twice", p)
			}
			given.Add(p)
			all = append(all, p)
		}
	}
	slices.Sort(all)
	return all, nil
}

// PortNumber returns the number of a port that may have a name, and other text as it is.
func PortNumber(port string) string {
	number, _, _ := strings.Cut(names()[strings.ToLower(port)], " ")
	return cmp.Or(number, port)
}

// Port reads one port.
func Port(text string) (string, error) {
	ports, err := portsOf(Trim(text))
	switch {
	case err != nil:
		return "", err
	case len(ports) != 1 || strings.Contains(ports[0], "-"):
		return "", fmt.Errorf("%q means %s: name one", text, strings.Join(ports, " and "))
	}
	return ports[0], nil
}

// portsOf reads one item of a list.
func portsOf(item string) ([]string, error) {
	which := strings.ToLower(item)
	if hashmode.Portless(which) {
		return []string{which}, nil
	}
	var protocols []string
	if i := strings.IndexAny(which, "/:"); i >= 0 && !isDigits(which[:i]) {
		protocols, which = []string{which[:i]}, which[i+1:]
	} else if i >= 0 && !isDigits(which[i+1:]) {
		protocols, which = []string{which[i+1:]}, which[:i]
	}
	if known := strings.Fields(names()[which]); len(known) > 0 {
		which = known[0]
		if protocols == nil {
			protocols = known[1:]
		}
	}
	if protocols == nil {
		protocols = []string{"tcp"}
	}
	first, last, isRange := strings.Cut(strings.Replace(which, ":", "-", 1), "-")
	if !isRange {
		last = first
	}
	from, err := portNumber(item, first)
	if err != nil {
		return nil, err
	}
	to, err := portNumber(item, last)
	if err != nil {
		return nil, err
	}
	if from > to {
		return nil, fmt.Errorf("%q ends before it begins", item)
	}
	var all []string
	for _, protocol := range protocols {
		ports := hashmode.Ports{Protocol: protocol, First: from, Last: to}.String()
		if _, err := spec.ParsePort(ports); err != nil {
			return nil, fmt.Errorf("%q: %s has no ports (write it as in tcp/80, udp/53 or sctp/3868)", item, protocol)
		}
		all = append(all, ports)
	}
	return all, nil
}

// portNumber reads the number of a port that is a part of item.
func portNumber(item, text string) (uint16, error) {
	if err := checkOctal(text); err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(text)
	switch {
	case err == nil && n >= 1 && n <= math.MaxUint16:
		return uint16(n), nil
	case isDigits(text):
		return 0, fmt.Errorf("%s is not a port (1 to 65535)", text)
	}
	return 0, hint.Add(fmt.Errorf("%q is not a known port name", item), "write it as in tcp/80, udp/53 or sctp/3868")
}
