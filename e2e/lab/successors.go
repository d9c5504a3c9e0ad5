package lab

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
)

// HaveSuccessors returns an error unless the kernels of the nodes name one successor for each bucket of a service, and
// each node is one. They do a moment after the map has come to rest.
func HaveSuccessors(nodes []*Node, service string, buckets int) error {
	found, sum := map[string]bool{}, 0
	for _, n := range nodes {
		err := n.Do(func() error {
			conn, err := nftables.New()
			if err != nil {
				return err
			}
			table := &nftables.Table{Family: nftables.TableFamilyNetdev, Name: "earshot"}
			elements, err := conn.GetSetElements(&nftables.Set{Table: table, Name: service + "_next"})
			for _, e := range elements {
				found[string(e.Key)] = true
			}
			if sum += len(elements); err == nil && len(elements) == 0 {
				return errors.New("it has none")
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("read the successor's buckets of %s: %w", n.Name, err)
		}
	}
	if len(found) != buckets || sum != buckets {
		return fmt.Errorf("%d of %d buckets of %s have %d successors", len(found), buckets, service, sum)
	}
	return nil
}
