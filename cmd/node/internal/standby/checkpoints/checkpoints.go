// Package checkpoints copies the checkpoints of shovels and federation links to a warm standby, as a set of package setsync. They are
// read before the cut, so a copied checkpoint never skips a message that its destination lacks.
package checkpoints

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/cmd/node/internal/standby/setsync"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

// maxWorkers bounds what a faulty primary can make the standby store.
const maxWorkers = 1 << 20

// maxWriteBytes bounds the items of one write. A correct piece has at most round.PieceBytes, or a single item.
const maxWriteBytes = round.PieceBytes + workerstate.MaxCheckpointBytes

// Workers is the replicated state of shovels and federation links. It is implemented by meta.WorkerStore.
type Workers interface {
	Read(read func(*workerstate.State))
	Mirror(ctx context.Context, epoch uint64, batch []workerstate.Command) error
}

// Config holds the dependencies. All but Memory are required.
type Config struct {
	Workers Workers
	// Current passes a read barrier of the meta group.
	Current   func(context.Context) error
	ClusterID func() string
	Memory    *budget.Budget
}

// New returns the part for checkpoints.
func New(cfg Config) round.Part {
	return setsync.New(setsync.Config{
		Name: "the checkpoints of shovels and federation links", Store: store{cfg}, NeedsAllQueues: true, Memory: cfg.Memory,
	})
}

// store is the set of checkpoints. A key has the worker's kind, virtual host and name. A value has the revision and the checkpoint,
// which names a local stream as the primary does.
type store struct{ Config }

type view struct {
	pairID string
	items  []setsync.Item
}

// View implements setsync.Store. A standby also lists its workers without a checkpoint, so that those from its own past are deleted.
func (s store) View(ctx context.Context, p pair.State) (setsync.View, error) {
	if err := s.Current(ctx); err != nil {
		return nil, err
	}
	var records []workerstate.Record
	s.Workers.Read(func(state *workerstate.State) {
		for r := range state.Records() {
			if len(r.Checkpoint) > 0 || (p.Role == pair.Standby && !r.Removed) {
				records = append(records, r)
			}
		}
	})
	v, cluster := view{pairID: p.ID}, s.ClusterID()
	for _, r := range records {
		switch {
		case p.Role == pair.Standby && r.Key.Kind == workerstate.Shovel:
			r.Checkpoint = shovel.ShiftCheckpoint(r.Checkpoint, cluster, p.Peer.ClusterID, -p.Shift)
		case p.Role != pair.Standby && r.Key.Kind == workerstate.Federation:
			r.Revision = 0 // its checkpoint is valid for every revision
		}
		key := varint.AppendString(varint.AppendString(varint.AppendString(nil, string(r.Key.Kind)), r.Key.VHost), r.Key.Name)
		v.items = append(v.items, setsync.Item{Key: key, Value: append(binary.AppendUvarint(nil, r.Revision), r.Checkpoint...)})
	}
	return v, nil
}

// Digests implements setsync.View.
func (v view) Digests(ctx context.Context) (*setsync.Table, error) {
	return setsync.TableOf(v.pairID, func(visit func(setsync.Item) error) error { return v.Scan(ctx, nil, visit) })
}

// Scan implements setsync.View.
func (v view) Scan(_ context.Context, buckets *setsync.Selection, visit func(setsync.Item) error) error {
	for _, item := range v.items {
		if !buckets.Has(item.Key) {
			continue
		}
		if err := visit(item); err != nil {
			return err
		}
	}
	return nil
}

// Write implements setsync.Store.
func (s store) Write(ctx context.Context, p pair.State, puts []setsync.Item, deletes [][]byte) error {
	var batch []workerstate.Command
	size := 0
	for _, item := range puts {
		if size += len(item.Key) + len(item.Value); size > maxWriteBytes {
			return round.ErrMalformed
		}
		key, ok := parseKey(item.Key)
		value := varint.NewStrictReader(item.Value)
		c := workerstate.Command{Action: workerstate.Mirror, Key: key, Revision: value.Uvarint(), Checkpoint: value.Rest()}
		if !ok || len(c.Checkpoint) == 0 || len(c.Checkpoint) > workerstate.MaxCheckpointBytes {
			return round.ErrMalformed
		}
		if key.Kind == workerstate.Shovel {
			c.Checkpoint = shovel.ShiftCheckpoint(c.Checkpoint, p.Peer.ClusterID, s.ClusterID(), p.Shift)
		}
		batch = append(batch, c)
	}
	for _, encoded := range deletes {
		key, ok := parseKey(encoded)
		if !ok {
			return round.ErrMalformed
		}
		batch = append(batch, workerstate.Command{Action: workerstate.Mirror, Key: key})
	}
	return s.Workers.Mirror(ctx, p.Epoch, batch)
}

func parseKey(encoded []byte) (workerstate.Key, bool) {
	r := varint.NewStrictReader(encoded)
	key := workerstate.Key{Kind: workerstate.Kind(r.Bytes()), VHost: string(r.Bytes()), Name: string(r.Bytes())}
	return key, r.Done() && (key.Kind == workerstate.Shovel || key.Kind == workerstate.Federation)
}

// CheckLimits implements setsync.Store.
func (s store) CheckLimits(int64) error {
	var count int
	s.Workers.Read(func(state *workerstate.State) { count = state.Len() })
	if count > maxWorkers {
		return fmt.Errorf("the primary has sent %d checkpoints, and the limit is %d; delete unused links", count, maxWorkers)
	}
	return nil
}
