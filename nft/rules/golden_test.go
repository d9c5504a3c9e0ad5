package rules

import (
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

var update = flag.Bool("update", false, "write the golden files")

// textOf writes the tables for a ruleset as nft would read them.
func textOf(t *testing.T, rs spec.Ruleset, q spec.QueueKind, egress bool) string {
	t.Helper()
	tables, err := render(rs, environment{lease: 300 * time.Millisecond, queue: q, egress: egress, log: true, sample: true, renewals: renewalLengths(300 * time.Millisecond), timeouts: timeouts{}, links: exampleLinks()})
	require.NoError(t, err)
	rs.QueuePackets = rs.QueuePackets && q != spec.QueueNone
	contents := contentsOf(rs, nil)
	var out strings.Builder
	for _, t := range tables {
		fmt.Fprintf(&out, "table %s %s {\n", familyName(t.family), TableName)
		for _, s := range t.sets {
			fmt.Fprintf(&out, "\tset %s {%s\n\t\t%s\n", s.name, comment(s.comment), setType(s))
			if s.timeout {
				out.WriteString("\t\tflags timeout\n")
			}
			if s.counter {
				out.WriteString("\t\tcounter\n")
			}
			if s.size > 0 {
				fmt.Fprintf(&out, "\t\tsize %d\n", s.size)
			}
			if elements := elementsOf(t.family, s, contents); elements != nil {
				fmt.Fprintf(&out, "\t\telements = { %s }\n", strings.Join(elements, ", "))
			}
			out.WriteString("\t}\n")
		}
		for _, c := range t.chains {
			fmt.Fprintf(&out, "\tchain %s {\n", c.name)
			if c.hook != nil {
				kind := map[bool]string{false: "filter", true: "nat"}[c.nat]
				fmt.Fprintf(&out, "\t\ttype %s hook %s device %q priority %d; policy accept;\n", kind, c.hook.name, c.hook.device, c.hook.priority)
			}
			for _, r := range c.rules {
				fmt.Fprintf(&out, "\t\t%s\n", r.text())
			}
			out.WriteString("\t}\n")
		}
		out.WriteString("}\n")
	}
	return out.String()
}

// elementsOf writes the elements of sets and maps that a reader wants to see.
func elementsOf(f nftables.TableFamily, s set, c contents) []string {
	var all []string
	for i, e := range s.fixed {
		if s.ranges {
			if e.endsRange {
				continue
			}
			last := uint16(65535)
			if i+1 < len(s.fixed) {
				last = binary.BigEndian.Uint16([]byte(s.fixed[i+1].key)) - 1
			}
			all = append(all, fmt.Sprintf("%d-%d", binary.BigEndian.Uint16([]byte(e.key)), last))
		} else if s.chains {
			addr, _ := netip.AddrFromSlice([]byte(e.key))
			all = append(all, fmt.Sprintf("%s : goto %s", addr, e.chain))
		} else if s.key.Name == nftables.TypeInetService.Name {
			all = append(all, fmt.Sprint(binary.BigEndian.Uint16([]byte(e.key))))
		} else if len(e.key) == 8 {
			all = append(all, fmt.Sprintf("%s . %d", spec.Protocol(e.key[0]), binary.BigEndian.Uint16([]byte(e.key[4:]))))
		}
	}
	for _, st := range []state{0, stateOwn, stateInherit, stateTake, stateDrain, stateClosing, stateSpare, stateFenced} {
		if b := c.buckets[setID{family: f, name: s.name, state: st, bitmap: s.key.Bytes == 2}]; !b.Empty() && st == 0 {
			all = append(all, b.String())
		} else if !b.Empty() {
			all = append(all, fmt.Sprintf("%s : %s", b, st))
		}
	}
	var owners []string
	for id, b := range c.filled() {
		if s.macs && id.name == s.name {
			owners = append(owners, fmt.Sprintf("%s : %s", b, id.mac))
		}
	}
	slices.Sort(owners)
	return append(all, owners...)
}

func comment(s string) string {
	if s == "" {
		return ""
	}
	return " # " + s
}

func setType(s set) string {
	text := "type " + s.key.Name
	if s.typeof != nil {
		text = "typeof " + s.typeof.text
	}
	if s.chains {
		text += " : verdict"
	} else if s.isMap() {
		text += " : " + s.values().text
	}
	return text
}

func exampleLinks() map[string]spec.RelayLink {
	return map[string]spec.RelayLink{"eth1": {Own6: netip.MustParseAddr("fe80::11")}}
}

// examples are the rulesets of the golden files.
func examples() map[string]spec.Ruleset {
	tls := nfttest.Web(false, hashmode.Range(0, 3), hashmode.Set{}, hashmode.Set{})
	tls.Name, tls.Ports, tls.Hash.Mode = "tls", []spec.Port{{Protocol: spec.TCP, Number: 443}}, hashmode.SourceIPSourcePortDestPort
	byNet, byNet6 := nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)), nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{})
	byNet.Hash.Mode, byNet.Hash.Prefix = hashmode.SourceNet, 24
	byNet6.Hash.Mode, byNet6.Hash.Prefix = hashmode.SourceNet, 56
	ranges, ranges6 := nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{}), nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{})
	ranges.Ports = []spec.Port{{Protocol: spec.TCP, Number: 80}, {Protocol: spec.UDP, Number: 8000, Last: 8999}}
	ranges6.Ports = []spec.Port{{Protocol: spec.TCP, Number: 1, Last: 65535}}
	ports := nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{})
	ports.Ports = []spec.Port{{Protocol: spec.TCP, Number: 80}, {Protocol: spec.TCP, Number: 443}}
	local, local6 := ranges, ranges6
	local.MayRedirect, local.RedirectTo, local.ClosesOthers = true, netip.MustParseAddr("192.168.56.12"), true
	local6.MayRedirect, local6.RedirectTo = true, netip.MustParseAddr("fd00:38::12")
	pair, pair6 := nfttest.Unicast(false), nfttest.Unicast(true)
	pair.Relay.Peers, pair.Relay.Sole = pair.Relay.Peers[:1], nil
	pair6.Relay = pair.Relay
	kept, kept6 := nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Range(10, 11)), nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{})
	kept.Successor, kept.RepeatUDP, kept.UDPTimeout, kept6.Successor = hashmode.Range(10, 13), true, 2*time.Second, hashmode.Range(0, 1)
	active, standby := nfttest.Unicast(false), nfttest.Unicast(true)
	for _, s := range []*spec.Service{&active, &standby} {
		s.Single, s.Hash.Buckets, s.Own, s.Relay.Sole = true, 1, hashmode.Range(0, 0), nil
	}
	standby.Own, standby.Absent, standby.Relay.Entry = hashmode.Set{}, true, false
	grace, grace6 := kept, nfttest.Unicast(true)
	grace.Grace, grace.Spared, grace.Fenced, grace6.Grace = true, hashmode.Range(6, 7), hashmode.Range(11, 11), true
	return map[string]spec.Ruleset{
		"grace":    {Index: 23, QueuePackets: true, KeepSYNs: 2000, Services: []spec.Service{grace, tls, grace6}},
		"single":   {Index: 22, Services: []spec.Service{active, standby}},
		"keep":     {Index: 21, QueuePackets: true, KeepSYNs: 2000, Services: []spec.Service{kept, kept6}},
		"pair":     {Index: 20, Services: []spec.Service{pair, pair6}},
		"unicast":  {Index: 18, Services: []spec.Service{nfttest.Unicast(false), nfttest.Unicast(true)}},
		"local":    {Index: 19, Services: []spec.Service{local, local6}},
		"ports":    {Index: 16, Services: []spec.Service{ports}},
		"ranges":   {Index: 15, Services: []spec.Service{ranges, ranges6}},
		"network":  {Index: 11, Services: []spec.Service{byNet, byNet6}},
		"empty":    {Index: 1},
		"one":      {Index: 5, Services: []spec.Service{nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11))}},
		"everyone": {Index: 6, Services: []spec.Service{other()}},
		"both":     {Index: 8, Services: []spec.Service{nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)), stealthy(nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{}))}},
		"stealth":  {Index: 10, Services: []spec.Service{stealthy(other())}},
		"six":      {Index: 9, Services: []spec.Service{nfttest.Web(true, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11))}},
		"hold":     {Index: 11, QueuePackets: true, Services: []spec.Service{holding(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11))), holding(nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{}))}},
		"refuse":   {Index: 12, Services: []spec.Service{refusing(holding(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)))), refusing(other()), nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{})}},
		"count":    {Index: 13, Services: []spec.Service{countingNew(holding(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)))), countingNew(other()), nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{})}},
		"egress":   {Index: 14, Services: []spec.Service{nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)), nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{})}},
		"several":  {Index: 7, Services: []spec.Service{other(), nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)), tls}},
		"many":     {Index: 17, Services: []spec.Service{other(), nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)), tls, nfttest.Web(true, hashmode.Range(4, 7), hashmode.Set{}, hashmode.Set{})}},
	}
}

