package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
)

// During a key rotation a node has two keys. A client lists the ids of its keys as ALPN names, the
// preferred one first, and the server uses the first one that it has. So two nodes can connect as long
// as they share any key.

// protocolKey is the prefix of an ALPN name that has the id of a key.
const protocolKey = "earshot-key/"

// heldKey is a cluster key with all that is derived from it.
type heldKey struct {
	*identity
	key    Key
	name   string // for ALPN
	server *tls.Config
	conns  connSet // the connections that were authenticated with the key
}

// keyring has the keys that a node accepts, the preferred one first. It is never changed.
type keyring struct {
	held    []*heldKey
	beacons [][]byte
}

// newKeyring derives what the keys need, unless the keyring before has it.
func newKeyring(o Options, before *keyring, keys ...Key) (*keyring, error) {
	r := &keyring{}
	for _, key := range keys {
		h := before.find(protocolKey + key.ID())
		if h == nil {
			id, err := newIdentity(key, o.Name, o.ServerID)
			if err != nil {
				return nil, err
			}
			h = &heldKey{identity: id, key: key, name: protocolKey + key.ID(), server: id.serverConfig(protocolRaft, protocolHTTP)}
		}
		r.held = append(r.held, h)
		r.beacons = append(r.beacons, key.ForBeacons())
	}
	return r, nil
}

func (r *keyring) find(name string) *heldKey {
	for _, h := range r.held {
		if h.name == name {
			return h
		}
	}
	return nil
}

// choose returns the key for a client that offers these ALPN names.
func (r *keyring) choose(offered []string) *heldKey {
	for _, name := range offered {
		if h := r.find(name); h != nil {
			return h
		}
	}
	return r.held[0]
}

// clientConfig is for one connection. It notes there which key the server has chosen.
func (r *keyring) clientConfig(c *keyedConn, protocol, serverID string) *tls.Config {
	config := r.held[0].clientConfig(protocol, serverID)
	config.RootCAs = x509.NewCertPool()
	for _, h := range r.held {
		config.RootCAs.AddCert(h.root)
		config.NextProtos = append(config.NextProtos, h.name)
	}
	// TLS 1.3 verifies the server before it asks for the client's certificate.
	config.VerifyConnection = func(s tls.ConnectionState) error {
		for _, h := range r.held {
			if slices.ContainsFunc(s.VerifiedChains[0], h.root.Equal) {
				c.key = h
				return nil
			}
		}
		return ErrWrongKey
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.key.cert, nil }
	return config
}

// keyedConn is the connection below TLS. It ends when its key is dropped.
type keyedConn struct {
	net.Conn
	key *heldKey // chosen in the handshake; nil for an invited machine
}

// authenticated must be called after the handshake, before another goroutine has the connection. If the
// key was dropped meanwhile, the connection is closed.
func (c *keyedConn) authenticated() {
	if c.key != nil {
		c.Conn = c.key.conns.add(c.Conn)
	}
}

// SetKeys sets the keys that the port accepts, the preferred one first. It closes all connections,
// in both directions, that were authenticated with another key, and ends all invitations.
func (p *Port) SetKeys(keys ...Key) error {
	if len(keys) == 0 {
		return errors.New("a port needs a key")
	}
	p.invited.mu.Lock() // no invitation gets a key that it was not made for
	defer p.invited.mu.Unlock()
	before := p.keys.Load()
	next, err := newKeyring(p.options, before, keys...)
	if err != nil {
		return err
	}
	p.keys.Store(next)
	clear(p.invited.all)
	for _, h := range before.held {
		if next.find(h.name) == nil {
			h.conns.closeAll()
		}
	}
	return nil
}

// BeaconKeys returns the keys for beacons: the first one signs, and all are accepted. Nobody may write
// to them.
func (p *Port) BeaconKeys() [][]byte { return p.keys.Load().beacons }

// keyedTransport starts a new pool of connections when the preferred key changes. Requests that are
// under way end on their old connections, so none is cut when the old key is dropped later.
type keyedTransport struct {
	port *Port

	mu   sync.Mutex
	key  *heldKey
	pool *http.Transport
}

func (t *keyedTransport) current() *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if key := t.port.keys.Load().held[0]; key != t.key {
		if t.pool != nil {
			t.pool.CloseIdleConnections() // and those that become idle
		}
		t.key, t.pool = key, t.port.newPool()
	}
	return t.pool
}

// RoundTrip implements http.RoundTripper.
func (t *keyedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.current().RoundTrip(r)
}

// CloseIdleConnections is called by http.Client.
func (t *keyedTransport) CloseIdleConnections() { t.current().CloseIdleConnections() }
