package rules

import (
	"errors"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// besideOthers returns tables with a large service, a socket to listen on, and the connection of another program.
func besideOthers(t *testing.T) (*Tables, spec.Service, *netlink.Conn, *nftables.Conn) {
	t.Helper()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	s := ownAll()
	s.Hash.Buckets = 2 * maxChangesWhileListening
	write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{s}})
	var socket *netlink.Conn
	var others *nftables.Conn
	w.Node.Do(func() {
		var err error
		socket, err = netlink.Dial(unix.NETLINK_NETFILTER, nil)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, socket.Close()) })
		others, err = nftables.New(nftables.AsLasting())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, others.CloseLasting()) })
	})
	return tables, s, socket, others
}

// The agent does not listen to its own large transactions. It learns all the same if another program
// has written meanwhile.
func TestWatchSkipsOwnLargeTransactions(t *testing.T) {
	t.Parallel()
	tables, s, socket, others := besideOthers(t)
	// What was written before the change has been heard. To compare all rules for it would delay a handoff.
	others.AddTable(&nftables.Table{Name: "earlier", Family: nftables.TableFamilyINet})
	require.NoError(t, others.Flush())
	missed := 0
	stop, err := tables.Listen(socket, func() { missed++ })
	require.NoError(t, err)
	defer stop()

	s.Own = hashmode.Range(0, 2*maxChangesWhileListening-1)
	require.NoError(t, tables.Update(spec.Ruleset{Index: 2, Services: []spec.Service{s}}))
	s.Own = hashmode.Range(0, 2*maxChangesWhileListening-2)
	require.NoError(t, tables.Update(spec.Ruleset{Index: 3, Services: []spec.Service{s}}))
	heard := 0
	for end := false; !end; {
		messages, err := socket.Receive()
		require.NoError(t, err)
		for _, m := range messages {
			heard++
			end = m.Header.Type&0xff == unix.NFT_MSG_NEWGEN
		}
	}
	if heard < 2 || heard > 20 || missed > 0 {
		t.Errorf("heard %d messages about one bucket, and missed some %d times", heard, missed)
	}

	have, want := tables.have, contents{buckets: map[setID]hashmode.Set{{family: inet, name: setOwn(s.Name), bitmap: inBitmap(s)}: {}}}
	require.NoError(t, tables.commit(have.part(want), want, false, func() error {
		others.AddTable(&nftables.Table{Name: "theirs", Family: nftables.TableFamilyINet})
		require.NoError(t, others.Flush())
		return tables.change(have.part(want), want)
	}))
	if missed != 1 {
		t.Errorf("told %d times that another program may have written", missed)
	}

	// A large change fails because the tables are gone.
	_, err = tables.Read()
	require.NoError(t, err)
	err = tables.commit(have.part(want), want, false, func() error {
		others.FlushRuleset()
		require.NoError(t, others.Flush())
		return tables.change(have.part(want), want)
	})
	if err == nil || missed != 2 {
		t.Errorf("told %d times in all, although the tables are gone (%v)", missed, err)
	}
}

// The kernel raises the generation first, and sends its messages at the end of a commit. A large change
// that begins in between must not leave the other program's write unnoticed.
func TestWatchNoticesAForeignCommitInProgress(t *testing.T) {
	t.Parallel()
	tables, s, socket, others := besideOthers(t)
	table := others.AddTable(&nftables.Table{Name: "theirs", Family: nftables.TableFamilyINet})
	set := &nftables.Set{Table: table, Name: "ports", KeyType: nftables.TypeInetService}
	require.NoError(t, others.AddSet(set, nil))
	for high := range byte(100) {
		var ports []nftables.SetElement
		for low := range byte(200) {
			ports = append(ports, nftables.SetElement{Key: []byte{high, low}})
		}
		require.NoError(t, others.SetAddElements(set, ports))
		require.NoError(t, others.Flush())
	}
	missed := false
	stop, err := tables.Listen(socket, func() { missed = true })
	require.NoError(t, err)
	defer stop()

	before, done := tables.generation(), make(chan error, 1)
	others.FlushSet(set) // a message about each element makes this commit long
	go func() { done <- others.Flush() }()
	for tables.generation() == before && len(done) == 0 {
		runtime.Gosched()
	}
	s.Own = hashmode.Range(0, 2*maxChangesWhileListening-1)
	require.NoError(t, tables.Update(spec.Ruleset{Index: 2, Services: []spec.Service{s}}))
	require.NoError(t, <-done)

	require.NoError(t, socket.SetReadDeadline(time.Now().Add(5*time.Second)))
	// An overflow of the socket has the agent compare its rules, too.
	if _, err := socket.Receive(); err != nil && !errors.Is(err, unix.ENOBUFS) && !missed {
		t.Errorf("the other program's write went unnoticed: %v", err)
	}
}

// A note about a flow is a transaction. To read all rules after it would keep the next map waiting.
func TestOnlyAnotherProgramsTransactionHasAllRulesReadAgain(t *testing.T) {
	t.Parallel()
	tables, s, socket, others := besideOthers(t)
	rs := nfttest.WithQueue(2, s)
	write(t, tables, rs)
	stop, err := tables.Listen(socket, func() {})
	require.NoError(t, err)
	defer stop()
	watch := tables.Watch()
	readsAgain := func(transactions int) bool {
		for transactions > 0 {
			messages, err := socket.Receive()
			require.NoError(t, err)
			for _, m := range messages {
				watch.Concerns(m)
				if m.Header.Type&0xff == unix.NFT_MSG_NEWGEN {
					transactions--
				}
			}
		}
		tables.found.verified = "as before"
		_, err := tables.Read()
		require.NoError(t, err)
		return tables.found.verified == ""
	}
	note := func(port uint16) {
		flow := spec.Flow{Protocol: spec.UDP, Client: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), port), Server: netip.AddrPortFrom(s.Address, 53)}
		require.NoError(t, tables.AddPeerFlows([]spec.Flow{flow}, time.Minute))
	}
	readsAgain(0)
	note(1)
	note(2)
	assert.False(t, readsAgain(2), "after its own notes")

	note(3)
	others.AddTable(&nftables.Table{Name: "theirs", Family: nftables.TableFamilyINet})
	require.NoError(t, others.Flush())
	note(4)
	assert.True(t, readsAgain(3), "after another program's transaction between two notes")

	require.NoError(t, tables.ForgetMapIndex())
	assert.True(t, readsAgain(1), "after it has removed the index")
}
