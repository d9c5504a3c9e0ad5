package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/render"
	"earshot/coordinator/api"
)

// --watch goes on while the agent restarts, and ends with its context. Errors do not go
// among the JSON: a program that reads JSON can read nothing else.
func TestWatchStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ask := func(context.Context) (api.Status, error) {
			if second := time.Since(start) / time.Second; second != 1 {
				return api.Status{Cluster: api.ClusterStatus{Epoch: uint64(second)}}, nil
			}
			return api.Status{}, api.ErrNoAgent
		}
		show := func(w io.Writer, s api.Status) error {
			_, err := fmt.Fprintf(w, "epoch %d\n", s.Cluster.Epoch)
			return err
		}
		watch := func(out, away *render.Screen) {
			start = time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 2*watchInterval+watchInterval/2)
			defer cancel()
			require.NoError(t, watchStatus(ctx, ask, out, away, show))
		}
		var out, lines, errs bytes.Buffer
		people := &render.Screen{W: &out, Apart: true}
		watch(people, people)
		assert.Equal(t, "epoch 0\n\nno agent at the socket; trying again\n\nepoch 2\n", out.String())
		watch(&render.Screen{W: &lines}, &render.Screen{W: &errs})
		if lines.String() != "epoch 0\nepoch 2\n" || errs.String() != "no agent at the socket; trying again\n" {
			t.Errorf("got %q and %q", &lines, &errs)
		}
	})
}

// With --watch, each status is one line of JSON.
func TestStatusJSONLines(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, writeStatusJSON(&out, cmdtest.ThreeNodes(), false))
	assert.Equal(t, 1, strings.Count(out.String(), "\n"), "lines")
}

// An interrupt while the agent is asked shows no error.
func TestWatchStatusInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	ask := func(ctx context.Context) (api.Status, error) {
		interrupt()
		return api.Status{}, ctx.Err()
	}
	var out bytes.Buffer
	err := watchStatus(ctx, ask, &render.Screen{W: &out}, &render.Screen{W: &out}, func(io.Writer, api.Status) error { return nil })
	if err != nil || out.Len() > 0 {
		t.Errorf("error %v, output %q", err, &out)
	}
}
