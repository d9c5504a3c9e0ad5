package api

import (
	"context"
	"fmt"
	"net/http"

	"earshot/coordinator/protocol"
	"earshot/raftstore/transport"
)

// httpPeers sends requests to other nodes' agents.
type httpPeers struct{ client *http.Client }

// NewPeers returns the way to other nodes' agents. The client must prove that it knows the cluster
// key, and demand the same of them.
func NewPeers(client *http.Client) protocol.Peers { return httpPeers{client} }

// Call implements protocol.Peers.
func (p httpPeers) Call(ctx context.Context, addr, path string, request, answer any) error {
	resp, err := send(ctx, p.client, http.MethodPost, "https://"+addr+path, request)
	if err != nil {
		return fmt.Errorf("ask peer: %w", err)
	}
	return decodeAnswer(resp, answer)
}

// send makes a request with a JSON body.
func send(ctx context.Context, client *http.Client, method, url string, body any) (*http.Response, error) {
	r, err := transport.NewJSONRequest(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	return client.Do(r)
}

// maxAnswer is how much of an answer is read, in bytes. The status of 65,536 buckets fits in.
const maxAnswer = 16 << 20

// decodeAnswer reads the JSON answer, or the error in its place, and closes the body.
func decodeAnswer(resp *http.Response, answer any) error {
	dec, done := transport.ReadJSONResponse(resp, maxAnswer)
	defer done()
	if resp.StatusCode == http.StatusNotFound && resp.Request != nil {
		return fmt.Errorf("the agent that was asked %w (it does not know %s)", protocol.ErrOldVersion, resp.Request.URL.Path)
	}
	if resp.StatusCode != http.StatusOK {
		remote := &RemoteError{}
		if err := dec.Decode(remote); err != nil || remote.Message == "" {
			return fmt.Errorf("ask agent: %s", resp.Status)
		}
		return remote
	}
	if answer == nil {
		return nil
	}
	if err := dec.Decode(answer); err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	return nil
}
