package meta

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/warrenmq/warren/cluster/log/stable"
)

// database wraps the hashicorp/raft-boltdb store and translates its read errors into Warren's errors.
type database struct{ *raftboltdb.BoltStore }

func newDatabase(path string, options *bbolt.Options) (*database, error) {
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return nil, err
	}
	return &database{store}, nil
}

// GetLog returns ErrCorrupt for an entry that cannot be decoded. The store's decoding errors have no distinct type, so GetLog treats every
// error that it does not recognize as corruption.
func (d *database) GetLog(index uint64, e *raft.Log) error {
	err := d.BoltStore.GetLog(index, e)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) ||
		errors.Is(err, bolterrors.ErrDatabaseNotOpen) || errors.Is(err, bolterrors.ErrInvalidMapping) {
		return err
	}
	return fmt.Errorf("entry %d: %w: %w", index, ErrCorrupt, err)
}

// Get returns stable.ErrNotFound for a key that was never set.
func (d *database) Get(key []byte) ([]byte, error) {
	value, err := d.BoltStore.Get(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, stable.ErrNotFound
	}
	return value, err
}
