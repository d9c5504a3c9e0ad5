package transport

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// This file has what the agent's APIs share: JSON bodies with limits. Each API keeps its own
// form of errors.

const (
	// maxRequest is the longest body of a request, in bytes.
	maxRequest = 1 << 20
	// bodyTime is how long a client may take to send it.
	bodyTime = 5 * time.Second
)

// NewJSONRequest returns a request with a JSON body.
func NewJSONRequest(ctx context.Context, method, url string, body any) (*http.Request, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	return http.NewRequestWithContext(ctx, method, url, bytes.NewReader(data))
}

// ReadJSONRequest decodes the body of a request.
func ReadJSONRequest(w http.ResponseWriter, r *http.Request, into any) error {
	conn := http.NewResponseController(w) // a test's may have no deadlines
	_ = conn.SetReadDeadline(time.Now().Add(bodyTime))
	defer func() { _ = conn.SetReadDeadline(time.Time{}) }() // the response may take longer
	return json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(into)
}

// RespondJSON writes a response with a JSON body.
func RespondJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // it fails if the client is gone
}

// ReadJSONResponse returns a decoder for at most limit bytes of a response, and the function that closes it.
func ReadJSONResponse(resp *http.Response, limit int64) (_ *json.Decoder, done func()) {
	body := io.LimitReader(resp.Body, limit)
	return json.NewDecoder(body), func() {
		_, _ = io.Copy(io.Discard, body) // a connection can be used again only if the body was read to its end
		resp.Body.Close()
	}
}
