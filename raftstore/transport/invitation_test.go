package transport

import (
	"crypto/rand"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeGreeter greets with "hello".
type fakeGreeter struct{}

func (fakeGreeter) Greeting() ([]byte, error) { return []byte("hello"), nil }

func invite(t *testing.T, p *Port, until time.Duration, nodes int) Code {
	t.Helper()
	code, err := p.Invite(Invitation{Until: time.Now().Add(until), Nodes: nodes, Greeter: fakeGreeter{}, Secret: []byte("secret")})
	require.NoError(t, err)
	return code
}

// call returns what a machine gets with a code.
func call(t *testing.T, code Code, p *Port, take bool) (string, error) {
	t.Helper()
	v, err := code.Call(t.Context(), p.Addr())
	if err != nil {
		return "", err
	}
	defer v.Close()
	if !take {
		return string(v.Greeting), nil
	}
	var ticket Ticket
	rand.Read(ticket[:])
	secret, err := v.Borrow(ticket)
	if err == nil {
		v.Joined()
	}
	return string(secret), err
}

// A code gives the secret away once. Another, a used and an old one get nothing.
func TestACodeWorksOnce(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	code := invite(t, p, time.Hour, 1)
	if got, err := call(t, newCode(), p, true); !errors.Is(err, ErrCode) {
		t.Errorf("another code: %q, %v", got, err)
	}
	if got, err := call(t, code, p, false); err != nil || got != "hello\n" {
		t.Errorf("look: %q, %v", got, err)
	}
	if got, err := call(t, code, p, true); err != nil || got != "secret" {
		t.Errorf("take: %q, %v", got, err)
	}
	if got, err := call(t, code, p, true); !errors.Is(err, ErrCode) {
		t.Errorf("take again: %q, %v", got, err)
	}
	if got, err := call(t, invite(t, p, 0, 1), p, true); !errors.Is(err, ErrCode) {
		t.Errorf("an old code: %q, %v", got, err)
	}
}

// borrow asks for the secret with a ticket, as a join does.
func borrow(t *testing.T, code Code, p *Port, ticket byte, succeeds bool) error {
	t.Helper()
	v, err := code.Call(t.Context(), p.Addr())
	if err != nil {
		return err
	}
	defer v.Close()
	secret, err := v.Borrow(Ticket{ticket})
	if err == nil && string(secret) != "secret" {
		t.Errorf("the secret is %q", secret)
	}
	if err == nil && succeeds {
		v.Joined()
	}
	return err
}

// A machine whose join has failed can come again, and no other in its place.
func TestACodeIsUsedUpWhenItsMachineHasJoined(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	code := invite(t, p, time.Hour, 2)
	for i, step := range []struct {
		ticket            byte
		succeeds, refused bool
	}{
		{ticket: 1}, {ticket: 1}, {ticket: 2}, {ticket: 3, refused: true},
		{ticket: 1, succeeds: true}, {ticket: 1, refused: true}, {ticket: 3, refused: true}, {ticket: 2},
	} {
		if err := borrow(t, code, p, step.ticket, step.succeeds); errors.Is(err, ErrCode) != step.refused {
			t.Fatalf("step %d, %+v: %v", i, step, err)
		}
	}
	if got, err := call(t, code, p, true); !errors.Is(err, ErrCode) {
		t.Errorf("without a ticket: %q, %v", got, err)
	}
	require.NoError(t, borrow(t, code, p, 2, true))
	if got, err := call(t, code, p, false); !errors.Is(err, ErrCode) {
		t.Errorf("a look after all have joined: %q, %v", got, err)
	}
}

// A code that waits for one machine is not given to the next, and does not count for the limit.
func TestFailedJoinsBlockNoInvitation(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	for ticket := range byte(2 * maxInvitations) {
		code, err := p.Invite(Invitation{Until: time.Now().Add(time.Hour), Nodes: 1, Greeter: fakeGreeter{}, Secret: []byte("secret"), Shared: true})
		if err == nil {
			err = borrow(t, code, p, ticket, false)
		}
		require.NoError(t, err, "machine %d", ticket)
	}
}

// Of many machines that come at once, as many get the secret as are invited.
func TestManyUseACodeAtOnce(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	code := invite(t, p, time.Hour, 2)
	var got atomic.Int32
	var group sync.WaitGroup
	for range 20 {
		group.Go(func() {
			if _, err := call(t, code, p, true); err == nil {
				got.Add(1)
			}
		})
	}
	group.Wait()
	if got.Load() != 2 {
		t.Errorf("%d machines got the secret of 2", got.Load())
	}
}

// A code is no key: the nodes' own protocols stay closed.
func TestACodeOpensNothingElse(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	code := invite(t, p, time.Hour, 1)
	guest, err := issueIdentity(code.derive("join ca 1", 32), "guest", code.id())
	require.NoError(t, err)
	other := &Port{options: p.options}
	other.keys.Store(&keyring{held: []*heldKey{{identity: guest, name: protocolKey}}})
	for _, serverID := range []string{anyServer, code.id()} {
		c, err := other.dial(t.Context(), protocolHTTP, p.Addr(), serverID)
		if err == nil {
			_, err = c.Read(make([]byte, 1)) // the server's refusal comes after the client's handshake
			c.Close()
		}
		assert.Error(t, err, "server %s takes the code for the key", serverID)
	}
}

func TestAnInvitationHasItsLimits(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	for range maxInvitations {
		invite(t, p, time.Hour, 1)
	}
	_, err := p.Invite(Invitation{Until: time.Now().Add(time.Hour), Nodes: 1})
	assert.ErrorIs(t, err, ErrInvitations, "one more")
}

func TestParseCode(t *testing.T) {
	code := newCode()
	text := code.Text()
	for _, typed := range []string{text, " " + text, "", text[:len(text)-1], text + "A"} {
		got, err := ParseCode(typed)
		if right := len(typed) >= len(text) && typed != text+"A"; right != (err == nil) || right && got != code {
			t.Errorf("%q: %v, %v", typed, got, err)
		}
	}
}
