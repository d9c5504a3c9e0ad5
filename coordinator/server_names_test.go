package coordinator

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// A huge name is refused before it reaches the log, and the error does not repeat it.
func TestHugeNamesAreRefusedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startWithSilentB(t)
		defer f.stop()
		time.Sleep(time.Second)
		huge := strings.Repeat("x", 900_000)
		if _, err := f.server.SetOut(t.Context(), api.WishRequest{Node: huge, Out: true}); !errors.Is(err, cluster.ErrUnknownNode) || len(err.Error()) > 100 {
			t.Errorf("out: %.200v", err)
		}
		if _, err := f.server.Move(t.Context(), api.MoveRequest{Service: huge, Buckets: "1", Node: "a"}); !errors.Is(err, cluster.ErrUnknownService) || len(err.Error()) > 100 {
			t.Errorf("move: %.200v", err)
		}
	})
}
