package coordinator_test

import (
	"context"
	"iter"
	"net"
	"net/netip"
	"testing"
	"time"

	"earshot/coordinator"
	"earshot/coordinator/doctor"
	"earshot/coordinator/event"
	"earshot/hashmode"
	"earshot/nft"
	"earshot/raftstore"
)

// TestReleasedAPI builds what Go programs could build with the first release: all of
// hashmode, and the client of the agent with its types. The compiler
// is the judge: a line may be added, and none may go.
func TestReleasedAPI(*testing.T) {
	var _ *nft.Gateway = nft.Heard{}.Gateway
	var _ *raftstore.Definition = raftstore.Redefinition{}.Definition
	var _ *raftstore.Definition = raftstore.Redefinition{}.Was
	var _ []coordinator.KeyChange = coordinator.ServiceChange{}.Keys
	var _ []coordinator.NodeStatus = coordinator.Status{}.Nodes
	var _ []coordinator.ServiceChange = coordinator.ApplyPlan{}.Services
	var _ []coordinator.ServiceStatus = coordinator.Status{}.Services
	var _ []coordinator.ShareStatus = coordinator.ServiceStatus{}.Nodes
	var _ []doctor.Finding = doctor.Report{}.Findings
	var _ []doctor.Report = coordinator.Examination{}.Reports
	var _ []nft.Heard = doctor.Report{}.Heard
	var _ []nft.Querier = nft.Heard{}.Queriers
	var _ []nft.Sender = nft.Heard{}.Senders
	var _ []raftstore.Redefinition = coordinator.ApplyPlan{}.Changes
	var _ []string = coordinator.ApplyPlan{}.Left
	var _ []string = coordinator.NodeStatus{}.Problems
	var _ []string = coordinator.Reloaded{}.Apply
	var _ []string = coordinator.Reloaded{}.Changed
	var _ []string = coordinator.Reloaded{}.Restart
	var _ []string = coordinator.ServiceStatus{}.Ports
	var _ []string = coordinator.Status{}.Warnings
	var _ []string = coordinator.Which{}.From
	var _ []string = doctor.Report{}.Problems
	var _ []string = raftstore.Definition{}.Ports
	var _ any = raftstore.Field{}.Value
	var _ bool = coordinator.ApplyRequest{}.Prune
	var _ bool = coordinator.ClusterStatus{}.Quorum
	var _ bool = coordinator.NodeStatus{}.Alive
	var _ bool = coordinator.NodeStatus{}.Restarting
	var _ bool = coordinator.NodeStatus{}.Voter
	var _ bool = coordinator.RemoteError{}.Misuse
	var _ bool = coordinator.RemoteError{}.NoLeader
	var _ bool = coordinator.RemoteError{}.Unknown
	var _ bool = coordinator.ServiceChange{}.Moves
	var _ bool = coordinator.ServiceStatus{}.Refuses
	var _ bool = coordinator.WishRequest{}.Cut
	var _ bool = coordinator.WishRequest{}.Out
	var _ coordinator.ClusterStatus = coordinator.Status{}.Cluster
	var _ error = coordinator.ErrNoAgent
	var _ error = hashmode.ErrMode
	var _ error = hashmode.ErrSet
	var _ event.Type
	var _ event.Type = event.Back
	var _ event.Type = event.Change
	var _ event.Type = event.Cleared
	var _ event.Type = event.Define
	var _ event.Type = event.Drain
	var _ event.Type = event.Drained
	var _ event.Type = event.Event{}.Type
	var _ event.Type = event.Fail
	var _ event.Type = event.Gain
	var _ event.Type = event.In
	var _ event.Type = event.Join
	var _ event.Type = event.Leader
	var _ event.Type = event.Lease
	var _ event.Type = event.Leave
	var _ event.Type = event.Lose
	var _ event.Type = event.Missed
	var _ event.Type = event.NoLease
	var _ event.Type = event.NoQuorum
	var _ event.Type = event.Out
	var _ event.Type = event.Quorum
	var _ event.Type = event.Reload
	var _ event.Type = event.Remove
	var _ event.Type = event.Repair
	var _ event.Type = event.Sick
	var _ event.Type = event.Warning
	var _ event.Type = event.Well
	var _ float64 = coordinator.NodeStatus{}.Queue
	var _ func() ([]byte, error) = new(raftstore.Map).MarshalJSON
	var _ func() []hashmode.Mode = hashmode.Modes
	var _ func() []raftstore.Field = new(raftstore.Definition).Fields
	var _ func() bool = new(event.Type).OfNode
	var _ func() bool = new(hashmode.Mode).DestPort
	var _ func() bool = new(hashmode.Mode).SourcePort
	var _ func() bool = new(hashmode.Set).Empty
	var _ func() error = new(hashmode.Spec).Validate
	var _ func() hashmode.Set = new(hashmode.Set).Clone
	var _ func() hashmode.Spec = new(hashmode.Spec).SourceOnly
	var _ func() hashmode.Spec = new(raftstore.Service).Spec
	var _ func() int = new(hashmode.Set).Len
	var _ func() iter.Seq[hashmode.Bucket] = new(hashmode.Set).All
	var _ func() net.HardwareAddr = new(raftstore.Definition).HardwareAddr
	var _ func() string = new(coordinator.Reloaded).String
	var _ func() string = new(coordinator.RemoteError).Error
	var _ func() string = new(hashmode.Set).String
	var _ func(b hashmode.Bucket) = new(hashmode.Set).Add
	var _ func(b hashmode.Bucket) = new(hashmode.Set).Remove
	var _ func(b hashmode.Bucket) bool = new(hashmode.Set).Has
	var _ func(buckets ...hashmode.Bucket) hashmode.Set = hashmode.NewSet
	var _ func(ctx context.Context) (coordinator.Examination, error) = new(coordinator.Client).Examine
	var _ func(ctx context.Context) (coordinator.Reloaded, error) = new(coordinator.Client).Reload
	var _ func(ctx context.Context) (coordinator.Status, error) = new(coordinator.Client).Status
	var _ func(ctx context.Context, changes []raftstore.Redefinition) error = new(coordinator.Client).Apply
	var _ func(ctx context.Context, r coordinator.ApplyRequest) (coordinator.ApplyPlan, error) = new(coordinator.Client).PlanApply
	var _ func(ctx context.Context, r coordinator.ForgetRequest) error = new(coordinator.Client).Forget
	var _ func(ctx context.Context, r coordinator.MoveRequest) error = new(coordinator.Client).Move
	var _ func(ctx context.Context, r coordinator.WishRequest) (string, error) = new(coordinator.Client).Wish
	var _ func(ctx context.Context, ready func(), f func(event.Event) error) error = new(coordinator.Client).Events
	var _ func(ctx context.Context, service string, client string, port string) (coordinator.Which, error) = new(coordinator.Client).Which
	var _ func(data []byte) error = new(raftstore.Map).UnmarshalJSON
	var _ func(e raftstore.Definition) []string = new(raftstore.Definition).Differences
	var _ func(e raftstore.Definition) error = new(raftstore.Definition).Fixed
	var _ func(first hashmode.Bucket, last hashmode.Bucket) hashmode.Set = hashmode.Range
	var _ func(n int) []byte = new(hashmode.Spec).Mask
	var _ func(name string) (hashmode.Mode, error) = hashmode.ParseMode
	var _ func(others map[string]raftstore.Service) error = new(raftstore.Definition).Check
	var _ func(socket string) *coordinator.Client = coordinator.NewClient
	var _ func(src netip.AddrPort, dport uint16) hashmode.Bucket = new(hashmode.Spec).Bucket
	var _ func(t hashmode.Set) bool = new(hashmode.Set).Equal
	var _ func(t hashmode.Set) hashmode.Set = new(hashmode.Set).Intersect
	var _ func(t hashmode.Set) hashmode.Set = new(hashmode.Set).Minus
	var _ func(t hashmode.Set) hashmode.Set = new(hashmode.Set).Union
	var _ func(text string, buckets int) (hashmode.Set, error) = hashmode.ParseSet
	var _ func(v6 bool) int = hashmode.DefaultPrefix
	var _ hashmode.Bucket
	var _ hashmode.Mode
	var _ hashmode.Mode = hashmode.SourceIP
	var _ hashmode.Mode = hashmode.SourceIPSourcePort
	var _ hashmode.Mode = hashmode.SourceIPSourcePortDestPort
	var _ hashmode.Mode = hashmode.SourceNet
	var _ hashmode.Mode = hashmode.Spec{}.Mode
	var _ hashmode.Mode = raftstore.Definition{}.Hash
	var _ int = coordinator.NodeStatus{}.Losses
	var _ int = coordinator.NodeStatus{}.Weight
	var _ int = coordinator.ServiceStatus{}.Buckets
	var _ int = coordinator.ServiceStatus{}.Prefix
	var _ int = coordinator.ShareStatus{}.Closing
	var _ int = coordinator.ShareStatus{}.Flows
	var _ int = event.Event{}.Count
	var _ int = hashmode.MaxBuckets
	var _ int = hashmode.Spec{}.Buckets
	var _ int = hashmode.Spec{}.Prefix
	var _ int = nft.Sender{}.Cluster
	var _ int = nft.Sender{}.Other
	var _ int = nft.TestCounts{}.Broadcast
	var _ int = nft.TestCounts{}.Cluster
	var _ int = nft.TestCounts{}.Group
	var _ int = raftstore.Definition{}.Buckets
	var _ int = raftstore.Definition{}.Prefix
	var _ int = raftstore.Share{}.Buckets
	var _ int = raftstore.Share{}.Weight
	var _ int64 = coordinator.ClusterStatus{}.LeaseMS
	var _ int64 = coordinator.NodeStatus{}.HeldMS
	var _ int64 = coordinator.NodeStatus{}.LeaseMS
	var _ int64 = coordinator.ShareStatus{}.DrainLeftMS
	var _ int64 = coordinator.ShareStatus{}.HeldMS
	var _ int64 = coordinator.ShareStatus{}.OldestMS
	var _ map[string]nft.TestCounts = nft.Heard{}.From
	var _ map[string]raftstore.Share = raftstore.Service{}.Shares
	var _ map[string]string = coordinator.ApplyPlan{}.Unserved
	var _ netip.Addr = nft.Gateway{}.Address
	var _ netip.Addr = nft.Heard{}.Address
	var _ netip.Addr = nft.Querier{}.Address
	var _ netip.Prefix = raftstore.Definition{}.Address
	var _ nft.Severity
	var _ nft.Severity = doctor.Finding{}.Severity
	var _ nft.Severity = nft.Fail
	var _ nft.Severity = nft.OK
	var _ nft.Severity = nft.Warn
	var _ raftstore.Definition = raftstore.Service{}.Definition
	var _ raftstore.Map
	var _ raftstore.Map = raftstore.Service{}.Map
	var _ string = coordinator.ApplyPlan{}.Hint
	var _ string = coordinator.ApplyPlan{}.Refused
	var _ string = coordinator.ChangeChanged
	var _ string = coordinator.ChangeNew
	var _ string = coordinator.ChangeRemoved
	var _ string = coordinator.ClusterStatus{}.Leader
	var _ string = coordinator.ClusterStatus{}.Node
	var _ string = coordinator.Examination{}.Node
	var _ string = coordinator.ForgetRequest{}.Node
	var _ string = coordinator.KeyChange{}.From
	var _ string = coordinator.KeyChange{}.Key
	var _ string = coordinator.KeyChange{}.To
	var _ string = coordinator.MoveRequest{}.Buckets
	var _ string = coordinator.MoveRequest{}.Node
	var _ string = coordinator.MoveRequest{}.Service
	var _ string = coordinator.NodeStatus{}.HeldUntil
	var _ string = coordinator.NodeStatus{}.Listen
	var _ string = coordinator.NodeStatus{}.Name
	var _ string = coordinator.NodeStatus{}.Role
	var _ string = coordinator.NodeStatus{}.State
	var _ string = coordinator.NodeStatus{}.Version
	var _ string = coordinator.RemoteError{}.Hint
	var _ string = coordinator.RemoteError{}.Message
	var _ string = coordinator.RoleNode
	var _ string = coordinator.RoleWitness
	var _ string = coordinator.ServiceChange{}.Change
	var _ string = coordinator.ServiceChange{}.Name
	var _ string = coordinator.ServiceStatus{}.Address
	var _ string = coordinator.ServiceStatus{}.Balance
	var _ string = coordinator.ServiceStatus{}.Hash
	var _ string = coordinator.ServiceStatus{}.MAC
	var _ string = coordinator.ServiceStatus{}.Name
	var _ string = coordinator.ServiceStatus{}.Ownerless
	var _ string = coordinator.ShareStatus{}.Drain
	var _ string = coordinator.ShareStatus{}.HeldUntil
	var _ string = coordinator.ShareStatus{}.Inherit
	var _ string = coordinator.ShareStatus{}.Name
	var _ string = coordinator.ShareStatus{}.Own
	var _ string = coordinator.ShareStatus{}.Pinned
	var _ string = coordinator.ShareStatus{}.Unfit
	var _ string = coordinator.ShareStatus{}.Waiting
	var _ string = coordinator.ShareStatus{}.Why
	var _ string = coordinator.StateDraining
	var _ string = coordinator.StateFailed
	var _ string = coordinator.StateIn
	var _ string = coordinator.StateOut
	var _ string = coordinator.Which{}.Client
	var _ string = coordinator.Which{}.Node
	var _ string = coordinator.Which{}.Service
	var _ string = coordinator.WishRequest{}.Node
	var _ string = doctor.Finding{}.Mend
	var _ string = doctor.Finding{}.Node
	var _ string = doctor.Finding{}.Note
	var _ string = doctor.Finding{}.Service
	var _ string = doctor.Finding{}.What
	var _ string = doctor.Report{}.Error
	var _ string = doctor.Report{}.Node
	var _ string = event.Event{}.Buckets
	var _ string = event.Event{}.By
	var _ string = event.Event{}.Node
	var _ string = event.Event{}.Reason
	var _ string = event.Event{}.Service
	var _ string = nft.Gateway{}.MAC
	var _ string = nft.Heard{}.Error
	var _ string = nft.Heard{}.Interface
	var _ string = nft.Heard{}.MAC
	var _ string = nft.Heard{}.Service
	var _ string = nft.Querier{}.MAC
	var _ string = nft.Sender{}.MAC
	var _ string = nft.Sender{}.To
	var _ string = raftstore.Definition{}.Balance
	var _ string = raftstore.Definition{}.Fallback
	var _ string = raftstore.Definition{}.Interface
	var _ string = raftstore.Definition{}.MAC
	var _ string = raftstore.Definition{}.MACMode
	var _ string = raftstore.Definition{}.Name
	var _ string = raftstore.Definition{}.OnFail
	var _ string = raftstore.Definition{}.QuorumLoss
	var _ string = raftstore.Field{}.Key
	var _ string = raftstore.Redefinition{}.Service
	var _ time.Duration = nft.Heard{}.Listening
	var _ time.Duration = nft.Querier{}.Ago
	var _ time.Duration = raftstore.Definition{}.Drain
	var _ time.Time = event.Event{}.Time
	var _ uint32 = coordinator.ServiceStatus{}.Seed
	var _ uint32 = coordinator.Which{}.Bucket
	var _ uint32 = hashmode.Spec{}.Seed
	var _ uint32 = raftstore.Redefinition{}.Seed
	var _ uint32 = raftstore.Service{}.Seed
	var _ uint64 = coordinator.ClusterStatus{}.Epoch
	var _ uint64 = event.Event{}.Epoch
	var _ uint64 = event.Event{}.Missed
	var _ uint64 = event.Event{}.Seq
	var _ uint64 = raftstore.Service{}.Remapped
}

// The types of these fields are internal and have moved. A program sets them as the agent of 0.6.0 did.
func TestAProgramSetsTheDetectorsOfConfig(*testing.T) {
	var network nft.NetworkTest
	first := coordinator.Config{Segment: network, Handshakes: network, Firewall: nil}
	_ = coordinator.Config{Segment: first.Segment, Handshakes: first.Handshakes, Firewall: first.Firewall}
}
