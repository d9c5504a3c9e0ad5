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
// asks for it, and that uses up the code. If it asks with a ticket, a random number of its own, it can ask
// again with that ticket until it reports that it has joined. No other machine can take its place,
// because it has seen the secret.

const (
	// protocolJoin is the ALPN name for machines that are invited.
	protocolJoin = "earshot-join/1"
	// maxInvitations is how many invitations a node can have open.
	maxInvitations = 5
	// visitTime is how long an invited machine may take to decide.
	visitTime = time.Minute
	// maxGreeting limits what an invited machine reads, in bytes.
	maxGreeting = 4 << 20
	// withTicket begins the request for the secret.
	withTicket = 't'
)

// A Ticket distinguishes an invited machine from others that have the same code. It must be random.
type Ticket [16]byte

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
	joining  []Ticket // of the machines that have the secret and have not joined yet
}

// invitations holds the open invitations, by the id of their code.
type invitations struct {
	mu  sync.Mutex
	all map[string]*Invitation
}

// Invite opens an invitation. It is in memory alone, and ends with the process or a change of the keys at
// the latest.
func (p *Port) Invite(i Invitation) (Code, error) {
	code := newCode()
	var err error
	i.identity, err = issueIdentity(code.derive("join ca 1", 32), p.options.Name, code.id())
	if err != nil {
		return Code{}, err
	}
	p.invited.mu.Lock()
	defer p.invited.mu.Unlock()
	for id, other := range p.invited.all {
		if time.Now().After(other.Until) {
			delete(p.invited.all, id)
		}
	}
	open := 0
	for _, other := range p.invited.all {
		if other.Nodes <= 0 { // it only waits for machines that are joining
			continue
		}
		open++
		if i.Shared && other.Shared {
			other.Until = i.Until
			return other.code, nil
		}
	}
	i.Nodes = max(i.Nodes, 1)
	i.code = code
	if i.Secret == nil {
		i.Secret = []byte(p.keys.Load().held[0].key.Text())
	}
	if open >= maxInvitations {
		return Code{}, ErrInvitations
	}
	if p.invited.all == nil {
		p.invited.all = map[string]*Invitation{}
	}
	p.invited.all[code.id()] = &i
	return code, nil
}

// find returns an open invitation.
func (v *invitations) find(id string) (Invitation, error) {
	return v.change(id, func(*Invitation) bool { return true })
}

// take gives a machine its place in an invitation.
func (v *invitations) take(id string, ticket Ticket) error {
	_, err := v.change(id, func(i *Invitation) bool {
		if slices.Contains(i.joining, ticket) {
			return true
		}
		if i.Nodes <= 0 {
			return false
		}
		i.Nodes--
		i.joining = append(i.joining, ticket)
		return true
	})
	return err
}

// joined makes a ticket void.
func (v *invitations) joined(id string, ticket Ticket) {
	_, _ = v.change(id, func(i *Invitation) bool { // it may have ended
		i.joining = slices.DeleteFunc(i.joining, func(t Ticket) bool { return t == ticket })
		return true
	})
}

// change calls f with an open invitation, and ends one that nobody can use any more.
func (v *invitations) change(id string, f func(*Invitation) (allowed bool)) (Invitation, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	i := v.all[id]
	if i == nil || time.Now().After(i.Until) || !f(i) {
		return Invitation{}, ErrCode
	}
	if i.Nodes <= 0 && len(i.joining) == 0 {
		delete(v.all, id)
	}
	return *i, nil
}

// welcome serves an invited machine, which has proved its code.
func (p *Port) welcome(c *tls.Conn) error {
	defer c.Close()
	id := c.ConnectionState().ServerName
	i, err := p.invited.find(id)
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
	request := make([]byte, 1)
	if _, err := io.ReadFull(c, request); err != nil {
		return nil // it has only looked
	}
	var ticket Ticket
	if _, err := io.ReadFull(c, ticket[:]); err != nil {
		return err
	}
	if err := p.invited.take(id, ticket); err != nil { // another machine was faster
		return err
	}
	p.options.Log.Info("giving the cluster key to an invited machine", "address", remoteAddr(c))
	if _, err := c.Write(slices.Concat(i.Secret, []byte{'\n'})); err != nil {
		return err
	}
	if err := c.SetDeadline(i.Until); err != nil {
		return err
	}
	if _, err := io.ReadFull(c, request); err != nil {
		return fmt.Errorf("it has the key, and may try again: %w", err)
	}
	p.invited.joined(id, ticket)
	return nil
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
	if err := v.readGreeting(ctx); err != nil {
		raw.Close()
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, err
		}
		return nil, fmt.Errorf("%w: %w", ErrCode, err)
	}
	return v, nil
}

func (v *Visit) readGreeting(ctx context.Context) (err error) {
	if err := v.conn.HandshakeContext(ctx); err != nil {
		return err
	}
	if err := v.conn.SetDeadline(time.Now().Add(visitTime)); err != nil {
		return err
	}
	v.Greeting, err = v.read.ReadBytes('\n')
	return err
}

// Borrow returns the secret. Until Joined, the code works again with this ticket, and with no other.
func (v *Visit) Borrow(ticket Ticket) ([]byte, error) {
	if _, err := v.conn.Write(append([]byte{withTicket}, ticket[:]...)); err != nil {
		return nil, err
	}
	secret, err := v.read.ReadBytes('\n')
	if err != nil {
		return nil, fmt.Errorf("%w: another machine has used it", ErrCode)
	}
	return secret[:len(secret)-1], nil
}

// Joined uses the code up after Borrow. If the node does not hear it, the ticket works until the code ends.
func (v *Visit) Joined() {
	_ = v.conn.SetDeadline(time.Now().Add(handshakeTimeout))
	if _, err := v.conn.Write([]byte{'\n'}); err == nil {
		_, _ = v.read.ReadByte() // the node hangs up when it has done it
	}
}

// Local is this machine's address towards the node.
func (v *Visit) Local() net.Addr { return v.conn.LocalAddr() }

// Close ends the visit.
func (v *Visit) Close() error { return v.conn.Close() }
