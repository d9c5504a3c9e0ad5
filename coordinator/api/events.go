package api

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"earshot/coordinator/event"
)

// ErrStreamEnded: the agent has ended, so there are no more events.
var ErrStreamEnded = errors.New("the agent has ended")

// Events calls f with each event until f returns an error or the agent ends. It calls ready, if
// that is not nil, as soon as no event can be missed.
func (c *Client) Events(ctx context.Context, ready func(), f func(event.Event) error) error {
	return c.stream(ctx, "/v1/events", true, func(http.Header) {
		if ready != nil {
			ready()
		}
	}, f)
}

// stream calls begin with the header of an answer, and f with each of its events. The end of an endless
// answer is an error.
func (c *Client) stream(ctx context.Context, path string, endless bool, begin func(http.Header), f func(event.Event) error) error {
	resp, err := c.send(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return decodeAnswer(resp, nil)
	}
	defer resp.Body.Close()
	begin(resp.Header)
	dec := json.NewDecoder(bufio.NewReader(resp.Body))
	for {
		var e event.Event
		err := dec.Decode(&e)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, io.EOF) && !endless:
			return nil
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return ErrStreamEnded
		case err != nil:
			return fmt.Errorf("read events: %w", err)
		}
		if err := f(e); err != nil {
			return err
		}
	}
}
