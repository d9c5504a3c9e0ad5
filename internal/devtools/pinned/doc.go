// Package pinned lists where Earshot relies on undocumented behaviour of two libraries. Its test fails
// if the build uses another version than the one named here. To update one, check each item against the
// new source, run the tests named for it, and then change its heading.
//
// # github.com/hashicorp/raft v1.8.0
//
// Run `go test ./raftstore/... ./coordinator/sim`. raftstore/doc.go has the reasons.
//
//   - raftstore/transport/heartbeat.go: leases ride on heartbeats. Raft must not read Leader of a
//     request whose Addr is set, Addr of the response, or NoRetryBackoff after a success.
//   - raftstore/transport/transport.go: heartbeats that could change term or role bypass the library's
//     fast path, which races with its main goroutine.
//   - raftstore/transport/pace.go: ReloadConfig with a shorter timeout makes Raft check that timeout at once.
//   - raftstore/transport/election_backoff.go: ReloadConfig changes the timeout of the next election.
//   - raftstore/transport/new_voter.go: Raft uses the ID in a vote request's header only to look the
//     candidate up in its configuration.
//   - raftstore/transport/commit_notifier.go: an AppendEntries without entries advances the commit index.
//   - raftstore/transport/calls.go: Raft backs off exponentially after a failed call with entries.
//   - raftstore/transport/rpc_client.go: it speaks the wire format of the library's net_transport.go.
//   - raftstore/transport/slow_election.go: Raft restarts a candidate's timer when the timeout changes.
//   - raftstore/database.go: a vote is two writes with known keys, first the term and then the candidate.
//   - raftstore/log.go: Raft panics if it cannot store the term.
//   - raftstore/datadir.go: the file snapshot store leaves an unfinished snapshot behind after a crash.
//
// # github.com/google/nftables v0.4.0
//
// Run `go test ./nft/...` as root.
//
//   - nft/conn/user_data_linux.go: batches are captured through WithTestDial, a hook for tests, then
//     completed and sent by us. TestTheLibraryWritesKnownBytes pins what the hook sees.
//   - nft/conn/nftables_linux.go: WithSockOptions hands over the socket that a lasting connection keeps using.
//     Close of that socket ends the library's reading, and a read deadline does not.
//   - nft/rules/ended_linux.go: every CtTimeout is encoded and decoded through one global map.
//   - nft/rules/transaction_linux.go: a long list of elements is split, and an empty one writes no message. The
//     kernel would take an empty list of elements to delete for all.
//   - nft/rules/match.go: a hash seed of 0 is not sent, so the kernel would choose one.
package pinned
