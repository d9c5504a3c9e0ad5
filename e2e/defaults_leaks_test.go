package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// overheard counts the frames with a text that reach a host while clients do something.
func overheard(t *testing.T, host *lab.Client, text string, do func()) (count int) {
	t.Helper()
	var tap *packet.Conn
	require.NoError(t, host.Do(func() error {
		iface, err := net.InterfaceByName(host.Port.Device)
		if err != nil {
			return err
		}
		tap, err = packet.Listen(iface, packet.Raw, unix.ETH_P_IP, nil)
		return err
	}))
	defer tap.Close()
	require.NoError(t, tap.SetPromiscuous(true))
	do()
	frame := make([]byte, 2000)
	for {
		require.NoError(t, tap.SetReadDeadline(time.Now().Add(100*time.Millisecond))) // all frames have arrived
		n, _, err := tap.ReadFrom(frame)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return count
		}
		require.NoError(t, err)
		if bytes.Contains(frame[:n], []byte(text)) {
			count++
		}
	}
}

func TestLoginsInClearTextAreNotFlooded(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nginx")
	l := newEmptyLab(t, lab.Options{Nodes: 2, Clients: 2})
	n1, n2 := newMachine(t, l.Nodes[0]), newMachine(t, l.Nodes[1])
	n1.serveNginx("listen 80; listen 389;")
	n2.serveNginx("listen 80; listen 389;")
	said := n1.sh("earshot init " + serviceAddr.String() + " 80")
	testenv.Contains(t, said, "each host of this VLAN may receive")
	n2.join(said)
	logIn := func(port uint16) func() {
		return func() {
			allServed(t, "logins", visitorsOf(l), func(v visitor) error {
				return v.with("tcp", port, func(c net.Conn) error {
					fmt.Fprint(c, "GET /s3cret HTTP/1.0\r\n\r\n")
					_, err := io.ReadFull(c, make([]byte, 1))
					return err
				})
			})
		}
	}
	assert.Positive(t, overheard(t, l.Clients[1], "s3cret", logIn(80)), "with the cluster MAC")

	const why = "LDAP may send logins in clear text"
	testenv.Contains(t, n1.sh("earshot service set web ports=80,389 --dry-run"), why, "mac_mode: multicast → unicast")
	testenv.NotContains(t, n1.sh("earshot service set web ports=80,389 mac_mode=multicast --dry-run"), why)
	testenv.Contains(t, n1.sh("earshot service add "+serviceAddr.String()+" 389 --name ldap --yes"), why)
	lab.Eventually(t, formLimit, "no other host receives a login", func() error {
		if count := overheard(t, l.Clients[1], "s3cret", logIn(389)); count > 0 {
			return fmt.Errorf("%d frames", count)
		}
		return nil
	})
	n1.sh("earshot service remove web --yes")
	testenv.NotContains(t, n1.sh("earshot service add 192.168.56.21 80 --dry-run"), "unicast") // ldap says nothing about the network
	testenv.Contains(t, n1.sh("earshot init 192.168.56.21 21 --dry-run --node other"), "FTP may send", "mac_mode: unicast")
}

// n2 runs the latest release, which passes on what its script prints.
func TestTheOutputOfACheckStaysTextAndOffThePages(t *testing.T) {
	t.Parallel()
	l := newEmptyLab(t, lab.Options{Nodes: 2})
	l.Nodes[1].SetBin(releasedProgram(t))
	for _, n := range l.Nodes {
		s := web("sourceip", "tcp/80")
		s.Check = map[string]any{"exec": []string{"sh", "-c", `printf 'password=s3cret \302\2332J \342\200\256 end'; exit 1`}, "fall": 1}
		n.Config.Services, n.Config.HTTP = map[string]lab.Service{"web": s}, "127.0.0.1:7441"
		n.Config.Hooks = map[string]string{"on_warning": "sh -c 'env >>" + n.Path("hook") + "; cat >>" + n.Path("hook") + "'"}
		n.Config.Hooks["on_sick"] = n.Config.Hooks["on_warning"]
	}
	require.NoError(t, l.StartAll())
	n := l.Nodes[0]
	lab.Eventually(t, formLimit, "both checks have failed, and the hook has run", func() error {
		s, err := n.API.Status(t.Context())
		hook, _ := os.ReadFile(n.Path("hook"))
		if err != nil || len(s.Services) == 0 || !bytes.Contains(hook, []byte(`"reason"`)) || !bytes.Contains([]byte(fmt.Sprint(s.Services[0].Nodes)), []byte("\u009b")) {
			return fmt.Errorf("%+v, %s, %w", s, hook, err)
		}
		return nil
	})
	command(t, n, "service", "add", secondAddr.String(), "80", "--name", "other", "--check", "none", "--yes")
	command(t, n, "service", "set", "other", `check={http: "http://127.0.0.1/s3cret", expect: s3cret}`, "--yes", "--force")

	hook, err := os.ReadFile(n.Path("hook"))
	require.NoError(t, err)
	texts := map[string]string{"hook": string(hook)}
	for _, args := range [][]string{{"status"}, {"status", "--json"}, {"events", "--since", "1h"}} {
		r, err := n.Run(args...)
		require.NoError(t, err)
		texts[fmt.Sprint(args)] = r.Stdout + r.Stderr
	}
	for name, text := range texts {
		assert.Contains(t, text, "password=s3cret", name)
		assert.NotRegexp(t, "[\u009b\u202e]", text, name)
	}
	for _, path := range []string{"/", "/status.json", "/metrics", "/readyz"} {
		c, err := n.Dial(t.Context(), "tcp", "127.0.0.1:7441")
		require.NoError(t, err)
		fmt.Fprintf(c, "GET %s HTTP/1.0\r\n\r\n", path)
		page, err := io.ReadAll(c)
		require.NoError(t, errors.Join(err, c.Close()))
		assert.Contains(t, string(page), "web", path)
		assert.NotRegexp(t, "s3cret|[\u009b\u202e]", string(page), path)
	}
}
