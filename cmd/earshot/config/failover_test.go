package config

import (
	"strings"
	"testing"
)

func TestKeepSYNsIsABudgetOrASwitch(t *testing.T) {
	for text, want := range map[string]int{"500": 500, "0": 0, "1": 1, "off": 0, "false": 0, "yes": defaultKeepSYNs, "-1": -1, "20001": -1, "many": -1} {
		l := newLoader("f")
		if got := (value{l, "keep_syns", text}).keepSYNs(); (l.err() != nil) != (want < 0) || got != max(want, 0) {
			t.Errorf("%s: %d, %v", text, got, l.err())
		}
	}
}

func TestAShortUDPTimeoutNeedsRepeats(t *testing.T) {
	const dns = "services: {dns: {address: 192.0.2.20, interface: eth9, ports: [udp/53], "
	for rest, refusal := range map[string]string{
		"udp_timeout: 2s, udp_repeat: true": "", "udp_timeout: 5s": "", "udp_timeout: 0s": "",
		"udp_timeout: 2s": "", "udp_timeout: 2s, udp_repeat: false": "set udp_repeat: true", "udp_timeout: 1s, udp_repeat: true": "out of range", "udp_timeout: 5500ms": "whole seconds",
		"udp_timeout: -5s": "udp_timeout", "udp_timeout: 25h": "out of range",
	} {
		_, _, err := newLoader("f").onlyServices([]byte(dns + rest + "}}"))
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v", rest, err)
		}
	}
}
