package rules

import (
	"encoding/binary"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// trafficRule names a rule that counts traffic. A table that is made anew gives out the same handles again.
type trafficRule struct {
	comment string
	handle  uint64
}

// reading is the state of a counter.
type reading struct{ packets, bytes uint64 }

// trafficCounts sums the counters of traffic. The lock of packetCounts guards it.
type trafficCounts struct {
	last map[trafficRule]reading // nil before the first look
	sums map[string]spec.Traffic
}

// Traffic returns by service what the rules have counted since the first call. The numbers only grow, also
// when rules are written anew. What a rule counts between a call and its end is missing.
func (t *Tables) Traffic() (map[string]spec.Traffic, error) {
	p := &t.packets
	p.mu.Lock()
	defer p.mu.Unlock()
	now, err := readTraffic(p.rules)
	if err != nil {
		return nil, fmt.Errorf("read traffic counters: %w", err)
	}
	return p.traffic.add(now), nil
}

// add takes in the present state of the counters. The first state is only the base: an earlier process may have written
// the rules, and all that they have counted would look like a burst.
func (c *trafficCounts) add(now map[trafficRule]reading) map[string]spec.Traffic {
	if c.last == nil {
		c.last = now
	}
	sums := map[string]spec.Traffic{}
	for id, r := range now {
		if before := c.last[id]; before.packets <= r.packets && before.bytes <= r.bytes {
			r = reading{r.packets - before.packets, r.bytes - before.bytes}
		}
		service, more := trafficOf(id.comment, r)
		if _, begun := sums[service]; !begun {
			sums[service] = c.sums[service]
		}
		sums[service] = sums[service].Add(more)
	}
	if len(sums) > 0 { // otherwise somebody has removed the rules, and they will be back
		c.sums = sums
	}
	c.last = now
	return c.sums
}

// trafficOf says what the counter of a rule with that comment means. The service is empty for other rules.
func trafficOf(comment string, r reading) (service string, t spec.Traffic) {
	if service, ok := strings.CutPrefix(comment, countedIn); ok {
		return service, spec.Traffic{PacketsIn: r.packets, BytesIn: r.bytes}
	}
	if service, ok := strings.CutPrefix(comment, countedOut); ok {
		return service, spec.Traffic{PacketsOut: r.packets, BytesOut: r.bytes}
	}
	if service, ok := strings.CutPrefix(comment, countedOpened); ok {
		return service, spec.Traffic{Connections: r.packets}
	}
	return "", t
}

// readTraffic reads the counters. A list that was read during a change may lack rules. They would look new
// the next time, with all that they have ever counted.
func readTraffic(lists *conn.Lister) (map[trafficRule]reading, error) {
	for range 3 {
		before := lists.Generation()
		all := map[trafficRule]reading{}
		if err := lists.Rules(inet, TableName, func(r conn.ListedRule) {
			if service, _ := trafficOf(r.Comment, reading{}); service != "" {
				all[trafficRule{r.Comment, r.Handle}] = readingOf(r)
			}
		}); err != nil {
			return nil, err
		}
		if lists.Generation() == before {
			return all, nil
		}
	}
	return nil, errRulesChange
}

func readingOf(r conn.ListedRule) (found reading) {
	r.EachExpression(func(name string, attributes []byte) {
		if name != "counter" {
			return
		}
		packets, bytes := conn.Attribute(attributes, unix.NFTA_COUNTER_PACKETS), conn.Attribute(attributes, unix.NFTA_COUNTER_BYTES)
		if len(packets) == 8 && len(bytes) == 8 {
			found = reading{binary.BigEndian.Uint64(packets), binary.BigEndian.Uint64(bytes)}
		}
	})
	return found
}
