package config

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"

	"earshot/cmd/earshot/hint"
)

const (
	maxNodeName    = 63
	maxServiceName = 24
	maxInterface   = 15 // IFNAMSIZ without the final zero
)

// nodeName is the name given, or the host's name.
func (v value) nodeName() string {
	if v.given() {
		if err := checkNodeName(v.text()); err != nil {
			v.loader.reject(v.key, err)
		}
		return v.text()
	}
	name, err := nameOfHost()
	if err != nil && !v.loader.elsewhere {
		v.refuse("missing, and the host name is not a valid node name: %v", err)
	}
	return name
}

func nameOfHost() (string, error) {
	name, err := os.Hostname()
	if err != nil {
		return name, err
	}
	name = strings.ToLower(name)
	return name, checkNodeName(name)
}

func checkNodeName(name string) error {
	return checkName(name, `^[a-z0-9][a-z0-9_.-]*$`, "a-z or 0-9", maxNodeName)
}

// checkServiceName returns what is wrong with the name of a service. Names of nft sets
// begin with it, and those begin with a letter.
func checkServiceName(name string) error {
	if bare := strings.TrimLeft(name, "0123456789"); bare != name && bare != "" {
		return hint.Add(errors.New("a service's name begins with a letter"), "write "+bare+name[:len(name)-len(bare)])
	}
	return checkName(name, `^[a-z][a-z0-9_.-]*$`, "a-z", maxServiceName)
}

func checkName(name, pattern, first string, most int) error {
	if len(name) > most {
		return fmt.Errorf("name %q is longer than %d characters", name, most)
	}
	if bare := strings.Join(strings.Fields(name), "-"); bare != name && bare != "" {
		return hint.Add(errors.New("a name has no spaces"), "write "+bare)
	}
	if !regexp.MustCompile(pattern).MatchString(name) {
		return fmt.Errorf("name %q must begin with %s and continue with a-z, 0-9, _, . or -", name, first)
	}
	return nil
}

// interfaceName is the one that is given, or else the one whose network has the virtual IP. It is empty if
// there is none yet: the network may come later, and the other services must not wait for it.
func (v value) interfaceName(vip netip.Addr) string {
	if v.text() == "" {
		name := v.loader.networks().interfaceOf(vip)
		if name == "" && vip.IsValid() && !v.loader.elsewhere {
			v.warn("is missing, and no single interface has a network with %s; name the one that clients reach, as in eth1", vip)
		}
		return name
	}
	if err := checkInterface(v.text()); err != nil {
		v.refuse("%v", err)
	}
	return v.text()
}

// checkInterface returns what is wrong with the name of a network interface.
func checkInterface(name string) error {
	switch {
	case len(name) > maxInterface:
		return errors.New("interface names have at most 15 characters")
	case name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/: \t\n"):
		return fmt.Errorf("%q is not the name of an interface", name)
	}
	return nil
}
