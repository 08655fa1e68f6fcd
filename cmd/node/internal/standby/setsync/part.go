// Package setsync implements a round.Part for a set of keys and values, by comparing digests.
//
// A key belongs to one of 65,536 buckets, and a bucket's digest is the sum of the hashes of its items. The standby's cursor has its
// digests. The primary sends each bucket that differs in full, and the standby writes only the items that differ. One change in a set
// of N items therefore sends about 1 + N/65,536 items.
//
// Both sides derive the digests from their stored state, so a restart or a reversal of roles needs no new copy, and a failed write is
// repaired by the next round. Once a large set is in sync, the cursor is only the sum of all digests, which the primary remembers.
package setsync

import (
	"context"
	"sync/atomic"

	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// Item is an element of a set. Equal items have the same encoding in both clusters.
type Item struct{ Key, Value []byte }

// Store is a cluster's copy of a set. Its methods may be called concurrently.
type Store interface {
	// View returns a view that reflects all changes committed before the call. It need not hide later changes.
	View(ctx context.Context, p pair.State) (View, error)
	// Write validates and commits untrusted changes on a standby. It does not retain them. If the memory budget has no room,
	// the error wraps budget.ErrFull.
	Write(ctx context.Context, p pair.State, puts []Item, deletes [][]byte) error
	// CheckLimits returns an error if the set exceeds the given multiple of the standby's limits.
	CheckLimits(multiple int64) error
}

// View reads a set.
type View interface {
	// Digests returns the table of the items' hashes (see Hash). The result is immutable.
	Digests(ctx context.Context) (*Table, error)
	// Scan visits the items of the selected buckets. The callback may block, and must not retain an item.
	Scan(ctx context.Context, buckets *Selection, visit func(Item) error) error
}

// Config describes a set.
type Config struct {
	Name  string // what the items are, for errors
	Store Store
	// AfterCut lets the primary read the set while it sends. Otherwise it reads the changes before the cut, and keeps them in memory.
	AfterCut       bool
	NeedsAllQueues bool // see round.NeedsAllQueues
	Memory         *budget.Budget
}

// Part implements round.Part.
type Part struct {
	cfg  Config
	sent atomic.Pointer[Table] // on a primary, the digests that the standby has after the latest round
}

// New returns the part for a set.
func New(cfg Config) *Part { return &Part{cfg: cfg} }

// NeedsAllQueues serves round.NeedsAllQueues.
func (p *Part) NeedsAllQueues() bool { return p.cfg.NeedsAllQueues }

// Copy implements round.Part.
func (p *Part) Copy(state pair.State) round.PartCopy { return &receiver{cfg: &p.cfg, pair: state} }

// The first byte of a cursor.
const (
	cursorTable = iota + 1 // followed by an encoded Table
	cursorSum              // followed by the table's sum, u64
)

// The first byte of a piece. A sequence of pieceBegin, any number of pieceItems and pieceEnd replaces the contents of some buckets.
const (
	pieceBegin = iota + 1 // followed by an encoded Selection
	pieceItems            // followed by keys and values, each with a length prefix
	pieceEnd
	pieceSum // the last piece; followed by the sum that the standby should have now, u64
)
