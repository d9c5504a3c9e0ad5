package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

// cutOffParts is a node that the clients of db have not reached until some time.
type cutOffParts struct {
	*sceneParts
	until time.Time
}

func (p cutOffParts) CutOff(service string) time.Time {
	if service != "db" {
		return time.Time{}
	}
	return p.until
}

func TestTheGraceOfARoleBeginsAgainAfterTheLeaderWasCutOffG3O9(t *testing.T) {
	inScene(t, "a second after the death", func(s *scene) {
		db := database()
		db.Buckets, db.Grace = 1, 2*time.Second
		s.history.State.Services["db"] = db
		s.history.Die("a")
		s.node = cutOffParts{&s.parts, time.Now().Add(time.Second)}
		for _, owner := range []string{"a", "a", "a", "b"} {
			s.report("b", protocol.Role{Passes: 1})
			s.commitRoles(s.t.Context(), time.Now())
			assert.Equal(s.t, owner, s.history.State.Services["db"].Map.At(0).Owner, "owner")
			time.Sleep(time.Second)
		}
	})
}
