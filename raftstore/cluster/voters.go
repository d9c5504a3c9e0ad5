package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"
)

// Leadership is what a node knows about the leader.
type Leadership struct {
	Term     uint64
	Addr     string // where the leader listens for other nodes; empty if no leader is known
	ServerID string
	Self     bool
	Since    time.Time // when this node became the leader
}

// Server is a node as Raft knows it, by the id of its data directory.
type Server struct {
	ID    string
	Addr  string
	Voter bool
}

// Voters are the servers that vote.
func Voters(servers []Server) []Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return !s.Voter })
}

// MaxVoters is the largest number of servers that vote: two of five can fail. More voters would
// make each commit slower and the cluster hardly safer.
const MaxVoters = 5

// Majority is the number of voters that must agree.
func Majority(voters int) int { return voters/2 + 1 }

// ToleratedFailures is how many more voters can fail before the cluster stops.
func ToleratedFailures(voters, living int) int { return living - Majority(voters) }

// MayAddVoter reports whether one more server can get a vote. While a voter is dead, the living
// ones must be a majority without the new one, because it may not follow yet.
func MayAddVoter(voters, living int) bool {
	return voters < MaxVoters && (living == voters || living >= Majority(voters+1))
}

// VotersSum is a checksum of the set of the voters among these servers.
func VotersSum(servers []Server) (sum uint64) {
	for _, s := range Voters(servers) {
		hash := sha256.Sum256([]byte(s.ID))
		sum += binary.BigEndian.Uint64(hash[:])
	}
	return sum
}
