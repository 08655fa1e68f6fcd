package objectstore

import (
	"context"
	"crypto/md5"
	"errors"
	"io"
	"iter"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	probeInterval        = 30 * time.Second
	failingProbeInterval = 5 * time.Second
	probeTimeout         = 15 * time.Second
	probePrefix          = "probe/" // has no objects, so listing it is cheap

	// staleAfter is how long a failure counts if its operation is not tried again. Callers that still need the operation retry within
	// a minute, and give up on a request within 30 s.
	staleAfter = 90 * time.Second

	// opProbe keeps the probe's failures apart from those of real listings.
	opProbe Op = "probe"
	// A store can serve small objects, such as claims and manifests, while every transfer of a segment fails.
	opSmallPut Op = "small put"
	opSmallGet Op = "small get"
)

// small returns the name under which an operation on a small object is tracked.
func (op Op) small() Op {
	switch op {
	case OpPut:
		return opSmallPut
	case OpGet:
		return opSmallGet
	}
	return op
}

// Status is the state of a store, as one node sees it.
type Status struct {
	URL     string
	Checked bool      // false until a request has ended
	Cause   Cause     // "" if the store works
	Detail  string    // the failed operation, and what the store or the network reported
	Since   time.Time // when the store began to fail, or to work
}

// Stats counts calls since the Monitor was created. A probe counts as a listing.
type Stats struct {
	Requests, Failures map[Op]uint64 // both have an entry for each operation
	BytesUp, BytesDown uint64
}

// Monitor is a Store that tracks the failures of another. It tracks each operation separately, because a full store fails only Put.
// A missing object is not a failure. Neither is the end of the caller's context, unless its cause is an *Error, such as for a timeout.
type Monitor struct {
	store  Store
	logger *slog.Logger
	wake   chan struct{}

	mu       sync.Mutex
	stats    Stats
	failures map[Op]failure
	since    time.Time // zero until a request has ended
	outages  uint64    // the number of outages that have ended
}

type failure struct {
	*Error
	first, last time.Time
}

// NewMonitor wraps a store. Call Run as well.
func NewMonitor(store Store, logger *slog.Logger) *Monitor {
	zeros := map[Op]uint64{OpPut: 0, OpGet: 0, OpStat: 0, OpList: 0, OpDelete: 0}
	return &Monitor{
		store: store, logger: logger, wake: make(chan struct{}, 1),
		stats: Stats{Requests: zeros, Failures: maps.Clone(zeros)}, failures: make(map[Op]failure),
	}
}

// Status returns the current state. Of several failing operations, it describes the one that has been failing longest.
func (m *Monitor) Status() Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	status := Status{URL: m.store.URL(), Checked: !m.since.IsZero(), Since: m.since}
	var oldest failure
	for _, op := range []Op{OpPut, OpGet, OpStat, OpList, OpDelete, opSmallPut, opSmallGet, opProbe} {
		if f, ok := m.failures[op]; ok && (oldest.Error == nil || f.first.Before(oldest.first)) {
			oldest = f
		}
	}
	if oldest.Error != nil {
		status.Cause, status.Detail = oldest.Cause, string(oldest.Op)+" failed"
		if oldest.Detail != "" {
			status.Detail += ": " + oldest.Detail
		}
	}
	return status
}

// Stats returns a copy of the counters.
func (m *Monitor) Stats() Stats {
	m.mu.Lock()
	defer m.mu.Unlock()
	stats := m.stats
	stats.Requests, stats.Failures = maps.Clone(stats.Requests), maps.Clone(stats.Failures)
	return stats
}

// Run probes the store until ctx ends, so that an idle node knows its state too.
func (m *Monitor) Run(ctx context.Context) error {
	for {
		m.probe(ctx)
		interval := probeInterval
		if m.Status().Cause != "" {
			interval = failingProbeInterval
		}
		select {
		case <-ctx.Done():
			return nil
		case <-m.wake:
		case <-time.After(interval):
		}
	}
}

func (m *Monitor) probe(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	r := m.begin(ctx, OpList)
	r.tracked = opProbe
	var err error
	for _, err = range m.store.List(limited, probePrefix) {
		break
	}
	if err != nil && limited.Err() != nil {
		err = &Error{Op: OpList, Key: probePrefix, Cause: Slow, Detail: "no response within " + probeTimeout.String()}
	}
	r.end(err)
}

// request is a call in progress.
type request struct {
	m           *Monitor
	ctx         context.Context
	op, tracked Op
	outages     uint64 // Monitor.outages at the start
}

