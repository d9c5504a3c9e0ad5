package health

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"earshot/internal/subprocess"
)

func (b *builder) exec() probe {
	s := b.spec
	args := s.Command
	if len(args) == 0 {
		var err error
		args, err = subprocess.Words(s.Target)
		if err != nil {
			b.advise(`to use a shell: exec: [sh, -c, "…"]`, string(kindExec), "%v", err)
			return nil
		}
	}
	if len(args) == 0 || args[0] == "" {
		b.refuse(string(kindExec), "names no program")
		return nil
	}
	return script{runner: b.runner, args: args, statuses: b.statuses("0", 255), expect: b.expect()}.probe()
}

var errOvertime = errors.New("did not end in time")

// script is a program whose exit status and output tell the health.
type script struct {
	runner   *subprocess.Runner
	args     []string
	statuses statuses
	expect   expectation
}

// probe runs the program. It kills all processes that the program leaves behind.
func (p script) probe() probe {
	return func(ctx context.Context) error {
		family := newProcessFamily()
		program := subprocess.Command{Args: p.args, Env: []string{family.mark}, MaxOutput: maxOutput}
		result, err := p.runner.Run(ctx, program)
		family.kill()
		output := string(result.Output)
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			err = fmt.Errorf("%s %w%s", p.args[0], errOvertime, firstLine(result.Output))
		case err != nil && strings.HasSuffix(err.Error(), syscall.ENOEXEC.Error()): // a shell, and keepalived, would take it for a script
			err = fmt.Errorf("%w: a script needs `#!/bin/sh` as its first line", err)
		case err != nil:
			output = err.Error()
		case result.Signal != 0 || !p.statuses.have(result.Exit):
			err = fmt.Errorf("%s: %s, not %s%s", p.args[0], result, p.statuses, firstLine(result.Output))
			if result.Signal == 0 {
				err = wrongAnswer{error: err, text: output}
			}
		default:
			err = p.expect.inAnswer(result.Output, "its output")
		}
		if err != nil {
			return programFailure{err, p.args, output}
		}
		return nil
	}
}

// firstLine adds the first line of the output to a reason.
func firstLine(output []byte) string {
	first, _, _ := strings.Cut(strings.TrimSpace(string(output)), "\n")
	if first == "" {
		return ""
	}
	return ": " + first
}
