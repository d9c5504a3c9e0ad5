package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheLastMoveIsTheNewestOfAnyBucketV2(t *testing.T) {
	var web Service
	err := web.Map.UnmarshalJSON([]byte(`[{"n":1,"since":5},{"n":1,"since":9},{"n":2,"since":7}]`))
	require.NoError(t, err)
	st := NewState()
	st.Services["web"] = web
	if st.LastMove() != 9 {
		t.Errorf("the last move is %d, want 9", st.LastMove())
	}
}
