package importer

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// repeat writes a text n times, with a number from 1 in place of each N.
func repeat(n int, text string) string {
	var all strings.Builder
	for i := 1; i <= n; i++ {
		all.WriteString(strings.ReplaceAll(text, "N", strconv.Itoa(i)))
	}
	return all.String()
}

// largeSize is the highest n for the configs of large, in which n is a part of their addresses.
const largeSize = 250

// large makes configs of n services, or of as many other things.
func large() map[string]func(n int) string {
	return map[string]func(int) string{
		"keepalived ports": func(n int) string { return repeat(n, virtual("8N", "", "TCP_CHECK {\n}")) },
		"keepalived addresses": func(n int) string {
			return repeat(n, "vrrp_instance vN {\n virtual_ipaddress {\n 10.77.N.50\n }\n}\n")
		},
		"parameters":    func(n int) string { return repeat(4*n, "$VN=N\n") + instance(repeat(4*n, "priority $VN\n")) },
		"unknown lines": func(n int) string { return instance(repeat(200*n, "wordN\n")) },
		"ldirectord":    func(n int) string { return repeat(n, director("8N", "service=http")) },
		"haproxy": func(n int) string {
			return "defaults\n" + repeat(n, " retries N\n") + repeat(n, listen("8N", "option httpchk", "check"))
		},
		"clusterip": func(n int) string { return repeat(n, "-A X -d 10.77.N.50 -p tcp --dport N -j CLUSTERIP\n") },
		"crm": func(n int) string {
			return repeat(n, "primitive aN IPaddr2 params ip=10.77.N.50\nclone cN aN\ncolocation xN inf: cN c1\n")
		},
	}
}

// allocated is a measure of work that does not depend on the machine's load.
func allocated(t *testing.T, text string) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	config, refused, err := Import([]File{{"f", text}}, "")
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.Empty(t, refused)
	require.NotEmpty(t, config)
	return after.TotalAlloc - before.TotalAlloc
}

func TestWorkGrowsLinearly(t *testing.T) {
	testenv.Slow(t)
	for name, config := range large() {
		t.Run(name, func(t *testing.T) {
			forATenth := allocated(t, config(largeSize/10))
			forAll := allocated(t, config(largeSize))
			assert.LessOrEqual(t, forAll, 20*forATenth, "the bytes allocated for ten times the input")
		})
	}
}

func TestOversizedConfigsAreCutOff(t *testing.T) {
	doubling := "$V0=a\n"
	for i := range 30 {
		doubling += fmt.Sprintf("$V%d=${V%d}${V%[2]d}\n", i+1, i)
	}
	runCases(t, []importCase{
		{name: "services", files: list(repeat(mostServices+9, director("3N", ""))), want: list("tcp/3250", "more than 250 services"), not: list("tcp/3251")},
		{name: "parameters that double", files: list(doubling + instance("$V30")), want: list("expand to more than 8 MiB")},
		{name: "a long loop", files: list(instance("~SEQ(I, 2000000000) priority $I")), want: list("expand to more than 8 MiB")},
	})
}

func BenchmarkImport(b *testing.B) {
	for name, config := range large() {
		files := []File{{"f", config(largeSize)}}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, _, err := Import(files, "")
				require.NoError(b, err)
			}
		})
	}
}
