package e2e

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// kubeLimit is the time limit for a program of Kubernetes to start on a busy machine.
const kubeLimit = 4 * time.Minute

const kubeconfig = `{apiVersion: v1, kind: Config, current-context: lab,
clusters: [{name: lab, cluster: {server: "https://192.168.56.20:6443", insecure-skip-tls-verify: true}}],
users: [{name: lab, user: {token: lab}}], contexts: [{name: lab, context: {cluster: lab, user: lab}}]}`

const ingressService = `{apiVersion: v1, kind: Service, metadata: {name: ingress},
spec: {type: LoadBalancer, externalTrafficPolicy: Local, healthCheckNodePort: 32000, ports: [{port: 80}]}}`

// kubeNode is a machine with an API server, kube-proxy and one pod.
type kubeNode struct {
	*machine
	pod netip.Addr
}

// daemon starts a program that ends with the machine.
func (k kubeNode) daemon(name, flags string) *lab.Process {
	k.t.Helper()
	c := k.command("exec " + testenv.Kubernetes(k.t, name) + " " + flags)
	c.Log = k.Path(name + ".log")
	p, err := k.Namespace.Start(c)
	require.NoError(k.t, err)
	k.t.Cleanup(func() {
		if log := k.read(c.Log); k.t.Failed() {
			k.t.Logf("%s on %s:\n%s", name, k.Name, log[max(len(log)-3000, 0):])
		}
	})
	return p
}

func (k kubeNode) startAPIServer(etcd netip.Addr) *lab.Process {
	return k.daemon("kube-apiserver", fmt.Sprintf("--etcd-servers http://%s:2379 --advertise-address %s --cert-dir /run/certs --token-auth-file /run/tokens "+
		"--authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/16 --service-account-issuer https://lab "+
		"--service-account-key-file /run/sa.key --service-account-signing-key-file /run/sa.key", etcd, k.Port.Addr))
}

// eventually repeats a shell command until it succeeds.
func (k kubeNode) eventually(line string) {
	k.t.Helper()
	lab.Eventually(k.t, kubeLimit, k.Name+"# "+line, func() error {
		if output, code := k.try(line); code != 0 {
			return errors.New(output)
		}
		return nil
	})
}

func (k kubeNode) apply(object string) {
	k.t.Helper()
	// kubectl takes a file that begins with a brace for JSON.
	k.eventually("echo '---\n" + object + "' | kubectl apply --validate=false -f -")
}

// readyPods does what the EndpointSlice controller does when pods come and go.
func (k kubeNode) readyPods(nodes ...kubeNode) {
	var endpoints []string
	for _, n := range nodes {
		endpoints = append(endpoints, fmt.Sprintf("{addresses: [%s], nodeName: %s, conditions: {ready: true}}", n.pod, n.Name))
	}
	k.apply("{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: ingress, labels: {kubernetes.io/service-name: ingress}}, " +
		"addressType: IPv4, ports: [{name: \"\", port: 80}], endpoints: [" + strings.Join(endpoints, ", ") + "]}")
}

