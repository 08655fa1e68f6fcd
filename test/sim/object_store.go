package sim

import (
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
	"github.com/warrenmq/warren/test/chaos/workload"
)

const (
	// storeLatency lets other faults hit a node while one of its requests is in flight.
	storeLatency = 20 * time.Millisecond
	// storeTimeout is the time after which a real client gives up on a store that hangs.
	storeTimeout = 30 * time.Second
)

// storeOutageKinds lists the ways in which the object store fails. With "lossy", half of the responses are lost.
var storeOutageKinds = []string{"down", "denied", "nobucket", "full", "slow", "hang", "lossy"}

// TieringStats counts the requests for segments that reached the object store.
type TieringStats struct {
	Uploads   int
	ColdReads int // reads by a node that has no file for the segment
	Deletions int
	Failed    int
}

// Add adds the counts of another campaign.
func (s *TieringStats) Add(o TieringStats) {
	s.Uploads, s.ColdReads, s.Deletions, s.Failed = s.Uploads+o.Uploads, s.ColdReads+o.ColdReads, s.Deletions+o.Deletions, s.Failed+o.Failed
}

// objectStore is a bucket that the nodes of one or more clusters share. It reports a cluster that changes another cluster's objects.
type objectStore struct {
	memstore.Store

	mu      sync.Mutex
	rng     *rand.Rand
	stats   TieringStats
	outage  *storeOutage
	owners  map[string]*Cluster // by the first element of a key
	deleted map[string]bool     // keys for which a deletion has arrived
}

type storeOutage struct {
	kind  string
	only  *Machine // nil if all nodes are affected
	ended chan struct{}
}

func newObjectStore(seed uint64) *objectStore {
	s := &objectStore{rng: rand.New(rand.NewPCG(seed, 6)), owners: map[string]*Cluster{}, deleted: map[string]bool{}}
	s.SetFault(s.serve)
	return s
}

// Stats returns the counts so far. A nil store has none.
func (s *objectStore) Stats() TieringStats {
	if s == nil {
		return TieringStats{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// fail begins an outage for one machine, or for all if only is nil. Outages must not overlap.
func (s *objectStore) fail(kind string, only *Machine) (heal func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := &storeOutage{kind, only, make(chan struct{})}
	s.outage = o
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.outage = nil
		close(o.ended)
	}
}

// damage removes an object, or flips a bit in it. putBack restores the object, unless a node has deleted it meanwhile.
func (s *objectStore) damage(key string, remove bool) (putBack func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	intact, damaged := s.Content(key), s.Content(key)
	if remove || len(damaged) == 0 {
		damaged = nil
	} else {
		damaged[s.rng.IntN(len(damaged))] ^= 1 << s.rng.IntN(8)
	}
	s.SetContent(key, damaged)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.deleted[key] {
			s.SetContent(key, intact)
		}
	}
}

// segmentKeys lists the objects that hold segments.
func (s *objectStore) segmentKeys() (keys []string) {
	for _, key := range s.Keys() {
		if strings.HasSuffix(key, workload.StreamFileSuffix) {
			keys = append(keys, key)
		}
	}
	return keys
}

// serve is the memstore.Fault for all requests.
func (s *objectStore) serve(ctx context.Context, op objectstore.Op, key string) (cause objectstore.Cause, applied bool) {
	p := ctx.Value(requester{}).(*process)
	if p.dead.Load() {
		return objectstore.Unreachable, false
	}
	s.mu.Lock()
	o, chance := s.outage, s.rng.Float64()
	s.mu.Unlock()
	delayRequest(ctx, storeLatency, nil)
	applied = true
	if o != nil && (o.only == nil || o.only == p.machine) {
		cause, applied = o.disturb(ctx, op, chance)
	}
	if strings.HasSuffix(key, workload.StreamFileSuffix) {
		s.record(p, op, key, cause, applied)
	}
	return cause, applied
}

// disturb decides the fate of a request. chance is a random number below 1.
func (o *storeOutage) disturb(ctx context.Context, op objectstore.Op, chance float64) (cause objectstore.Cause, applied bool) {
	switch {
	case o.kind == "down":
		return objectstore.Unreachable, false
	case o.kind == "denied":
		return objectstore.Denied, false
	case o.kind == "nobucket":
		return objectstore.NoBucket, false
	case o.kind == "full" && op == objectstore.OpPut:
		return objectstore.Full, false
	case o.kind == "slow":
		delayRequest(ctx, time.Duration(chance*float64(3*time.Second)), nil)
	case o.kind == "hang":
		delayRequest(ctx, storeTimeout, o.ended)
		return objectstore.Slow, chance < 0.5
	case o.kind == "lossy" && chance < 0.5:
		return objectstore.Unreachable, true
	}
	return "", true
}

func delayRequest(ctx context.Context, d time.Duration, ended <-chan struct{}) {
	select {
	case <-time.After(d):
	case <-ended:
	case <-ctx.Done():
	}
}

func (s *objectStore) record(p *process, op objectstore.Op, key string, cause objectstore.Cause, applied bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	prefix, _, _ := strings.Cut(key, "/")
	c := p.machine.c
	if op == objectstore.OpPut && s.owners[prefix] == nil {
		s.owners[prefix] = c
	}
	if owner := s.owners[prefix]; (op == objectstore.OpPut || op == objectstore.OpDelete) && owner != nil && owner != c {
		c.failure("%s sent a %s for %s, which belongs to another cluster", p.machine.Name, op, key)
	}
	if op == objectstore.OpDelete && applied {
		s.deleted[key] = true
	}
	switch {
	case cause != "":
		s.stats.Failed++
	case op == objectstore.OpPut:
		s.stats.Uploads++
	case op == objectstore.OpDelete:
		s.stats.Deletions++
	case op == objectstore.OpGet:
		if _, err := p.files.Peek(path.Join(streamsDir, path.Base(key))); err != nil {
			s.stats.ColdReads++
		}
	}
}

func (s TieringStats) String() string {
	return fmt.Sprintf("%d uploads, %d cold reads, %d deletions, %d failed requests", s.Uploads, s.ColdReads, s.Deletions, s.Failed)
}

// requester is the context key for the process that sends a request.
type requester struct{}

// storeClient is one process's connection to an objectStore.
type storeClient struct {
	store *objectStore
	p     *process
}

func (c storeClient) from(ctx context.Context) context.Context {
	return context.WithValue(ctx, requester{}, c.p)
}

func (c storeClient) URL() string { return c.store.URL() }

func (c storeClient) Put(ctx context.Context, key string, content io.ReaderAt, size int64, digest [md5.Size]byte) error {
	return c.store.Put(c.from(ctx), key, content, size, digest)
}

func (c storeClient) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	return c.store.Get(c.from(ctx), key, offset, length)
}

func (c storeClient) Stat(ctx context.Context, key string) (objectstore.Object, error) {
	return c.store.Stat(c.from(ctx), key)
}

func (c storeClient) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Object, error] {
	return c.store.List(c.from(ctx), prefix)
}

func (c storeClient) Delete(ctx context.Context, key string) error {
	return c.store.Delete(c.from(ctx), key)
}
