// Package definitions copies virtual hosts, policies, parameters, exchanges, queues, bindings, users and permissions from a primary to its
// standby. The primary exports all of them whenever one has changed. The standby computes the difference to its own, outside the state
// machine, and commits only that.
package definitions

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// decodedFactor estimates the memory of an import as a multiple of the data's size. It covers the primary's definitions, a copy of the
// standby's, and their difference.
const decodedFactor = 16

// Store is implemented by *meta.MirrorStore.
type Store interface {
	Current(context.Context) error
	Revision() uint64
	RecoveryEpoch() uint64
	Export() meta.Export
	Definitions() (*topology.Topology, error)
	ApplyDefinitions(context.Context, pair.State, []topology.MirrorBatch) error
	ApplyAccess(context.Context, pair.State, meta.Access) error
}

// Config holds the dependencies of a Copier.
type Config struct {
	Store Store
	// Place is cluster.Definitions.PlaceCopies.
	Place  func(context.Context, *topology.Topology) func(*topology.Queue) (group uint64, err error)
	Memory *budget.Budget // may be nil
	// Groups returns this cluster's queue groups, or nil below level 7, where replica counts are not copied. It may be nil.
	Groups func() []meta.GroupInfo
}

// Copier implements round.Definitions.
type Copier struct {
	cfg Config

	mu       sync.Mutex
	cached   round.Export
	revision uint64          // of cached
	account  *budget.Account // for cached; opened by the first export
}

var _ round.Definitions = (*Copier)(nil)

// New returns a Copier.
func New(cfg Config) *Copier {
	if cfg.Groups == nil {
		cfg.Groups = func() []meta.GroupInfo { return nil }
	}
	return &Copier{cfg: cfg}
}

// Revision implements round.Definitions. It also changes with the replica count of a group, on which both an export and an import depend.
func (c *Copier) Revision() uint64 {
	return revisionOf(c.cfg.Store.Revision(), replicacount.Of(c.cfg.Groups()))
}

func revisionOf(stored uint64, counts replicacount.ByGroup) uint64 {
	digest := sha256.Sum256(appendCounts(nil, counts))
	return stored + binary.BigEndian.Uint64(digest[:])
}

// Export implements round.Definitions.
func (c *Copier) Export(ctx context.Context) (round.Export, error) {
	if err := c.cfg.Store.Current(ctx); err != nil {
		return round.Export{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cached.Data == nil || c.revision != c.Revision() {
		e := c.cfg.Store.Export()
		data, counters := encode(e)
		all, used := replicacount.Of(c.cfg.Groups()), make(replicacount.ByGroup) // an empty group must not change the digest
		for _, group := range e.Groups {
			used[group] = all[group]
		}
		if len(all) > 0 {
			data = withCounts(data, used)
		}
		digest := sha256.Sum256(data[counters:])
		c.cached, c.revision = round.Export{Data: data, Digest: hex.EncodeToString(digest[:]), Queues: e.Groups}, revisionOf(e.Revision, all)
		if c.account == nil {
			c.account = c.cfg.Memory.Account(budget.Definitions, "")
		}
		const mapEntryBytes = 32
		c.account.Set(int64(cap(data) + mapEntryBytes*len(e.Groups)))
	}
	c.cached.RecoveryEpoch = c.cfg.Store.RecoveryEpoch()
	return c.cached, nil
}

// Import implements round.Definitions.
func (c *Copier) Import(ctx context.Context, p pair.State, data []byte, remove bool) (kept bool, err error) {
	need := decodedFactor * int64(len(data))
	if limit := c.cfg.Memory.Status().Limit; limit > 0 && need > limit {
		return false, fmt.Errorf("%w: the primary's definitions need about %d MiB, but this node's memory budget is %d MiB; add memory",
			budget.ErrFull, need>>20, limit>>20)
	}
	account := c.cfg.Memory.Account(budget.Definitions, "")
	defer account.Close()
	account.Charge(need)
	primary, access, counts, err := decode(data)
	if err != nil {
		return false, err
	}
	store := c.cfg.Store
	if err := store.Current(ctx); err != nil {
		return false, err
	}
	// Users come first, so that a revocation takes effect even if the definitions cannot be copied.
	if err := store.ApplyAccess(ctx, p, access); err != nil {
		return false, err
	}
	risky := false
	batches, kept, err := c.plan(ctx, primary, counts, topology.MirrorOptions{Shift: p.Shift, Remove: remove, Risky: func() { risky = true }})
	if err == nil && risky && !p.Progress.GivenUp {
		return false, round.ErrRisky
	}
	if err != nil || len(batches) == 0 {
		return kept, err
	}
	account.Set(int64(len(data))) // the decoded copies are garbage now, and the committed definitions are charged as usual
	if err := store.ApplyDefinitions(ctx, p, batches); err != nil {
		return false, err
	}
	return kept, store.ApplyAccess(ctx, p, access) // the permissions for new virtual hosts
}

func (c *Copier) plan(ctx context.Context, primary *topology.Topology, counts replicacount.ByGroup,
	o topology.MirrorOptions) ([]topology.MirrorBatch, bool, error) {
	own, err := c.cfg.Store.Definitions()
	if err != nil {
		return nil, false, err
	}
	place := c.cfg.Place(ctx, primary)
	o.Place = func(q *topology.Queue) (uint64, error) {
		counted := *q
		counted.Replicas = counts.Queue(primary, q)
		return place(&counted)
	}
	if counts != nil && len(c.cfg.Groups()) > 0 {
		// A copy cannot change its group before a promotion. Until then it records the count, and the placer grows its whole group.
		o.Replicas = func(q *topology.Queue, group uint64) int {
			count := counts.Queue(primary, q)
			if slices.ContainsFunc(c.cfg.Groups(), func(g meta.GroupInfo) bool { return g.ID == group && g.Size == count && len(g.Target) <= count }) {
				return 0
			}
			return count
		}
	}
	batches, kept, err := topology.PlanMirror(own, primary, o)
	if errors.Is(err, topology.ErrMirrorConflict) {
		err = fmt.Errorf("%w: %w", round.ErrDiverged, err)
	}
	return batches, kept, err
}
