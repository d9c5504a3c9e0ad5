package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// A machine that is invited knows no cluster key. It proves that it has the code of the invitation,
// and the inviting node does the same: both make their certificates from the code. So a wrong, used or
// old code fails in the handshake. Then the machine reads the greeting. It gets the secret when it
// asks for it, and that uses up the code.

const (
	// protocolJoin is the ALPN name for machines that are invited.
	protocolJoin = "earshot-join/1"
	// maxInvitations is how many invitations a node can have open.
	maxInvitations = 5
	// visitTime is how long an invited machine may take to decide.
	visitTime = time.Minute
	// maxGreeting limits what an invited machine reads, in bytes.
	maxGreeting = 4 << 20
)

// ErrInvitations: this node has invited too many.
var ErrInvitations = fmt.Errorf("%d invitations are open, and a node can have no more", maxInvitations)

// Greeter describes the cluster to a machine that is invited, in a single line.
type Greeter interface{ Greeting() ([]byte, error) }

// Invitation is what a node offers to machines with a code.
type Invitation struct {
	Until   time.Time
	Nodes   int     // how many machines can use it
	Greeter Greeter // is heard before a machine decides
	Secret  []byte  // a single line; nil for the cluster key
	// Shared: if another shared invitation is open, it gets the new end, and its code is used again.
	Shared   bool
	code     Code
	identity *identity
}

// invitations are the open ones, by the id of their code.
type invitations struct {
	mu  sync.Mutex
	all map[string]*Invitation
}

// Invite opens an invitation. It is in memory alone, and ends with the process or a change of the keys at
// the latest.
func (p *Port) Invite(i Invitation) (Code, error) {
	code := newCode()
	var err error
	if i.identity, err = issueIdentity(code.derive("join ca 1", 32), p.options.Name, code.id()); err != nil {
		return Code{}, err
	}
	p.invited.mu.Lock()
	defer p.invited.mu.Unlock()
	for id, other := range p.invited.all {
		if time.Now().After(other.Until) {
			delete(p.invited.all, id)
		}
	}
	for _, other := range p.invited.all {
		if i.Shared && other.Shared {
			other.Until = i.Until
			return other.code, nil
		}
	}
	if i.code = code; i.Secret == nil {
		i.Secret = []byte(p.keys.Load().held[0].key.Text())
	}
	if len(p.invited.all) >= maxInvitations {
		return Code{}, ErrInvitations
	}
	if p.invited.all == nil {
		p.invited.all = map[string]*Invitation{}
	}
	p.invited.all[code.id()] = &i
	return code, nil
}

// find returns an open invitation. With use, one machine less can use it.
func (v *invitations) find(id string, use bool) (Invitation, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	i := v.all[id]
	if i == nil || time.Now().After(i.Until) {
		return Invitation{}, ErrCode
	}
	if use {
		if i.Nodes--; i.Nodes <= 0 {
			delete(v.all, id)
		}
	}
	return *i, nil
}

// welcome serves an invited machine, which has proved its code.
func (p *Port) welcome(c *tls.Conn) error {
	defer c.Close()
	id := c.ConnectionState().ServerName
	i, err := p.invited.find(id, false)
	if err != nil {
		return err
	}
	if err := c.SetDeadline(time.Now().Add(visitTime)); err != nil {
		return err
	}
	greeting, err := i.Greeter.Greeting()
	if err != nil {
		return err
	}
	if _, err := c.Write(append(greeting, '\n')); err != nil {
		return err
	}
	if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
		return nil // it has only looked
	}
	if _, err := p.invited.find(id, true); err != nil { // another machine was faster
		return err
	}
	p.options.Log.Info("giving the cluster key to an invited machine", "address", remoteAddr(c))
	_, err = c.Write(slices.Concat(i.Secret, []byte{'\n'}))
	return err
}

// Visit is the connection of an invited machine to the node that invited it.
type Visit struct {
	Greeting []byte
	conn     *tls.Conn
	read     *bufio.Reader
}

// Call connects to a node that has given out the code. The error is ErrCode if the node does not
// take it.
func (c Code) Call(ctx context.Context, address string) (*Visit, error) {
	own, err := issueIdentity(c.derive("join ca 1", 32), "invited", c.id())
	if err != nil {
		return nil, err
	}
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	v := &Visit{conn: tls.Client(raw, own.clientConfig(protocolJoin, c.id()))}
	v.read = bufio.NewReader(io.LimitReader(v.conn, maxGreeting))
	err = v.conn.HandshakeContext(ctx)
	if err == nil {
		err = v.conn.SetDeadline(time.Now().Add(visitTime))
	}
	if err == nil {
		v.Greeting, err = v.read.ReadBytes('\n')
	}
	if err != nil {
		raw.Close()
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, err
		}
		return nil, fmt.Errorf("%w: %w", ErrCode, err)
	}
	return v, nil
}

// Take uses the code up, and returns the secret.
func (v *Visit) Take() ([]byte, error) {
	if _, err := v.conn.Write([]byte{'\n'}); err != nil {
		return nil, err
	}
	secret, err := v.read.ReadBytes('\n')
	if err != nil {
		return nil, fmt.Errorf("%w: another machine has just used it", ErrCode)
	}
	return secret[:len(secret)-1], nil
}

// Local is this machine's address towards the node.
func (v *Visit) Local() net.Addr { return v.conn.LocalAddr() }

// Close ends the visit.
func (v *Visit) Close() error { return v.conn.Close() }
