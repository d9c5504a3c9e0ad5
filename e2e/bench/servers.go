package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// serverLimit is the time limit for a server to start.
const serverLimit = 5 * time.Second

// webService describes Go's servers on each node.
func webService() load.Service {
	return load.Service{
		HTTP: []string{":80"}, UDP: []string{fmt.Sprint(":", echoPort)}, Talk: []string{fmt.Sprint(":", talkPort)},
	}
}

// serve starts the same web server on every node: nginx if it is installed, else Go's. It returns
// the server's name.
func (c *cluster) serve(ctx context.Context) (string, error) {
	nginx, err := lab.FindProgram("nginx")
	for _, n := range c.Nodes {
		if err == nil {
			if e := startNginx(n, nginx); e != nil {
				return "", e
			}
			continue
		}
		if e := load.NewServers(webService()).Start(n); e != nil {
			return "", e
		}
	}
	for _, n := range c.Nodes {
		if e := listens(ctx, n.Namespace, netip.AddrPortFrom(n.Port.Addr, 80)); e != nil {
			return "", fmt.Errorf("web server of %s: %w", n.Name, e)
		}
	}
	if err == nil {
		return "nginx", nil
	}
	return "Go net/http (nginx is not installed)", nil
}

// nginxConfig is the config of one node; %[1]s is its directory, %[2]s its name, %[3]s its IPv6 listener.
// nginx runs as one process, because all nodes share the processors, and so that none is left behind.
const nginxConfig = `daemon off;
master_process off;
user root;
pid %[1]s/nginx.pid;
error_log stderr crit;
events { worker_connections 4096; }
http {
  access_log off;
  keepalive_requests 1000000000;
  keepalive_timeout 1h;
  client_body_temp_path %[1]s/nginx.body;
  proxy_temp_path %[1]s/nginx.proxy;
  fastcgi_temp_path %[1]s/nginx.fastcgi;
  uwsgi_temp_path %[1]s/nginx.uwsgi;
  scgi_temp_path %[1]s/nginx.scgi;
  server {
    listen 80 backlog=4096;
    %[3]s
    location / {
      add_header X-Earshot-Node %[2]s;
      return 200 "%[2]s\n";
    }
  }
}
`

func startNginx(n *lab.Node, program string) error {
	file := n.Path("nginx.conf")
	ipv6 := ""
	if _, err := os.Stat("/proc/sys/net/ipv6"); err == nil { // with ipv6.disable=1 nginx would not start
		ipv6 = "listen [::]:80 backlog=4096;"
	}
	if err := os.WriteFile(file, fmt.Appendf(nil, nginxConfig, n.Path("."), n.Name, ipv6), 0o644); err != nil {
		return err
	}
	_, err := n.Namespace.Start(lab.Command{
		Path: program, Args: []string{"-c", file, "-p", n.Path("."), "-e", "stderr"}, Log: n.Path("nginx.log"),
	})
	return err
}

// listens waits until a server accepts connections.
func listens(ctx context.Context, n *lab.Namespace, at netip.AddrPort) error {
	return lab.Poll(ctx, serverLimit, func() error {
		conn, err := n.Dial(ctx, "tcp", at.String())
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

var errNoBalancer = errors.New("HAProxy is not installed")

// haproxyConfig lets HAProxy keep and share its connections to the nodes, even if clients close
// theirs. That is its best case.
const haproxyConfig = `global
  maxconn 8192
defaults
  mode http
  timeout connect 3s
  timeout client 60s
  timeout server 60s
  option http-keep-alive
  http-reuse always
frontend web
  bind :80
  default_backend nodes
backend nodes
  balance roundrobin
`

// balance starts HAProxy on a host of its own, in front of all nodes.
func (c *cluster) balance(ctx context.Context, host *lab.Client, dir string) error {
	var config strings.Builder
	config.WriteString(haproxyConfig)
	for _, n := range c.Nodes {
		fmt.Fprintf(&config, "  server %s %s:80\n", n.Name, n.Port.Addr)
	}
	return startHAProxy(ctx, c.Clients[0], host, dir, config.String())
}

// startHAProxy starts HAProxy on a host and waits until it listens at port 80.
func startHAProxy(ctx context.Context, client, host *lab.Client, dir, config string) error {
	program, err := lab.FindProgram("haproxy")
	if err != nil {
		return errNoBalancer
	}
	if err := client.RouteFrom(host.Namespace); err != nil {
		return err
	}
	file, log := filepath.Join(dir, "haproxy.cfg"), filepath.Join(dir, "haproxy.log")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return err
	}
	if _, err := host.Start(lab.Command{Path: program, Args: []string{"-db", "-f", file}, Log: log}); err != nil {
		return err
	}
	if err := listens(ctx, host.Namespace, netip.AddrPortFrom(host.Port.Addr, 80)); err != nil {
		text, _ := os.ReadFile(log)
		return fmt.Errorf("start HAProxy: %w\n%s", err, text)
	}
	return nil
}

// needServers installs HAProxy and nginx if they are missing and the user may do so. Without
// HAProxy there is no comparison with it. Without nginx, Go's own server is used.
func needServers(log io.Writer) {
	needBalancer(log)
	if err := need(log, "nginx"); err != nil {
		fmt.Fprintf(log, "bench: nginx is missing, Go's net/http will serve: %v\n", err)
	}
}

// needBalancer installs HAProxy.
func needBalancer(log io.Writer) {
	if err := need(log, "haproxy"); err != nil {
		fmt.Fprintf(log, "bench: WARNING: no comparison with HAProxy, because it cannot be installed: %v\n", err)
	}
}

// need installs a program from the package of the same name.
func need(log io.Writer, name string) error {
	return lab.Need(log, map[string]string{name: name})
}
