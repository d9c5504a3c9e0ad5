package duel

import (
	"context"

	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

// plain is one server that has the address as its own. What happens to agents passes it by.
type plain struct{ *Site }

func (p plain) setUp(context.Context) error { return p.Nodes[0].AddAddress(p.address.String() + "/24") }

func (p plain) victim(context.Context, bool) (*lab.Node, error) { return p.Nodes[0], nil }

func (plain) whole(context.Context) error            { return nil }
func (plain) start(*lab.Node) error                  { return nil }
func (plain) restart(*lab.Node, bool) error          { return nil }
func (plain) signal(*lab.Node, unix.Signal) error    { return nil }
func (plain) kill(*lab.Node) error                   { return nil }
func (plain) drain(context.Context, *lab.Node) error { return nil }
func (plain) shutDown(*lab.Node) error               { return nil }
func (plain) forget(*lab.Node) error                 { return nil }
