package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// Serve answers a JSON request with what f makes of it.
func Serve[Request, Answer any](f func(context.Context, Request) (Answer, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request Request
		if r.Method == http.MethodPost {
			if err := transport.ReadJSONRequest(w, r, &request); err != nil {
				WriteError(w, unreadable(err))
				return
			}
		}
		answer, err := f(r.Context(), request)
		if err != nil {
			WriteError(w, err)
			return
		}
		transport.RespondJSON(w, http.StatusOK, answer)
	}
}

func unreadable(err error) error {
	return &RemoteError{Message: fmt.Sprintf("read request: %v", err), Misuse: true}
}

// ServeChange is Serve for requests that change something. A field that this version does not know
// may limit the change, so it must not be ignored: refuse says what the answer is instead.
func ServeChange[Request, Answer any](refuse func(unknown error) error, f func(context.Context, Request) (Answer, error)) http.HandlerFunc {
	return Serve(func(ctx context.Context, body json.RawMessage) (answer Answer, err error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return answer, unreadable(err)
		}
		strict := json.NewDecoder(bytes.NewReader(body))
		strict.DisallowUnknownFields()
		if err := strict.Decode(new(Request)); err != nil {
			return answer, refuse(err)
		}
		return f(ctx, request)
	})
}

// WriteError answers with an error. One that another agent wrote is passed on as it is.
func WriteError(w http.ResponseWriter, err error) {
	var remote *RemoteError
	if !errors.As(err, &remote) {
		remote = &RemoteError{
			Message: err.Error(), Hint: HintFor(err), Misuse: errors.Is(err, hashmode.ErrSet),
			NoLeader: protocol.NoLeader(err), Unknown: errors.Is(err, cluster.ErrOutcomeUnknown),
			StateDiffers: errors.Is(err, protocol.ErrStateDiffers),
		}
	}
	transport.RespondJSON(w, http.StatusConflict, remote)
}
