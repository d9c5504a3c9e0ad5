package transport

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"
)

// The protocols that share the port, as ALPN names.
const (
	protocolRaft = "earshot-raft/1"
	protocolHTTP = "earshot-peer/1"
)

// anyServer is the TLS server name for a node whose server id the client does not know. A client that knows the id uses
// it as the server name. So a message for one data directory never reaches another data directory at the same address
// (rule P9).
const anyServer = "earshot"

// ErrWrongKey is wrapped by the error of a connection to a node that has another cluster key.
var ErrWrongKey = errors.New("another cluster key")

// errOtherServer refuses a connection that is meant for another server id.
var errOtherServer = errors.New("the connection is meant for another data directory")

// identity proves to other nodes that this node has the cluster key. Certificates come from an authority whose key is
// derived from the cluster key, so a program with the key can be any node.
type identity struct {
	cert tls.Certificate
	root *x509.Certificate
	pool *x509.CertPool
}

// newIdentity issues a certificate for the node with the given name and server id.
func newIdentity(key Key, name, serverID string) (*identity, error) {
	if key.text == "" {
		return nil, fmt.Errorf("issue certificate: %w: it is empty", ErrKey)
	}
	seed, err := hkdf.Key(sha256.New, []byte(key.text), []byte("earshot"), "peer ca 1", ed25519.SeedSize)
	if err != nil {
		return nil, fmt.Errorf("derive authority: %w", err)
	}
	return issueIdentity(seed, name, serverID)
}

// issueIdentity issues a certificate by the authority that has the seed.
func issueIdentity(seed []byte, name, serverID string) (*identity, error) {
	authority := ed25519.NewKeyFromSeed(seed)
	ca := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "earshot cluster"},
		NotBefore:             verifyTime.AddDate(-50, 0, 0),
		NotAfter:              verifyTime.AddDate(50, 0, 0),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	root, err := issue(ca, ca, authority.Public(), authority)
	if err != nil {
		return nil, err
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	leaf, err := issue(&x509.Certificate{
		SerialNumber: big.NewInt(2),
		Subject:      pkix.Name{CommonName: name},
		DNSNames:     []string{anyServer, serverID},
		NotBefore:    ca.NotBefore,
		NotAfter:     ca.NotAfter,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}, root, public, authority)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AddCert(root)
	return &identity{
		cert: tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: private, Leaf: leaf},
		root: root,
		pool: pool,
	}, nil
}

func issue(template, parent *x509.Certificate, public, signer any) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, signer)
	if err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	return cert, nil
}

// verifyTime is the time at which nodes verify each other's certificates. It is fixed, because
// clocks may be wrong and a cluster must not stop on a date.
var verifyTime = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

func fixedTime() time.Time { return verifyTime }

// serverConfig is for the port.
func (i *identity) serverConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		Certificates:           []tls.Certificate{i.cert},
		ClientCAs:              i.pool,
		ClientAuth:             tls.RequireAndVerifyClientCert,
		MinVersion:             tls.VersionTLS13,
		CurvePreferences:       curves(),
		NextProtos:             protocols,
		SessionTicketsDisabled: true,
		Time:                   fixedTime,
	}
}

// clientConfig is for a connection to the node with the given server id, or to anyServer.
func (i *identity) clientConfig(protocol, serverID string) *tls.Config {
	return &tls.Config{
		// The node's certificate, whatever authorities the other side names.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &i.cert, nil },
		RootCAs:              i.pool,
		ServerName:           serverID,
		MinVersion:           tls.VersionTLS13,
		CurvePreferences:     curves(),
		NextProtos:           []string{protocol},
		Time:                 fixedTime,
	}
}

// curves leaves out Go's default key exchange, which withstands quantum computers but doubles
// the cost of a handshake. Nobody needs in ten years what nodes tell each other today.
func curves() []tls.CurveID { return []tls.CurveID{tls.X25519} }

// explain returns the error of a handshake in words for an operator.
func explain(address string, err error) error {
	if isWrongKey(err) {
		return fmt.Errorf("the node at %s has %w", address, ErrWrongKey)
	}
	return err
}

// isWrongKey reports whether a handshake failed because the certificates have different
// authorities. The side that was refused only gets an alert.
func isWrongKey(err error) bool {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return true
	}
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "remote error" {
		return false
	}
	alert := op.Err.Error()
	return alert == "tls: bad certificate" || alert == "tls: unknown certificate authority"
}
