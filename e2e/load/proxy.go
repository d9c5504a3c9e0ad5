package load

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"net/netip"
	"time"
)

// A Proxy ends TLS, and passes each connection on, as HAProxy does in mode tcp. It closes one that its backend refuses.
type Proxy struct{ Listen, Backend string }

// proxySource is where the connections of remote clients come from, so that a backend can tell them from a health check.
var proxySource = netip.MustParseAddr("127.0.0.2")

// SelfSigned makes a certificate for a day.
func SelfSigned() (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}

func (p Proxy) listen() (net.Listener, error) {
	certificate, err := SelfSigned()
	if err != nil {
		return nil, err
	}
	return tls.Listen("tcp", p.Listen, &tls.Config{Certificates: []tls.Certificate{certificate}})
}

func (p Proxy) pass(client net.Conn) {
	if client.(*tls.Conn).Handshake() != nil {
		return
	}
	var d net.Dialer
	if !client.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
		d.LocalAddr = &net.TCPAddr{IP: proxySource.AsSlice()}
	}
	backend, err := d.Dial("tcp", p.Backend)
	if err != nil {
		return
	}
	go func() {
		defer backend.Close()
		_, _ = io.Copy(backend, client) // any end closes both
	}()
	_, _ = io.Copy(client, backend)
}
