package config

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"earshot/cmd/earshot/config/typed"
	"earshot/internal/text/secret"
	"earshot/raftstore/cluster"
)

// Weight is a node's share beside the others': a fixed number, or the number in a file
// that is read again and again.
type Weight struct {
	fixed int
	file  string
}

// maxWeightFile is how many bytes such a file can have.
const maxWeightFile = 64

func (v value) weight() Weight {
	if typed.Word(v.text()) == "cores" { // as far as the CPU affinity of this process goes
		v.is("cores")
		return Weight{fixed: min(runtime.NumCPU(), cluster.MaxWeight)}
	}
	if path, ok := strings.CutPrefix(v.text(), "file:"); ok {
		if !filepath.IsAbs(path) {
			v.refuse("%q is not an absolute path", path)
		}
		return Weight{file: path}
	}
	n, err := parseWeight(v.text())
	if err != nil {
		v.advise("write a number, cores or file:PATH; "+
			"a node with weight 0 gets clients only while no other node can take them", "%v", err)
	}
	return Weight{fixed: n}
}

func parseWeight(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 || n > cluster.MaxWeight {
		return 0, fmt.Errorf("%q is not a weight (0 to %d)", s, cluster.MaxWeight)
	}
	return n, nil
}

// Read returns the weight as it is now.
func (w Weight) Read() (int, error) {
	if w.file == "" {
		return w.fixed, nil
	}
	f, err := os.OpenFile(w.file, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a pipe must not block
	if err != nil {
		return 0, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxWeightFile+1))
	if err != nil {
		return 0, err
	}
	if len(data) > maxWeightFile {
		return 0, fmt.Errorf("%s holds more than %d bytes, not a weight alone", w.file, maxWeightFile)
	}
	n, err := parseWeight(strings.TrimSpace(string(data)))
	if err != nil && len(data) > len("1000\r\n") { // the wrong file may have a password
		_, err = parseWeight(secret.Hidden)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", w.file, err)
	}
	return n, nil
}

// Start returns the weight to begin with. It is -1 if the file has none: the node then
// keeps the weight that the cluster knows.
func (w Weight) Start() int {
	n, err := w.Read()
	if err != nil {
		return -1
	}
	return n
}

// Source is what an agent reads while it runs. It is nil for a fixed weight.
func (w Weight) Source() func() (int, error) {
	if w.file == "" {
		return nil
	}
	return w.Read
}
