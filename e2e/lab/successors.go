package lab

import (
	"fmt"

	"github.com/google/nftables"
)

// HaveSuccessors returns an error unless the kernels of the nodes name a successor for each bucket of a service. They
// do a moment after the map has come to rest.
func HaveSuccessors(nodes []*Node, service string, buckets int) error {
	found := map[string]bool{}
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
			return err
		})
		if err != nil {
			return fmt.Errorf("read the successor's buckets of %s: %w", n.Name, err)
		}
	}
	if len(found) != buckets {
		return fmt.Errorf("%d of %d buckets of %s have a successor", len(found), buckets, service)
	}
	return nil
}