func newKubeNode(t *testing.T, m *machine, pod string, key []byte) kubeNode {
	t.Helper()
	k := kubeNode{m, netip.MustParseAddr(pod)}
	m.add("/run/sa.key", string(key))
	m.add("/run/tokens", "lab,lab,1,system:masters\n")
	m.add("/run/kubeconfig", kubeconfig)
	m.add("/run/kubectl", "#!/bin/sh\nexec "+testenv.Kubernetes(t, "kubectl")+` --kubeconfig /run/kubeconfig --cache-dir /run/cache --request-timeout 10s "$@"`)
	m.sh("chmod +x /run/kubectl")
	container := newContainer(t, m.Node)
	require.NoError(t, container.Do(func() error {
		link, err := netlink.LinkByName("eth0")
		address, _ := netlink.ParseAddr(pod + "/24")
		if err != nil {
			return err
		}
		return netlink.AddrAdd(link, address)
	}))
	server, err := load.Serve(container, load.Service{Name: m.Name, HTTP: []string{":80"}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	return k
}

// A kubeClient has one HTTP/2 connection, as those of Kubernetes do. It keeps that after a request has timed out.
type kubeClient struct{ http.Client }

func newKubeClient(t *testing.T, v visitor) *kubeClient {
	t.Helper()
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(v.from, 0))}
	transport := &http.Transport{
		ForceAttemptHTTP2: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // each server has signed its own certificate
		DialContext: func(ctx context.Context, network, address string) (conn net.Conn, err error) {
			err = v.host.Do(func() error {
				conn, err = dialer.DialContext(ctx, network, address)
				return err
			})
			return conn, err
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &kubeClient{http.Client{Transport: transport, Timeout: visitLimit}}
}

// get asks for an object, which the API server reads from etcd.
func (c *kubeClient) get() error {
	request, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "https://192.168.56.20:6443/api/v1/namespaces/default", nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer lab")
	answer, err := c.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK || answer.ProtoMajor != 2 {
		return fmt.Errorf("%s %s", answer.Proto, answer.Status)
	}
	return nil
}

// kubernetesCommands are the lines of the code blocks of the recipe.
func kubernetesCommands(t *testing.T) (apiServer, ingress, reboot []string) {
	t.Helper()
	blocks := guide.Blocks(guide.Read(t, "../docs/containers.md#Kubernetes"))
	if len(blocks) != 4 {
		t.Fatalf("%d code blocks", len(blocks))
	}
	return append(blocks[0].Commands(), blocks[1].Commands()...), blocks[2].Commands(), blocks[3].Commands()
}

// Two machines follow the recipe with the real servers.
func TestKubernetes(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	testenv.Tool(t, "nft")
	apiServer, ingress, reboot := kubernetesCommands(t)
	signing, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	key := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(signing)})
	l, m1, m2 := newMachines(t)
	// The pods have numbers that no caller of newContainerHost takes.
	n1, n2 := newKubeNode(t, m1, "172.17.0.41", key), newKubeNode(t, m2, "172.17.0.42", key)

	invitation := n1.sh(apiServer[0]) // the address is there before any server
	n1.sh(apiServer[1])
	etcd := n2.Port.Addr
	n2.daemon("etcd", fmt.Sprintf("--data-dir /run/etcd --listen-client-urls http://%[1]s:2379 --advertise-client-urls http://%[1]s:2379", etcd))
	first := n1.startAPIServer(etcd)
	n1.eventually("kubectl get --raw /readyz")
	n2.join(invitation)
	n2.eventually("kubectl get --raw /readyz") // as kubeadm join does, on a node without an API server
	n2.startAPIServer(etcd)
	n1.sh(strings.Replace(apiServer[2], ",n3", "", 1))
	for _, n := range []kubeNode{n1, n2} {
		n.apply(fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s}, status: {addresses: [{type: InternalIP, address: %s}]}}", n.Name, n.Port.Addr))
		n.daemon("kube-proxy", "--kubeconfig /run/kubeconfig --proxy-mode nftables --hostname-override "+n.Name+
			" --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0")
	}
	served := func(service string, nodes ...string) {
		t.Helper()
		lab.Eventually(t, kubeLimit, fmt.Sprintf("%s is served by %s", service, nodes), func() error {
			s, err := n2.API.Status(t.Context())
			if err != nil {
				return err
			}
			return owners(service, nodes...)(s)
		})
	}
	served("api", "n1", "n2")

	t.Log("n1's API server loses etcd, while a client has its only connection to it")
	kubelet := newKubeClient(t, visitorOf(t, m1, "api", l.Clients[0]))
	lab.Eventually(t, kubeLimit, "the client is served", kubelet.get)
	n1.sh("nft 'table ip cut { chain out { type filter hook output priority 0; tcp dport 2379 drop; }; }'")
	served("api", "n2")
	lab.Eventually(t, recipeLimit, "the client has moved to n2", kubelet.get)
	n1.sh("nft delete table ip cut")
	served("api", "n1", "n2")

	n1.apply(ingressService)
	n1.readyPods(n1, n2)
	for _, line := range ingress {
		n1.sh(line)
	}
	for _, n := range []kubeNode{n1, n2} { // kube-proxy's health port may be ready before its rules are
		n.eventually("nft list table ip kube-proxy | grep -q " + secondAddr.String())
	}
	visits := func(nodes ...string) {
		t.Helper()
		served("ingress", nodes...)
		plan := oneRequestEach(l, load.HTTP, webPort)
		plan.Target, plan.Count, plan.Rate = netip.AddrPortFrom(secondAddr, webPort), 200, 200
		answered := map[string]bool{}
		for _, r := range allAnswered(t, l, plan) {
			answered[r.Node] = true
		}
		if len(answered) != len(nodes) || !answered[nodes[0]] {
			t.Errorf("the pods of %v answered, want those of %v", answered, nodes)
		}
	}
	visits("n1", "n2")
	client := l.Clients[0]
	if records := requests(t, client.Namespace, client.Source(0), load.HTTP, netip.AddrPortFrom(secondAddr, 10256), time.Second); records[0].Failure != load.Timeout {
		t.Errorf("kube-proxy's own port on the virtual IP: %+v", records[0])
	}
	n1.readyPods(n1)
	visits("n1")
	n1.readyPods(n1, n2)
	visits("n1", "n2")

	n2.sh(reboot[0])
	visits("n1")
	n2.sh(reboot[1])
	visits("n1", "n2")
	served("api", "n1", "n2")

	require.NoError(t, first.Signal(syscall.SIGKILL))
	served("api", "n2")
	n1.eventually("kubectl get --raw /readyz")
	require.NoError(t, lab.Armed(t.Context(), l.Nodes))
	require.NoError(t, n1.Port.Unplug())
	n1.killAll()
	visits("n2")
}
