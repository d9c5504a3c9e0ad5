package config

import (
	"regexp"
	"strings"
)

var httpName = regexp.MustCompile(`^[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)

// httpNames reads the host names by which the status page may be asked for.
func (v value) httpNames() []string {
	var names []string
	for _, item := range v.items() {
		name := strings.TrimSuffix(strings.ToLower(item), ".")
		if !httpName.MatchString(name) {
			v.advise("write the name alone, as in n1.mgmt.example.org", "%q is not a host name", item)
			return nil
		}
		names = append(names, name)
	}
	return names
}
