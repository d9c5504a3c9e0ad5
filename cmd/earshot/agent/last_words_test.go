package agent

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
)

// Who asks an agent that is not there learns why.
func TestAMissingAgentHasLeftItsReason(t *testing.T) {
	words := LastWords{filepath.Join(t.TempDir(), "sock")}
	missing := fmt.Errorf("%w %s", api.ErrNoAgent, words.Socket)
	why := hint.Add(errors.New("no interface eth1"), "look at the cables")
	for wants, leave := range map[string]func(){
		"it cannot start yet: no interface eth1": func() { words.waits(why) },
		"it has ended: no interface eth1":        func() { words.End(why) },
		"it has crashed 3 times in a row":        func() { words.crashed(3, time.Now()) },
	} {
		leave()
		for _, err := range []error{missing, fmt.Errorf("ask agent: %w", io.EOF)} {
			got := words.Add(err)
			if !errors.Is(got, api.ErrNoAgent) || !strings.Contains(got.Error(), words.Socket+": "+wants) || hint.Of(got) == "" {
				t.Errorf("%v becomes %v, hint %q; want %q", err, got, hint.Of(got), wants)
			}
		}
		if other := errors.New("unknown node"); words.Add(other).Error() != other.Error() || words.Add(nil) != nil {
			t.Errorf("%q is added to another error", wants)
		}
	}
	if words.End(nil); words.Add(missing).Error() != missing.Error() {
		t.Errorf("an agent that was stopped says %v", words.Add(missing))
	}
	listener, err := listenControl(words.Socket)
	require.NoError(t, err)
	defer listener.Close()
	words.waits(why)
	assert.Equal(t, missing.Error(), words.Add(missing).Error(), "a second agent speaks for the one that runs")
}
