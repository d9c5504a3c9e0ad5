package lab

import (
	"context"
	"fmt"
	"strings"
)

// A Host is a namespace or a switch.
type Host interface {
	Run(context.Context, Command) (Result, error)
}

// Nft runs a script of the program nft.
func Nft(ctx context.Context, h Host, script string) error {
	return feed(ctx, h, script, "nft", "-f", "-")
}

// IP runs commands of the program ip, one on each line.
func IP(ctx context.Context, h Host, script string) error {
	return feed(ctx, h, script, "ip", "-batch", "-")
}

func feed(ctx context.Context, h Host, script, program string, args ...string) error {
	path, err := FindProgram(program)
	if err != nil {
		return err
	}
	r, err := h.Run(ctx, Command{Path: path, Args: args, Stdin: strings.NewReader(script + "\n")})
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s: exit status %d: %.500s", program, r.Code, r.Stderr)
	}
	return err
}
