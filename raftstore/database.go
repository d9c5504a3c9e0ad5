package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// ErrKeyNotFound is what a Disk returns for a missing key. hashicorp/raft compares the text.
var ErrKeyNotFound = errors.New("not found")

// The buckets of raft.db. The first release wrote the file with raft-boltdb v2, and each release can read what the
// other wrote. So the names, the keys and the encoding must stay.
var (
	bucketLog      = []byte("logs") // entries in msgpack, by index
	bucketSettings = []byte("conf") // term, vote and the node's record
)

// Keys of hashicorp/raft, as is keyCurrentTerm.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// database is the file raft.db. Each write is on the disk when the method returns, except the term
// of a vote.
type database struct {
	bolt   *bbolt.DB
	format codec.MsgpackHandle
	// voteTerm is the term of a vote that is not on the disk yet, because its candidate is still to come; otherwise 0.
	voteTerm atomic.Uint64
	// unsynced: the last write failed, so a value that can be read may not be on the disk.
	unsynced atomic.Bool
	reserve  reserve // used within write transactions alone
}

func newDatabase(db *bbolt.DB) *database {
	d := &database{bolt: db}
	d.format.TimeNotBuiltin = true // the first release writes time.Time in this way
	return d
}

// openDatabase opens and locks the file. It creates a missing one.
func openDatabase(path string) (*database, error) {
	err := checkDatabase(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isNew {
		return nil, err
	}
	var file *os.File
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
			file, err = os.OpenFile(name, flag, mode)
			return file, err
		},
		Timeout:      lockTimeout,
		FreelistType: bbolt.FreelistMapType,
		// Open finds the free pages. Otherwise each write would store their list again.
		NoFreelistSync: true,
	})
	if err != nil && isNew && !errors.Is(err, bolterrors.ErrTimeout) {
		_ = os.Remove(path) // on a full disk it is empty, and would count as damaged next time
	}
	if err != nil {
		return nil, err
	}
	d := newDatabase(db)
	d.reserve.file = file
	if err := d.createBuckets(); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return d, nil
}

func (d *database) createBuckets() error {
	exist := false
	err := d.bolt.View(func(tx *bbolt.Tx) error {
		exist = tx.Bucket(bucketLog) != nil && tx.Bucket(bucketSettings) != nil
		return nil
	})
	if err != nil || exist {
		return err
	}
	return d.update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucketLog)
		if err != nil {
			return err
		}
		_, err = tx.CreateBucketIfNotExists(bucketSettings)
		return err
	})
}

// update writes a transaction.
func (d *database) update(change func(*bbolt.Tx) error) error {
	return d.bolt.Update(func(tx *bbolt.Tx) error {
		d.reserve.keep(tx.Size())
		return change(tx)
	})
}

// Close unlocks the file.
func (d *database) Close() error { return d.bolt.Close() }

// FirstIndex implements raft.LogStore.
func (d *database) FirstIndex() (uint64, error) { return d.end((*bbolt.Cursor).First) }

// LastIndex implements raft.LogStore.
func (d *database) LastIndex() (uint64, error) { return d.end((*bbolt.Cursor).Last) }

// end returns the index at one end of the log, or 0 if the log is empty.
func (d *database) end(find func(*bbolt.Cursor) (key, value []byte)) (index uint64, err error) {
	err = d.bolt.View(func(tx *bbolt.Tx) error {
		if key, _ := find(tx.Bucket(bucketLog).Cursor()); key != nil {
			index = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	return index, err
}

// GetLog implements raft.LogStore.
func (d *database) GetLog(index uint64, entry *raft.Log) error {
	return d.bolt.View(func(tx *bbolt.Tx) error {
		data := tx.Bucket(bucketLog).Get(encodeNumber(index))
		if data == nil {
			return raft.ErrLogNotFound
		}
		return d.decode(data, entry)
	})
}

func (d *database) encode(entry *raft.Log) ([]byte, error) {
	var data bytes.Buffer
	err := codec.NewEncoder(&data, &d.format).Encode(entry)
	return data.Bytes(), err
}

// decode reads through an io.Reader, so that the entry gets copies. data is gone after the
// transaction.
func (d *database) decode(data []byte, entry *raft.Log) error {
	return codec.NewDecoder(bytes.NewReader(data), &d.format).Decode(entry)
}

// StoreLog implements raft.LogStore.
func (d *database) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (d *database) StoreLogs(entries []*raft.Log) error {
	return d.update(func(tx *bbolt.Tx) error {
		log := tx.Bucket(bucketLog)
		log.FillPercent = 1 // entries come in order, so no page needs room for later ones
		for _, entry := range entries {
			data, err := d.encode(entry)
			if err != nil {
				return fmt.Errorf("encode log entry %d: %w", entry.Index, err)
			}
			if err := log.Put(encodeNumber(entry.Index), data); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteRange implements raft.LogStore.
func (d *database) DeleteRange(first, last uint64) error {
	return d.update(func(tx *bbolt.Tx) error {
		log := tx.Bucket(bucketLog).Cursor()
		begin, end := encodeNumber(first), encodeNumber(last)
		for { // a cursor must seek again after each change
			key, _ := log.Seek(begin)
			if key == nil || bytes.Compare(key, end) > 0 {
				return nil
			}
			if err := log.Delete(); err != nil {
				return err
			}
		}
	})
}

// Get implements raft.StableStore.
func (d *database) Get(key []byte) (value []byte, err error) {
	err = d.bolt.View(func(tx *bbolt.Tx) error {
		stored := tx.Bucket(bucketSettings).Get(key)
		if stored == nil {
			return ErrKeyNotFound
		}
		value = append([]byte{}, stored...)
		return nil
	})
	return value, err
}

// Set implements raft.StableStore. With the candidate of a vote it writes the term that waits. No other key takes that
// term along, because Raft would then reply before the vote is on the disk.
func (d *database) Set(key, value []byte) error {
	var term uint64
	if string(key) == keyVoteCandidate {
		term = d.voteTerm.Load()
	}
	if old, err := d.Get(key); term == 0 && err == nil && bytes.Equal(old, value) && !d.unsynced.Load() {
		return nil
	}
	err := d.update(func(tx *bbolt.Tx) error {
		settings := tx.Bucket(bucketSettings)
		if term != 0 {
			if err := settings.Put([]byte(keyVoteTerm), encodeNumber(term)); err != nil {
				return err
			}
		}
		return settings.Put(key, value)
	})
	d.unsynced.Store(err != nil)
	if err == nil {
		d.voteTerm.CompareAndSwap(term, 0)
	}
	return err
}

// GetUint64 implements raft.StableStore.
func (d *database) GetUint64(key []byte) (uint64, error) {
	if term := d.voteTerm.Load(); term != 0 && string(key) == keyVoteTerm {
		return term, nil
	}
	value, err := d.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("read %s: %d bytes instead of 8", key, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

// SetUint64 implements raft.StableStore. Raft writes a vote as a term and then a candidate, and
// votes only after both. So the term waits for the candidate, and one write has both.
func (d *database) SetUint64(key []byte, value uint64) error {
	if string(key) == keyVoteTerm {
		d.voteTerm.Store(value)
		return nil
	}
	return d.Set(key, encodeNumber(value))
}

func encodeNumber(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
