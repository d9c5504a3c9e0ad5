package coordinator

import (
	"context"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// takeover is what the wiring calls of a *survivor.Survivor, which describes each method.
type takeover interface {
	Run(context.Context) error
	Leave()
	Wake()
	Answered(asked time.Time)
	Standing(leased bool) []byte
	HearStanding(server string, part []byte)
	Known() (*cluster.State, []spec.Address)

	// This node's own claim.
	Serves() (st *cluster.State, since time.Time)
	ServesAsLastNode() bool
	BeforeRenewal() (claims bool)
	Reclaims() bool
	HoldsBack() bool
	HearsNobody() bool
	Owed() *cluster.State
	CountsAsIn() bool
	ClaimsByPendingIn() bool

	// What it knows of its peers.
	MayBegin() bool
	Alone() bool
	Isolated() bool
	IsIdle(server string) bool
	OtherWouldClaim() bool
	HeardClaim() bool
	MayMissClaim() bool
	HasClaimed(server string) bool
	Claimant() string
	FailingClaimant() string
	LastNode() string
	Problem() string
	LinkWarnings() []warning.Warning
	UnarmedWarnings(*cluster.State) []warning.Warning
}

// noSurvivor is the takeover of a witness: it never claims, and knows of no claim.
type noSurvivor struct{}

func (noSurvivor) Run(context.Context) error               { return nil }
func (noSurvivor) Leave()                                  {}
func (noSurvivor) Wake()                                   {}
func (noSurvivor) Answered(time.Time)                      {}
func (noSurvivor) Standing(bool) []byte                    { return nil }
func (noSurvivor) HearStanding(string, []byte)             {}
func (noSurvivor) Known() (*cluster.State, []spec.Address) { return nil, nil }
func (noSurvivor) Serves() (*cluster.State, time.Time)     { return nil, time.Time{} }
func (noSurvivor) ServesAsLastNode() bool                  { return false }
func (noSurvivor) BeforeRenewal() bool                     { return false }
func (noSurvivor) Reclaims() bool                          { return false }
func (noSurvivor) HoldsBack() bool                         { return false }
func (noSurvivor) HearsNobody() bool                       { return false }
func (noSurvivor) Owed() *cluster.State                    { return nil }
func (noSurvivor) CountsAsIn() bool                        { return false }
func (noSurvivor) ClaimsByPendingIn() bool                 { return false }
func (noSurvivor) MayBegin() bool                          { return true }
func (noSurvivor) Alone() bool                             { return false }
func (noSurvivor) Isolated() bool                          { return false }
func (noSurvivor) IsIdle(string) bool                      { return false }
func (noSurvivor) OtherWouldClaim() bool                   { return false }
func (noSurvivor) HeardClaim() bool                        { return false }
func (noSurvivor) MayMissClaim() bool                      { return false }
func (noSurvivor) HasClaimed(string) bool                  { return false }
func (noSurvivor) Claimant() string                        { return "" }
func (noSurvivor) FailingClaimant() string                 { return "" }
func (noSurvivor) LastNode() string                        { return "" }
func (noSurvivor) Problem() string                         { return "" }
func (noSurvivor) LinkWarnings() []warning.Warning         { return nil }

func (noSurvivor) UnarmedWarnings(*cluster.State) []warning.Warning { return nil }
