package meta

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/warrenmq/warren/cluster/log/stable"
)

var (
	entriesBucket = []byte("logs") // index (8 bytes, big-endian) to raft.Log in MessagePack
	valuesBucket  = []byte("conf")
)

// database is the meta group's log and stable store in one bbolt file. The format is that of
// hashicorp/raft-boltdb, which cannot be used itself because it has no way to write a vote atomically.
type database struct {
	bolt  *bbolt.DB
	votes stable.VoteBuffer
}

func newDatabase(path string, options *bbolt.Options) (*database, error) {
	bolt, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return nil, err
	}
	if !options.ReadOnly {
		err = bolt.Update(func(tx *bbolt.Tx) error {
			_, entriesErr := tx.CreateBucketIfNotExists(entriesBucket)
			_, valuesErr := tx.CreateBucketIfNotExists(valuesBucket)
			return errors.Join(entriesErr, valuesErr)
		})
	}
	if err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	return &database{bolt: bolt}, nil
}

// Close closes the file.
func (d *database) Close() error { return d.bolt.Close() }

// FirstIndex returns the index of the first entry, or 0 if there is none.
func (d *database) FirstIndex() (uint64, error) { return d.indexAt((*bbolt.Cursor).First) }

// LastIndex returns the index of the last entry, or 0 if there is none.
func (d *database) LastIndex() (uint64, error) { return d.indexAt((*bbolt.Cursor).Last) }

func (d *database) indexAt(seek func(*bbolt.Cursor) (key, value []byte)) (index uint64, err error) {
	err = d.bolt.View(func(tx *bbolt.Tx) error {
		if key, _ := seek(tx.Bucket(entriesBucket).Cursor()); key != nil {
			index = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	return index, err
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// GetLog reads an entry.
func (d *database) GetLog(index uint64, e *raft.Log) error {
	return d.bolt.View(func(tx *bbolt.Tx) error {
		value := tx.Bucket(entriesBucket).Get(indexKey(index))
		if value == nil {
			return raft.ErrLogNotFound
		}
		// Decoding from a reader copies the bytes, which are valid only during the transaction.
		if err := codec.NewDecoder(bytes.NewReader(value), &codec.MsgpackHandle{}).Decode(e); err != nil {
			return fmt.Errorf("entry %d: %w: %w", index, ErrCorrupt, err)
		}
		return nil
	})
}

// StoreLog is StoreLogs for one entry.
func (d *database) StoreLog(e *raft.Log) error { return d.StoreLogs([]*raft.Log{e}) }

// StoreLogs writes entries in one transaction.
func (d *database) StoreLogs(entries []*raft.Log) error {
	format := new(codec.MsgpackHandle)
	format.TimeNotBuiltin = true
	return d.bolt.Update(func(tx *bbolt.Tx) error {
		for _, e := range entries {
			var value bytes.Buffer
			if err := codec.NewEncoder(&value, format).Encode(e); err != nil {
				return fmt.Errorf("encode entry %d: %w", e.Index, err)
			}
			if err := tx.Bucket(entriesBucket).Put(indexKey(e.Index), value.Bytes()); err != nil {
				return err
			}
		}
		return nil
	})
}

// DeleteRange deletes the entries first to last, inclusive.
func (d *database) DeleteRange(first, last uint64) error {
	return d.bolt.Update(func(tx *bbolt.Tx) error {
		c := tx.Bucket(entriesBucket).Cursor()
		for key, _ := c.Seek(indexKey(first)); key != nil && binary.BigEndian.Uint64(key) <= last; key, _ = c.Next() {
			if err := c.Delete(); err != nil {
				return err
			}
		}
		return nil
	})
}

// Set returns when the value is on disk. The term of a vote is written together with its candidate.
func (d *database) Set(key, value []byte) error {
	pairs := d.votes.Writes(0, key, value)
	if len(pairs) == 0 {
		return nil
	}
	return d.bolt.Update(func(tx *bbolt.Tx) error {
		for _, p := range pairs {
			if err := tx.Bucket(valuesBucket).Put(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
}

// Get returns stable.ErrNotFound for a key that was never set.
func (d *database) Get(key []byte) (value []byte, err error) {
	err = d.bolt.View(func(tx *bbolt.Tx) error {
		if value = bytes.Clone(tx.Bucket(valuesBucket).Get(key)); value == nil {
			return stable.ErrNotFound
		}
		return nil
	})
	return value, err
}
