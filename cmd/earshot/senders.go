package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
)

// sendersLimit is how long a command waits for routers to learn the new entry node. Most forget a MAC sooner.
const sendersLimit = 45 * time.Second

// awaitSenders waits until nobody sends clients' frames to a node that has drained. It returns an error that names
// a sender who goes on.
func (a *app) awaitSenders(ctx context.Context, c *api.Client, node string) error {
	for end, told := time.Now().Add(sendersLimit), false; ; told = true {
		found, err := c.Senders(ctx, node)
		switch {
		case ctx.Err() != nil, err == nil && len(found) == 0:
			return ctx.Err()
		case err != nil:
			return hint.Add(fmt.Errorf("it is unknown whether a router still sends to %s: %w", node, err), "run the command again")
		}
		what := fmt.Sprintf("%s still sends the frames for %s to %s, which relays them", found[0].Host, found[0].Address, node)
		cure := fmt.Sprintf("it has missed the gratuitous ARP, or has a route to this node: delete its ARP or neighbour entry for %s, or that route", found[0].Address)
		if !told {
			fmt.Fprintf(a.stdout, "waiting: %s; %s\n", what, cure)
		}
		if time.Now().After(end) || !protocol.Pause(ctx, time.Second) {
			return hint.Add(errors.New(what), cure)
		}
	}
}
