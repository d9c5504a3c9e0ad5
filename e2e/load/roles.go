package load

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"earshot/e2e/lab"
)

const (
	roleServe    = "serve"
	roleGenerate = "generate"
)

// Roles are the roles that a program needs to start servers and generators.
func Roles() map[string]lab.Role {
	return map[string]lab.Role{
		roleServe:    func([]string) int { return runRole(serve) },
		roleGenerate: func([]string) int { return runRole(generate) },
	}
}

// runRole reads a task from the first line of standard input and does it. The parent ends the task
// by closing the pipe.
func runRole[Order any](do func(order Order, parent io.Reader, out *json.Encoder) error) int {
	if err := readAndDo(do); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func readAndDo[Order any](do func(order Order, parent io.Reader, out *json.Encoder) error) error {
	in := bufio.NewReader(os.Stdin)
	line, err := in.ReadBytes('\n')
	if err != nil {
		return err
	}
	var order Order
	if err := json.Unmarshal(line, &order); err != nil {
		return err
	}
	return do(order, in, json.NewEncoder(os.Stdout))
}

// child is a process in a role, as its parent sees it.
type child struct {
	*lab.Process
	stop  *os.File      // closing it ends the task
	out   *os.File      // the child's standard output
	lines *json.Decoder // of out
}

// startRole starts a process in a role and sends it its task.
func startRole(n *lab.Namespace, role string, what any, log string) (*child, error) {
	in, stop, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	out, back, err := os.Pipe()
	if err != nil {
		stop.Close()
		return nil, err
	}
	defer back.Close()
	c := &child{stop: stop, out: out, lines: json.NewDecoder(out)}
	command := lab.Command{Role: role, Stdin: in, Stdout: back, Log: log}
	if log == "" {
		command.Stderr = os.Stderr
	}
	if c.Process, err = n.Start(command); err != nil {
		c.close()
		return nil, err
	}
	if err := json.NewEncoder(stop).Encode(what); err != nil {
		c.close()
		return nil, fmt.Errorf("order %s: %w", role, err)
	}
	return c, nil
}

func (c *child) close() {
	c.stop.Close()
	c.out.Close()
}
