package main

import (
	"fmt"
	"io"
	"net/http"
	"testing"
)

// A node that could not look for senders is not free to go.
func TestAwaitSendersFailsIfTheQueryFails(t *testing.T) {
	for code, free := range map[int]bool{http.StatusOK: true, http.StatusInternalServerError: false} {
		agent := agentThatAnswers(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(code)
			fmt.Fprint(w, "[]")
		})
		if err := (&app{stdout: io.Discard}).awaitSenders(t.Context(), agent, "n1"); (err == nil) != free {
			t.Errorf("after status %d: %v", code, err)
		}
	}
}
