package setsync

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

const (
	// smallTable is the number of buckets up to which a cursor always has the whole table, so that any node of the primary can use it.
	smallTable = 256
	// maxWritten limits the items of one Store.Write.
	maxWritten = 4096
	// entryBytes estimates the memory of an entry of replacement.stale, without its key.
	entryBytes = 64
	// transientExcess is the multiple of its limits that a set may reach during a round, because deletions can follow additions.
	transientExcess = 2
)

// receiver implements round.PartCopy.
type receiver struct {
	cfg  *Config
	pair pair.State

	expected uint64 // the sum that the primary assumes after this round
	finished bool   // whether the latest round was complete
	open     *replacement
	// refused is set once a limit has refused items in this round. Finish returns it, so that the round's deletions can still make room.
	refused error
}

// replacement is the state between pieceBegin and pieceEnd.
type replacement struct {
	buckets *Selection
	stale   map[string]uint64 // the hashes of the standby's items that the primary has not sent yet, by key
	release func()
}

// Cursor implements round.PartCopy.
func (c *receiver) Cursor(ctx context.Context) ([]byte, error) {
	c.closeReplacement()
	finished := c.finished
	c.finished, c.refused = false, nil
	view, err := c.cfg.Store.View(ctx, c.pair)
	if err != nil {
		return nil, c.describe(err)
	}
	t, err := view.Digests(ctx)
	if err != nil {
		return nil, c.describe(err)
	}
	if finished && t.sum == c.expected && len(t.buckets) > smallTable {
		return binary.LittleEndian.AppendUint64([]byte{cursorSum}, t.sum), nil
	}
	c.expected = t.sum
	return t.Append([]byte{cursorTable}), nil
}

// Apply implements round.PartCopy.
func (c *receiver) Apply(ctx context.Context, piece []byte) error {
	err := round.ErrMalformed
	r := varint.NewReader(piece)
	switch kind := r.Byte(); {
	case kind == pieceBegin && c.open == nil:
		if buckets := ReadSelection(&r); r.Done() {
			err = c.begin(ctx, buckets)
		}
	case kind == pieceItems && c.open != nil:
		err = c.put(ctx, &r)
	case kind == pieceEnd && c.open != nil && r.Done():
		err = c.end(ctx)
	case kind == pieceSum && c.open == nil:
		if c.expected = r.Uint64(); r.Done() {
			err = nil
		}
	}
	if err != nil {
		c.closeReplacement()
	}
	return c.describe(err)
}

// Finish implements round.PartCopy.
func (c *receiver) Finish(context.Context) error {
	if c.open != nil {
		c.closeReplacement()
		return c.describe(round.ErrMalformed)
	}
	if c.refused != nil {
		return c.describe(c.refused)
	}
	c.finished = true
	return c.describe(c.cfg.Store.CheckLimits(1))
}

func (c *receiver) begin(ctx context.Context, buckets *Selection) error {
	view, err := c.cfg.Store.View(ctx, c.pair)
	if err != nil {
		return err
	}
	memory := c.cfg.Memory.Account(budget.Definitions, "")
	stop := context.AfterFunc(ctx, memory.Close) // the follower may never call again
	c.open = &replacement{buckets: buckets, stale: make(map[string]uint64), release: func() {
		stop()
		memory.Close()
	}}
	return view.Scan(ctx, buckets, func(item Item) error {
		memory.Charge(int64(entryBytes + len(item.Key)))
		c.open.stale[string(item.Key)] = Hash(c.pair.ID, item)
		return nil
	})
}

func (c *receiver) put(ctx context.Context, r *varint.Reader) error {
	for r.Len() > 0 {
		var puts []Item
		for r.Len() > 0 && len(puts) < maxWritten {
			item := ReadItem(r)
			if r.Failed() || !c.open.buckets.Has(item.Key) {
				return round.ErrMalformed
			}
			if hash, known := c.open.stale[string(item.Key)]; !known || hash != Hash(c.pair.ID, item) {
				puts = append(puts, item)
			}
			delete(c.open.stale, string(item.Key))
		}
		if err := c.write(ctx, puts); err != nil {
			return err
		}
	}
	return nil
}

func (c *receiver) write(ctx context.Context, puts []Item) error {
	if len(puts) == 0 {
		return nil
	}
	if err := c.cfg.Store.CheckLimits(transientExcess); err != nil {
		c.refused = err
		return nil
	}
	err := c.cfg.Store.Write(ctx, c.pair, puts, nil)
	if errors.Is(err, budget.ErrFull) {
		c.refused = err
		return nil
	}
	return err
}

func (c *receiver) end(ctx context.Context) error {
	defer c.closeReplacement()
	keys := slices.Sorted(maps.Keys(c.open.stale))
	for len(keys) > 0 {
		var deletes [][]byte
		for size := 0; len(keys) > 0 && len(deletes) < maxWritten && size < round.PieceBytes; keys = keys[1:] {
			deletes, size = append(deletes, []byte(keys[0])), size+len(keys[0])
		}
		if err := c.cfg.Store.Write(ctx, c.pair, nil, deletes); err != nil {
			return err
		}
	}
	return nil
}

func (c *receiver) closeReplacement() {
	if c.open != nil {
		c.open.release()
		c.open = nil
	}
}

func (c *receiver) describe(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("copy %s: %w", c.cfg.Name, err)
}
