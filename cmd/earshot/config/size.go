package config

import (
	"fmt"
	"io"
	"os"

	"go.yaml.in/yaml/v3"
)

const (
	// maxSize is the size limit of a config file, in bytes. It is enough for the most services that a cluster can have.
	maxSize = 1 << 20
	// maxExpanded is the limit with all YAML aliases written out.
	maxExpanded = 4 * maxSize
	// maxProblems is how many errors of a config are shown.
	maxProblems = 100
)

var errTooLarge = fmt.Errorf("is larger than %d MiB, the limit for a config file", maxSize>>20)

// readLimited reads a config file. It may be a pipe or a device, which has no size and may have no end.
func readLimited(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if err == nil && len(data) > maxSize {
		return nil, errTooLarge
	}
	return data, err
}

// expandedSize is about the size of a value with its aliases written out, but at most maxExpanded + 1.
// known has the sizes of the anchors.
func expandedSize(n *yaml.Node, known map[*yaml.Node]int) int {
	if n.Kind == yaml.AliasNode {
		return known[n.Alias] // 0 within the anchor itself: no key takes such a value
	}
	size := len(n.Value) + 1
	for _, part := range n.Content {
		size = min(size+expandedSize(part, known), maxExpanded+1)
	}
	if n.Anchor != "" {
		known[n] = size
	}
	return size
}
