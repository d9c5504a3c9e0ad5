package config

import (
	"errors"
	"os"
	"slices"
)

// Validated is what a file without errors has.
type Validated struct {
	// OfNode: it is a node's config, and not a file of services.
	OfNode   bool
	Services int
	Warnings []string
}

// Validate reads a node's config or a file of services as the agent and `earshot apply` do, but looks at nothing of this
// machine. "-" is standard input. The error is an *Error.
func Validate(file string) (Validated, error) {
	l := newLoader(file)
	l.elsewhere, l.networks = true, func() ownNetworks { return nil }
	data, err := readFileOrInput(file)
	if path, is := errors.AsType[*os.PathError](err); is {
		err = path.Err
	}
	if err != nil {
		return Validated{}, &Error{[]problem{{where: file, text: err.Error()}}}
	}
	l.readFile(data)
	ofNode := slices.ContainsFunc(nodeKeys(), func(k key[Config]) bool { return k.name != "services" && l.lines[k.name] > 0 })
	if ofNode {
		_, err = l.nodeConfig()
	} else {
		_, _, err = l.clusterServices()
	}
	if all, is := errors.AsType[*Error](err); is {
		return Validated{Warnings: l.warnings}, all
	}
	return Validated{OfNode: ofNode, Services: len(l.services), Warnings: l.warnings}, nil
}
