package api

import (
	"context"
	"net/http"
)

// ClusterKey is the key that a node uses.
type ClusterKey struct {
	// ID names the key in logs. It is no secret.
	ID string `json:"id"`
	// Key is the text for a key file.
	Key string `json:"key"`
}

// KeyState says whether all members have one and the same key.
type KeyState struct {
	// ID identifies the key; empty while they have not, or a member does not answer.
	ID string `json:"id,omitempty"`
	// Waits says why there is no ID.
	Waits string `json:"waits,omitempty"`
	// Rotating: the reason is a rotation that has not ended.
	Rotating bool `json:"rotating,omitempty"`
	// NeedKeyFile names the releases to which the cluster can go back, and which read the key only from the key file.
	// It is empty: the previous release reads a rotated key.
	NeedKeyFile string `json:"need_key_file,omitempty"`
}

// Rotation is a key rotation that has begun. It ends by itself.
type Rotation struct {
	// Replaces is the ID of the old key.
	Replaces string `json:"replaces"`
}

// Key asks for the cluster key. The agent logs that.
func (c *Client) Key(ctx context.Context) (ClusterKey, error) {
	return ask[ClusterKey](ctx, c, http.MethodGet, "/v1/key", nil)
}

// KeyState has the agent ask all members which keys they have.
func (c *Client) KeyState(ctx context.Context) (KeyState, error) {
	return ask[KeyState](ctx, c, http.MethodGet, "/v1/key/state", nil)
}

// RotateKey begins a key rotation. It has ended when KeyState has another ID.
func (c *Client) RotateKey(ctx context.Context) (Rotation, error) {
	return ask[Rotation](ctx, c, http.MethodPost, "/v1/key/rotate", struct{}{})
}
