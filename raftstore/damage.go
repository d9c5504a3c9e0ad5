package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"syscall"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// ErrDamaged means that the disk has lost data, as after a power failure or on a worn SD card.
var ErrDamaged = errors.New("data is damaged")

// checkDatabase reads the whole file. bbolt has no checksums for its pages: a damaged one ends the
// program, in a goroutine where nobody can recover. So the check comes before openDatabase writes.
func checkDatabase(path string) (err error) {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Size() == 0 {
		return fmt.Errorf("%w: it is empty", ErrDamaged)
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // for pages beyond the end of the file
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, p)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	var system syscall.Errno
	if errors.Is(err, bolterrors.ErrTimeout) || errors.As(err, &system) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return db.View(func(tx *bbolt.Tx) error {
		// An agent that was just stopping may have written until now.
		info, err = os.Stat(path)
		if err != nil {
			return err
		}
		if tx.Size() > info.Size() {
			return fmt.Errorf("%w: %d bytes of %d are left", ErrDamaged, info.Size(), tx.Size())
		}
		if err := checkBuckets(tx); err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		if err := checkPages(tx); err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		return nil
	})
}

// checkPages makes sure that each page is used once, and at the right place. bbolt reads the pages
// in a goroutine of its own, so checkBuckets must have read them all without a fault.
func checkPages(tx *bbolt.Tx) error {
	var first error
	for err := range tx.Check() {
		if first == nil {
			first = err
		}
	}
	return first
}

// checkBuckets reads all keys, and all log entries.
func checkBuckets(tx *bbolt.Tx) error {
	d := newDatabase(nil)
	return tx.ForEach(func(name []byte, bucket *bbolt.Bucket) error {
		var last []byte
		return bucket.ForEach(func(key, value []byte) error {
			if last != nil && bytes.Compare(key, last) <= 0 {
				return fmt.Errorf("key %x comes after %x", key, last)
			}
			last = key
			// A damaged branch page hides keys from a search. bbolt's own check may crash on it.
			if found, _ := bucket.Cursor().Seek(key); !bytes.Equal(found, key) {
				return fmt.Errorf("key %x cannot be found", key)
			}
			if !bytes.Equal(name, bucketLog) {
				return nil
			}
			var entry raft.Log
			if err := d.decode(value, &entry); err != nil {
				return fmt.Errorf("read log entry %x: %w", key, err)
			}
			if !bytes.Equal(key, encodeNumber(entry.Index)) {
				return fmt.Errorf("log entry %x has the index %d", key, entry.Index)
			}
			return nil
		})
	})
}
