package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhereThePagesAre(t *testing.T) {
	for _, tt := range []struct{ typed, want string }{
		{"127.0.0.1:80", "127.0.0.1:80"},
		{"127.0.0.1", "127.0.0.1:7441"},
		{`"::1"`, "[::1]:7441"},
		{`"[2001:db8::1]:80"`, "[2001:db8::1]:80"},
		{"eth1", "eth1:7441"},
		{"eth1:80", "eth1:80"},
		{":7441", ":7441"},
		{"0.0.0.0", "0.0.0.0:7441"},
		{"off", ""},
		{"127.0.0.1:http", `! "http" is not a port`},
		{"http://127.0.0.1/", "! "},
		{"7441", "! 7441 is a port, and the address is missing"},
		{"a:b:c", "! is not host:port"},
		{"224.0.0.1", "! is a multicast address"},
		{"a-name.example.org", "! neither an address nor an interface"},
	} {
		file := filepath.Join(t.TempDir(), "earshot.yaml")
		text := "listen: 192.0.2.1\npeers: [192.0.2.1]\nrole: witness\nhttp: " + tt.typed + "\n"
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		cfg, err := Load(file)
		problem, refused := strings.CutPrefix(tt.want, "! ")
		switch {
		case refused && (err == nil || !strings.Contains(err.Error(), problem)):
			t.Errorf("%s: got %q, %v; want the error %q", tt.typed, cfg.HTTP, err, problem)
		case !refused && (err != nil || cfg.HTTP != tt.want):
			t.Errorf("%s: got %q, %v; want %q", tt.typed, cfg.HTTP, err, tt.want)
		}
	}
}
