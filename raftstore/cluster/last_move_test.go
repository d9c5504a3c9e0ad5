package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

func TestTheLastMoveIsTheNewestOfAnyBucketV2(t *testing.T) {
	var web Service
	require.NoError(t, web.Map.UnmarshalJSON([]byte(`[{"n":1,"since":5},{"n":1,"since":9},{"n":2,"since":7}]`)))
	st := NewState()
	st.Services["web"] = web
	testenv.Equal(t, 9, st.LastMove(), "the last move")
}
