package setup

import (
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/config"
)

func TestInitWritesTheKeysThatItIsGiven(t *testing.T) {
	written := func(words string) (string, error) {
		first, settings, err := First{Address: "192.0.2.20/24", Ports: strings.Fields(words)}.splitSettings()
		if err != nil {
			return "", err
		}
		d, err := first.draft()
		if err != nil {
			return "", err
		}
		m := Machine{Out: io.Discard, Node: "n1", Config: config.DefaultFile}
		d.settings, d.listen, d.at = settings, "192.0.2.1", place{iface: "eth9", own: netip.MustParsePrefix("192.0.2.1/24")}
		if d, err = m.applySettings(d, nil); err != nil {
			return "", err
		}
		cfg, err := config.Parse("f", m.first(d, nil).text())
		require.NoError(t, err, words)
		s := cfg.Services[0]
		return s.Name + " " + strings.Join(config.StoredLines(s.Keeping(s))[1:], "; "), nil
	}
	const brief = "; udp_repeat: true; udp_timeout: 10s"
	for words, want := range map[string]string{
		"80 MAC-mode=stealth":        "web ports: [tcp/80]; mac_mode: stealth",
		"ports=53 name=ns":           "ns ports: [tcp/53, udp/53]" + brief,
		"udp/123 udp/53 80":          "service ports: [tcp/80, udp/123, udp/53]" + brief,
		"udp/123 name=ntp":           "ntp ports: [udp/123]; udp_repeat: true; udp_timeout: 2s",
		"udp/53 udp_repeat=yes":      "dns ports: [udp/53]" + brief,
		"udp/53 udp_timeout=9s":      "dns ports: [udp/53]; udp_repeat: true; udp_timeout: 9s",
		"udp/53 udp_timeout=":        "dns ports: [udp/53]" + brief,
		"udp/53 udp_timeout=0s":      "dns ports: [udp/53]; udp_repeat: true; udp_timeout: 0s",
		"udp/53 udp_repeat=no":       "dns ports: [udp/53]; udp_repeat: false",
		"udp/53 udp_repeat=":         "dns ports: [udp/53]" + brief,
		"udp/53 udp/514":             "dns ports: [udp/514, udp/53]",
		"udp/53-54":                  "service ports: [udp/53-54]",
		"80 quorum_loss=survive":     "web ports: [tcp/80]; quorum_loss: survive",
		"80 quorum_loss=fence":       "web ports: [tcp/80]; quorum_loss: fence",
		"tcp/53":                     "dns ports: [tcp/53]",
		"udp/53 21 Active=One":       "dns active: one; role_by: hook; ports: [tcp/21, udp/53]",
		"21 move_when=now":           "service ports: [tcp/21]; move_when: now",
		"21":                         "service ports: [tcp/21]; move_when: idle",
		"check=none nodes=n2,n1":     "service nodes: [n1, n2]",
		"25 check=socket://tcp/2525": "mail ports: [tcp/25]; check: [{socket: tcp/2525}]",
	} {
		if got, err := written(words); err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", words, got, err, want)
		}
	}
	for _, words := range []string{"hsah=sourceip", "buckets=0", "lease=1s", "nodes=n2", "address=192.0.2.21", "21 hash=sourceip-sourceport", "active=one buckets=2", "active=two", "active=one quorum_loss=last_node", "53 udp_repeat=often"} {
		if got, err := written(words); err == nil {
			t.Errorf("%s is accepted: %s", words, got)
		}
	}
}
