package sysctl

import (
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	conntrackMax     = "net/netfilter/nf_conntrack_max"
	conntrackBuckets = "net/netfilter/nf_conntrack_buckets"
	// entriesPerBucket keeps the chains of the hash table short. The kernel drops a flow whose chain has about 50 entries.
	entriesPerBucket = 4
)

// GrowConntrack raises the size of the table of flows to some entries. It lowers nothing. All network namespaces share
// that size, and only the first one may change it.
func GrowConntrack(entries int) error {
	for _, s := range []struct {
		path  string
		least int
	}{{conntrackBuckets, entries / entriesPerBucket}, {conntrackMax, entries}} { // a larger table must not crowd the old buckets
		value, err := Read(s.path)
		if err == nil && value < s.least {
			err = Write(s.path, s.least)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CanGrowConntrack reports whether this process may call GrowConntrack.
func CanGrowConntrack() bool {
	return unix.Access(filepath.Join(folder, conntrackMax), unix.W_OK) == nil
}
