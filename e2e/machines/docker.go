package machines

import (
	"crypto/sha256"
	_ "embed"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

//go:embed docker_layer.sh
var dockerScript string

// dockerLayer is the cached directory with what Docker adds to the root of Debian 13.
func dockerLayer() string {
	return filepath.Join(cache(), fmt.Sprintf("docker-%.6x", sha256.Sum256([]byte(rootScript+dockerScript))))
}

// wantsLayer reports whether this run may have a test of Debian 13 with a word in its name. Other runs do not wait for the
// layer of those tests.
func wantsLayer(word string) bool {
	tests, _, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	selected := tests == "" || strings.Contains(tests, word)
	return selected && Suite(os.Getenv(envSuite)) != Debian12
}

// needDocker ends a test whose run has no layer.
func (l *Lab) needDocker() {
	l.t.Helper()
	if l.Suite != Debian13 {
		l.t.Skipf("only %s has Docker, and %s is %s", Debian13, envSuite, l.Suite)
	}
	_, err := os.Stat(dockerLayer())
	if err != nil {
		l.t.Fatalf("%v: run once with `-run Docker`, which builds it", err)
	}
}

// mountDockerData gives the engine a directory outside the machine's overlay, on which its own cannot lie.
func (m *Machine) mountDockerData() {
	m.t().Helper()
	dir := filepath.Join(m.root, "var/lib/docker")
	m.must(os.MkdirAll(dir, 0o710))
	m.must(unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=710"))
}

// imageCommand outlives its servers, as the supervisors in many images do. Its arguments go to dnsmasq.
const imageCommand = `#!/bin/sh
trap exit TERM
nginx
dnsmasq --user=root --pid-file= --no-resolv --no-hosts --address=/node.test/%s "$@"
sleep 1000d &
wait
`

const imageNginx = `user www-data;
events { worker_connections 4096; }
http {
	access_log off;
	include conf.d/*.conf;
	server { listen 80; listen [::]:80; root /var/www/html; }
}
`

// importServer makes the image "server". It has busybox, the machine's site on port 80, and a dnsmasq that
// resolves node.test to the machine's address.
func (m *Machine) importServer() {
	m.t().Helper()
	m.Write("/srv/image/bin/serve", fmt.Sprintf(imageCommand, m.Addr))
	m.Write("/srv/image/etc/nginx/nginx.conf", imageNginx)
	m.Run(`tar -c -C /srv/image . -C / etc/nginx/conf.d var/www | docker import --change 'CMD ["serve"]' - server`)
}

// ConfigureDocker writes daemon.json, and restarts the engine.
func (m *Machine) ConfigureDocker(json string) {
	m.t().Helper()
	m.Write("/etc/docker/daemon.json", json)
	m.Run("systemctl reset-failed docker && systemctl restart docker")
}
