package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

// cutOffParts is a node that the clients of db have not reached until some time.
type cutOffParts struct {
	*fakeParts
	until time.Time
}

func (p cutOffParts) CutOff(service string) time.Time {
	if service != "db" {
		return time.Time{}
	}
	return p.until
}

func TestTheGraceOfARoleBeginsAgainAfterTheLeaderWasCutOffG3O9(t *testing.T) {
	withLeader(t, "a second after the death", func(f *leaderFixture) {
		db := database()
		db.Buckets, db.Grace = 1, 2*time.Second
		f.history.State.Services["db"] = db
		f.history.Die("a")
		f.node = cutOffParts{&f.parts, time.Now().Add(time.Second)}
		for _, owner := range []string{"a", "a", "a", "b"} {
			f.report("b", protocol.Role{Passes: 1})
			f.commitRoles(f.t.Context(), time.Now())
			assert.Equal(f.t, owner, f.history.State.Services["db"].Map.At(0).Owner, "owner")
			time.Sleep(time.Second)
		}
	})
}
