package config

import (
	"slices"
)

// ports are those that the service answers, sorted, as in "tcp/80".
func (v value) ports() []string {
	ports := v.list()
	switch {
	case !v.given():
		return nil
	case len(ports) == 0:
		v.refuse("is empty; leave the key out to serve every port")
	case slices.Equal(ports, []string{"tcp/53"}):
		v.warn("name servers need udp/53, too")
	}
	return ports
}