func TestGoldenRuleset(t *testing.T) {
	for name, rs := range examples() {
		t.Run(name, func(t *testing.T) { golden(t, name, rs, spec.QueueTarget) })
	}
	t.Run("queue", func(t *testing.T) { golden(t, "queue", examples()["hold"], spec.QueueExpression) })
}

// Without a queue, a bucket to take over is like one that drains.
// A chain keeps its encoding while its text stays, so the text must say all that the kernel gets.
func TestChainsWithTheSameTextHaveTheSameEncoding(t *testing.T) {
	first := encodings{}
	for name, rs := range examples() {
		for i, queue := range []spec.QueueKind{spec.QueueNone, spec.QueueTarget, spec.QueueExpression} {
			lease := time.Duration(i+1) * 300 * time.Millisecond
			tables, err := render(rs, environment{lease: lease, queue: queue, egress: i > 0, log: true, sample: i > 0, renewals: renewalLengths(lease), timeouts: timeouts{}, links: exampleLinks()})
			require.NoError(t, err)
			for key, encoded := range encode(tables, nil) {
				if _, known := first[key]; !known {
					first[key] = encoded
				}
			}
			want := encode(tables, nil)
			assert.True(t, maps.EqualFunc(want, encode(tables, first), slices.Equal), "%s has a rule whose text hides a difference", name)
		}
	}
}

