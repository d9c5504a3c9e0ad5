package config

import (
	"fmt"
	"strings"
	"testing"

	"earshot/internal/devtools/testenv"
)

const largeHead = "node: n1\nlisten: 192.168.56.11\npeers: [192.168.56.11]\n"

// repeated writes a format for the numbers from 1 to n.
func repeated(n int, text func(i int) string) string {
	var b strings.Builder
	for i := 1; i <= n; i++ {
		b.WriteString(text(i))
	}
	return b.String()
}

func TestAnEndlessFileIsRefused(t *testing.T) {
	if _, err := Load("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 1 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestAliasesCannotMultiplyAFile(t *testing.T) {
	text := largeHead + "services:\n  a: &a {ports: [" + repeated(5000, func(i int) string { return fmt.Sprint(i, ",") }) + "]}\n" +
		repeated(5000, func(i int) string { return fmt.Sprintf("  s%d: *a\n", i) })
	if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), "aliases") {
		t.Errorf("got %.200v", err)
	}
}

// Allocations stand for the work here, because they do not depend on the machine's load.
func TestWorkGrowsLinearly(t *testing.T) {
	testenv.Slow(t)
	service := func(i int, address, ports string) string {
		return fmt.Sprintf("  s%d: {address: %s, interface: eth1, ports: [%s], check: 'tcp://127.0.0.1:80'}\n", i, address, ports)
	}
	for name, c := range map[string]struct {
		text  func(n int) string
		valid bool
	}{
		"addresses": {text: func(n int) string {
			return repeated(n, func(i int) string { return service(i, fmt.Sprintf("10.1.%d.%d", i/200, 1+i%200), "80") })
		}, valid: true},
		"services of one address": {text: func(n int) string {
			return repeated(n, func(i int) string { return service(i, "10.1.0.1", fmt.Sprint(i)) })
		}, valid: true},
		"ranges of one service": {text: func(n int) string {
			return service(1, "10.1.0.1", repeated(n, func(i int) string { return fmt.Sprintf("%d-%d,", 2*i, 2*i+1) }))
		}, valid: true},
		"one port in all services": {text: func(n int) string {
			return repeated(n, func(i int) string { return service(i, "10.1.0.1", "80") })
		}, valid: false},
	} {
		work := func(n int) float64 {
			text := []byte(largeHead + "services:\n" + c.text(n))
			return testing.AllocsPerRun(1, func() {
				_, err := Parse("f", text)
				if (err == nil) != c.valid || err != nil && strings.Count(err.Error(), "\n") > maxProblems {
					t.Fatalf("%s, %d: %.300v", name, n, err)
				}
			})
		}
		if few, many := work(30), work(240); many > 9*few {
			t.Errorf("%s: %v allocations for 30, %v for 240", name, few, many)
		}
	}
}

func TestMoveWhenIdleNeedsClientsThatStayTogether(t *testing.T) {
	for keys, want := range map[string]string{
		"hash: sourcenet": "", "hash: sourceip-sourceport": "spreads them", "balance: load": "moves busy ones",
	} {
		c, err := Parse("f", []byte(largeHead+"services:\n  ftp: {address: 10.1.0.1, interface: eth1, move_when: idle, "+keys+"}\n"))
		if want == "" && (err != nil || c.Services[0].MoveWhen != "idle") || want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, %+v", keys, err, c.Services)
		}
	}
}
