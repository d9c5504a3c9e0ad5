package config

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/readiness/health"
)

// withCheck is a small config with a check.
func withCheck(check string) string {
	return strings.Replace(cmdtest.SmallConfig, "eth1}", "eth1, check: "+check+"}", 1)
}

func TestEachKeyOfACheckIsLoaded(t *testing.T) {
	cmdtest.ClearEnv(t)
	for text, want := range map[string][]health.Spec{
		`{http: "http://127.0.0.1/alive.html", expect: foobar3000, interval: 1s, timeout: 1s, fall: 2, rise: 2}`: {{
			Kind: "http", Target: "http://127.0.0.1/alive.html", Expect: "foobar3000",
			Interval: time.Second, Timeout: time.Second, Fall: 2, Rise: 2,
		}},
		`{https: "https://localhost/", method: HEAD, host: www.example.com, status: 200-399, verify: false, redirects: true, grace: 30s}`: {{
			Kind: "https", Target: "https://localhost/", Method: "HEAD", Host: "www.example.com", Status: "200-399",
			Unproved: true, Redirects: true, Grace: 30 * time.Second,
		}},
		`{http: "http://127.0.0.1/", status: 204}`: {{Kind: "http", Target: "http://127.0.0.1/", Status: "204"}},
		`[{tcp: "127.0.0.1:80"}, {file: /run/alive}]`: {
			{Kind: "tcp", Target: "127.0.0.1:80"}, {Kind: "file", Target: "/run/alive"},
		},
		`{dns: "127.0.0.1", name: www.example.com, type: AAAA, transport: tcp}`: {{
			Kind: "dns", Target: "127.0.0.1", Name: "www.example.com", Type: "AAAA", Transport: "tcp",
		}},
		`{banner: smtp, address: "127.0.0.1:2525"}`:   {{Kind: "banner", Target: "smtp", Address: "127.0.0.1:2525"}},
		`{exec: /usr/lib/check --all, status: "0,2"}`: {{Kind: "exec", Target: "/usr/lib/check --all", Status: "0,2"}},
		`{exec: [/usr/lib/check, "a b"]}`:             {{Kind: "exec", Command: []string{"/usr/lib/check", "a b"}}},
		`{process: nginx}`:                            {{Kind: "process", Target: "nginx"}},
	} {
		got, err := Load(cmdtest.WriteConfig(t, withCheck(text)))
		require.NoError(t, err, text)
		assert.Equal(t, want, got.Checks["web"], text)
	}
}

// A check from the environment replaces that of the file.
func TestCheckFromTheEnvironment(t *testing.T) {
	cmdtest.ClearEnv(t)
	t.Setenv("EARSHOT_SERVICES_WEB_CHECK", `{http: "http://127.0.0.1/", expect: fine}`)
	want := map[string][]health.Spec{"web": {{Kind: "http", Target: "http://127.0.0.1/", Expect: "fine"}}}
	for _, text := range []string{cmdtest.SmallConfig, withCheck("{http: \"http://127.0.0.1:8080/\", interval: 2s}")} {
		got, err := Load(cmdtest.WriteConfig(t, text))
		assert.NoError(t, err)
		assert.Equal(t, want, got.Checks)
	}
}

// The fallback check is independent of the other, in the file and in the environment.
func TestFallbackCheck(t *testing.T) {
	cmdtest.ClearEnv(t)
	file := cmdtest.WriteConfig(t, withCheck(`{http: "http://127.0.0.1/"}, fallback_check: {tcp: "127.0.0.1:80"}`))
	check := map[string][]health.Spec{"web": {{Kind: "http", Target: "http://127.0.0.1/"}}}
	got, err := Load(file)
	require.NoError(t, err)
	assert.Equal(t, check, got.Checks)
	assert.Equal(t, map[string][]health.Spec{"web": {{Kind: "tcp", Target: "127.0.0.1:80"}}}, got.FallbackChecks)

	t.Setenv("EARSHOT_SERVICES_WEB_FALLBACK_CHECK", `{tcp: "127.0.0.1:8080"}`)
	got, err = Load(file)
	require.NoError(t, err)
	assert.Equal(t, check, got.Checks)
	assert.Equal(t, map[string][]health.Spec{"web": {{Kind: "tcp", Target: "127.0.0.1:8080"}}}, got.FallbackChecks)
}