func (m *Monitor) begin(ctx context.Context, op Op) request {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stats.Requests[op]++
	r := request{m: m, ctx: ctx, op: op, tracked: op, outages: m.outages}
	if ctx.Value(smallRequest{}) != nil {
		r.tracked = op.small()
	}
	return r
}

// end records the result of a call.
func (r request) end(err error) {
	e, ok := errors.AsType[*Error](err)
	if err != nil && r.ctx.Err() != nil {
		e, ok = errors.AsType[*Error](context.Cause(r.ctx))
	}
	if err != nil && !ok {
		return // says nothing about the store
	}
	m := r.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil || e.Cause == NotFound {
		m.succeeded(r.tracked)
		return
	}
	m.stats.Failures[r.op]++
	if r.outages == m.outages || !e.Cause.isOutage() { // a request can time out after the outage that held it up has ended
		m.failed(r.tracked, e)
	}
}

// isOutage reports whether a cause usually affects all operations alike.
func (c Cause) isOutage() bool { return c == Unreachable || c == Slow || c == Denied || c == NoBucket }

func (m *Monitor) failed(op Op, e *Error) {
	now := time.Now()
	if len(m.failures) == 0 {
		m.since = now
		if op != opProbe {
			wait.Signal(m.wake) // the probe finds out whether this is an outage, and then notices its end
		}
	}
	known := false
	for _, f := range m.failures {
		known = known || f.Cause == e.Cause
	}
	if !known {
		m.logger.Warn("object store request failed", "url", m.store.URL(), "cause", string(e.Cause), "error", e)
	}
	f, ok := m.failures[op]
	if !ok {
		f.first = now
	}
	f.Error, f.last = e, now
	m.failures[op] = f
}

func (m *Monitor) succeeded(op Op) {
	now := time.Now()
	if len(m.failures) == 0 {
		if m.since.IsZero() {
			m.since = now
		}
		return
	}
	ended, wasFailing := m.failures[op]
	probed, ok := m.failures[opProbe]
	outageEnded := wasFailing && ok && ended.Cause == probed.Cause && ended.Cause.isOutage()
	if outageEnded {
		m.outages++
	}
	maps.DeleteFunc(m.failures, func(other Op, f failure) bool {
		return other == op || other == op.small() || (outageEnded && f.Cause.isOutage()) || now.Sub(f.last) >= staleAfter
	})
	if len(m.failures) == 0 {
		m.logger.Info("object store recovered", "url", m.store.URL(), "failed_for", now.Sub(m.since).Round(time.Second))
		m.since = now
	}
}

func (m *Monitor) count(bytes *uint64, n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*bytes += uint64(n)
}

// URL implements Store.
func (m *Monitor) URL() string { return m.store.URL() }

// Put implements Store.
func (m *Monitor) Put(ctx context.Context, key string, content io.ReaderAt, size int64, digest [md5.Size]byte) error {
	r := m.begin(ctx, OpPut)
	err := m.store.Put(ctx, key, content, size, digest)
	if err == nil {
		m.count(&m.stats.BytesUp, size)
	}
	r.end(err)
	return err
}

// Get implements Store.
func (m *Monitor) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	r := m.begin(ctx, OpGet)
	body, err := m.store.Get(ctx, key, offset, length)
	if err != nil {
		r.end(err)
		return nil, err
	}
	return &monitoredBody{body: body, request: r}, nil
}

// monitoredBody ends a Get when its transfer ends.
type monitoredBody struct {
	body    io.ReadCloser
	request request
	ended   sync.Once
}

func (b *monitoredBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	b.request.m.count(&b.request.m.stats.BytesDown, int64(n))
	if err != nil && err != io.EOF {
		b.ended.Do(func() { b.request.end(err) })
	}
	return n, err
}

func (b *monitoredBody) Close() error {
	b.ended.Do(func() { b.request.end(nil) })
	return b.body.Close()
}

// Stat implements Store.
func (m *Monitor) Stat(ctx context.Context, key string) (Object, error) {
	r := m.begin(ctx, OpStat)
	object, err := m.store.Stat(ctx, key)
	r.end(err)
	return object, err
}

// List implements Store.
func (m *Monitor) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		r := m.begin(ctx, OpList)
		for object, err := range m.store.List(ctx, prefix) {
			if err != nil {
				r.end(err)
				yield(object, err)
				return
			}
			if !yield(object, nil) {
				break
			}
		}
		r.end(nil)
	}
}

// Delete implements Store.
func (m *Monitor) Delete(ctx context.Context, key string) error {
	r := m.begin(ctx, OpDelete)
	err := m.store.Delete(ctx, key)
	r.end(err)
	return err
}
