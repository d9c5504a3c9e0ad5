package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/services/servicetext"
)

func TestOneCheckIsAddedAndRemoved(t *testing.T) {
	const socket, a, b = "{socket: tcp/80}", `{http: "http://127.0.0.1/", host: a, interval: 4s}`, `{http: "http://127.0.0.1/", host: b}`
	d, _, err := ParseService("web", []string{"address: 192.0.2.20", "interface: eth1", "check: [" + socket + ", " + a + "]"})
	require.NoError(t, err)
	for settings, want := range map[string]string{
		"check+=" + b:                               "[" + socket + ", " + a + ", " + b + "]",
		"check+=" + a:                               "[" + socket + ", " + a + "]",
		"check-=http://127.0.0.1/":                  "[" + socket + "]",
		"check-=" + socket + ";check+=" + b:         "[" + a + ", " + b + "]",
		"check-=[" + socket + ", " + a + "]":        "none",
		"check-=" + b:                               "[" + socket + ", " + a + "]",
		"check+=" + b + ";check-=http://127.0.0.1/": "several checks",
		"check+=":                     "names no check",
		"check+={htp: x}":             "did you mean check.http",
		"check+={exec: /bin/true}":    "services:\n  web:\n    check: [{exec: /bin/true}]",
		"check+=" + b + ";check=" + a: "given twice",
		"ports+=443":                  "only check and fallback_check",
	} {
		is, _, err := Change(d, strings.Split(settings, ";"))
		if err != nil {
			assert.Contains(t, err.Error()+hint.Of(err), want, settings)
			continue
		}
		assert.Equal(t, want, servicetext.Values(is)["check"], settings)
	}
	d.Checks, d.LocalCheck = nil, true
	_, _, err = Change(d, []string{"check+=" + b})
	assert.ErrorContains(t, err, "in each node's config file")
}
