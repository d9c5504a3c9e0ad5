package config

import (
	"net/netip"
	"slices"

	"earshot/coordinator/readiness"
	"earshot/hashmode"
)

// An entry without an address adds a node's own keys to a service of the cluster.

var ownKeys = []string{"interface", "check", "fallback_check", "prefer"}

// hasOnlyOwnKeys reports whether a service's entry is of that kind.
func (l *loader) hasOnlyOwnKeys(name string) bool {
	own := false
	for _, k := range l.serviceKeys {
		if l.viper.Get(serviceKey(name, k.name)) == nil {
			continue
		}
		if !slices.Contains(ownKeys, k.name) {
			return false
		}
		own = true
	}
	return own && !l.forCluster
}

// readOwnKeys reads such an entry.
func (l *loader) readOwnKeys(c *Config, name string) {
	of := func(key string) value {
		k, _, _ := findKey(l.serviceKeys, key)
		return valueOf(l, k, serviceKey(name, ""))
	}
	own := readiness.OwnKeys{Checks: of("check").checks(), FallbackChecks: of("fallback_check").checks()}
	if v := of("interface"); v.given() {
		own.Interface = v.interfaceName(netip.Addr{})
	}
	if buckets := of("prefer").prefer(hashmode.MaxBuckets); buckets != "" {
		c.Prefer[name] = buckets
	}
	if c.Own == nil {
		c.Own = map[string]readiness.OwnKeys{}
	}
	if !c.Witness { // a witness has no servers, but may have the nodes' file
		c.Own[name] = own
	}
}
