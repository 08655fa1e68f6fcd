// Package certs owns the certificates that a node uses, whether for a listener, an outgoing connection or the cluster.
//
// A Source holds what was loaded from a set of files, and reloads them. A node's Inventory lists the sources that are in use. The expiry
// check, the metrics and the health model read the Inventory, and never the files. The package also has the rules that crypto/tls lacks:
// completing a chain, revocation lists, and host names in the common name. RabbitMQ's TLS options are in broker/tlsfiles.
//
// # Locks
//
// No lock is taken under Inventory.mu or Lists.mu. Source.loading is held while files are read, so Status never takes it.
package certs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// refreshInterval is the longest time for which a change goes unnoticed if there is no handshake.
const refreshInterval = 5 * time.Second

// Holder holds certificates or revocation lists that are in use.
type Holder interface {
	// Refresh loads what has changed, and repeats a load that has failed.
	Refresh()
	// Status describes what the next handshake would use. It reads no file.
	Status() []Status
}

// Inventory lists the certificates that a node uses. The zero value is empty. A nil Inventory keeps nothing, for callers that only check
// a configuration.
type Inventory struct {
	mu      sync.Mutex
	entries map[any]*entry
}

type entry struct {
	use    string
	holder Holder
	users  int // guarded by Inventory.mu
}

// Add lists h until remove is called. use is a listener's protocol, or the name of an outgoing connection.
func (v *Inventory) Add(use string, h Holder) (remove func()) {
	_, remove = v.acquire(new(int), &entry{use: use, holder: h})
	return remove
}

// Share returns the holder with the given comparable key, and calls open if there is none. It stays listed until all users have released it.
func Share[H Holder](v *Inventory, use string, key any, open func() (H, error)) (h H, release func(), err error) {
	e, release := v.acquire(key, nil)
	if e == nil {
		if h, err = open(); err != nil {
			return h, nil, err
		}
		e, release = v.acquire(key, &entry{use: use, holder: h})
	}
	return e.holder.(H), release, nil
}

// acquire adds a user to the entry with the given key. If there is none, it takes the fallback, which may be nil.
func (v *Inventory) acquire(key any, fallback *entry) (_ *entry, release func()) {
	if v == nil {
		return fallback, func() {}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	e := cmp.Or(v.entries[key], fallback)
	if e == nil {
		return nil, nil
	}
	xmaps.Put(&v.entries, key, e)
	e.users++
	return e, sync.OnceFunc(func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if e.users--; e.users == 0 {
			delete(v.entries, key)
		}
	})
}

func (v *Inventory) list() []*entry {
	if v == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Collect(maps.Values(v.entries))
}

// Refresh implements Holder.
func (v *Inventory) Refresh() {
	for _, e := range v.list() {
		e.holder.Refresh()
	}
}

// Status implements Holder. The result is sorted, and has one element for each use and set of files.
func (v *Inventory) Status() (all []Status) {
	for _, e := range v.list() {
		for _, s := range e.holder.Status() {
			s.Use = e.use
			all = append(all, s)
		}
	}
	order := func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Use, b.Use), cmp.Compare(a.Name(), b.Name()), cmp.Compare(a.CA, b.CA), cmp.Compare(a.Error, b.Error),
			slices.Compare(a.Missing, b.Missing), slices.Compare(a.Unused, b.Unused))
	}
	slices.SortFunc(all, order)
	return slices.CompactFunc(all, func(a, b Status) bool { return order(a, b) == 0 && slices.Equal(a.Items, b.Items) })
}

// Run refreshes the inventory until ctx ends.
func (v *Inventory) Run(ctx context.Context) error {
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	for wait.On(ctx, tick.C) {
		v.Refresh()
	}
	return nil
}

// Holders combines several holders.
type Holders []Holder

// Refresh implements Holder.
func (hs Holders) Refresh() {
	for _, h := range hs {
		h.Refresh()
	}
}

// Status implements Holder.
func (hs Holders) Status() (all []Status) {
	for _, h := range hs {
		all = append(all, h.Status()...)
	}
	return all
}