func TestTakeoverWithoutAQueueHasTheRulesOfADrain(t *testing.T) {
	rs := examples()["hold"]
	got := textOf(t, rs, spec.QueueNone, false)
	rs.QueuePackets = false
	for i := range rs.Services {
		s := &rs.Services[i]
		s.Draining, s.TakingOver = s.Draining.Union(s.TakingOver), hashmode.Set{}
	}
	assert.Equal(t, textOf(t, rs, spec.QueueTarget, false), got, "the ruleset")
}

func golden(t *testing.T, name string, rs spec.Ruleset, q spec.QueueKind) {
	got, path := textOf(t, rs, q, name == "egress" || name == "grace"), "testdata/"+name+".golden"
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, []byte(got), 0o644))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, string(want), got, "ruleset differs from %s", path)
	slices.Reverse(rs.Services)
	if textOf(t, rs, q, name == "egress" || name == "grace") != string(want) {
		t.Error("the order of the services changes the ruleset")
	}
}

// The kernel takes every example, and nft lists it in words.
func TestNFTListsTheExamplesWithoutRawExpressions(t *testing.T) {
	t.Parallel()
	for name, rs := range examples() {
		t.Run(name, func(t *testing.T) {
			w := nfttest.NewTestbed(t)
			tables := open(w)
			write(t, tables, rs)
			assert.False(t, write(t, tables, rs), "the kernel does not have what was written")
			list := w.List()
			// nft 1.0.6 has no words for what neighbour discovery says.
			list = regexp.MustCompile(`icmpv6 type nd-neighbor-(advert @th,64,128 0x[0-9a-f]+|solicit) @th,192,16 0x[0-9a-f]+ @th,208,48 (set )?0x[0-9a-f]+`).ReplaceAllString(list, "")
			list = strings.ReplaceAll(list, " @nh,32,32 & 0x3fff == 0x0 ", " ")                                   // no fragment, see docs/internals/rules.md
			list = regexp.MustCompile(`@th,64,128 0x[0-9a-f]+|@nh,(16|224),16 0x7440`).ReplaceAllString(list, "") // a target; spec.AgentMark
			list = strings.ReplaceAll(list, "@th,160,8 0x7 th dport 7440 meta l4proto 253 ", "")                  // the kind of a test frame
			list = regexp.MustCompile(`@th,\d+,24 0x1e0c01 @th,\d+,24 set 0x1f0c00`).ReplaceAllString(list, "")   // MP_CAPABLE
			for _, raw := range []string{"@nh,", "@th,", "@ll,", "unknown"} {
				if strings.Contains(list, raw) {
					t.Errorf("the listing has raw %s:\n%s", raw, list)
				}
			}
		})
	}
}
