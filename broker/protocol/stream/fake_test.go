package stream

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// fakeStreams keeps streams in memory, and ends chunks where an idle edge ends batches. It is the core's Publisher, Alarms and stream services.
type fakeStreams struct {
	core.StreamTracking // the methods that the front end does not use
	core.StreamGroups
	definitions core.Definitions

	mu      sync.Mutex
	logs    map[queue.ID]*fakeLog
	changed chan struct{}
	alarm   bool
	hold    bool // publishes wait in held until commit
	held    []func(fail bool)
	members []*fakeMember
	readers int
	stalled bool // reads wait for a replica
	loading bool // a restore is under way
}

type fakeLog struct {
	chunks    []queue.StreamChunk
	open      bool // the next entry joins the last chunk
	next      uint64
	offsets   map[string]uint64
	sequences map[string]uint64
	declared  map[string]uint64 // generations
}

func (l *fakeLog) add(entry []byte, count uint32) {
	if !l.open {
		l.chunks = append(l.chunks, queue.StreamChunk{First: l.next, At: time.Now().UnixNano()})
	}
	c := &l.chunks[len(l.chunks)-1]
	c.Data, c.Count = append(c.Data, entry...), c.Count+count
	l.next, l.open = l.next+uint64(count), true
}

// closed returns the chunks that readers can see.
func (l *fakeLog) closed() []queue.StreamChunk {
	if l.open {
		return l.chunks[:len(l.chunks)-1]
	}
	return l.chunks
}

// update changes the state and wakes all waiters.
func (f *fakeStreams) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	if f.changed != nil {
		close(f.changed)
	}
	f.changed = make(chan struct{})
}

func (f *fakeStreams) log(q queue.ID) *fakeLog {
	if f.logs[q] == nil {
		f.logs[q] = &fakeLog{next: 1, offsets: map[string]uint64{}, sequences: map[string]uint64{}, declared: map[string]uint64{}}
	}
	return f.logs[q]
}

func (f *fakeStreams) Blocked([]queue.ID) (string, <-chan struct{}, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return "low on memory", f.changed, f.alarm
}

func encodeMessage(m *queue.Message) []byte {
	var b queue.Builder
	b.Add([]queue.ID{1}, m)
	return must(queue.EncodedMessage(b.Seal(queue.Session{}, 1), 0))
}

func (f *fakeStreams) Publish(_ context.Context, to []queue.ID, m *queue.Message, r confirm.Receipt) error {
	data, q := encodeMessage(m), to[0]
	var e queue.StreamEntry
	slices.Clone(m.Extensions).StreamEntry(&e)
	apply := func(fail bool) {
		exists := false
		f.definitions.View(func(t *topology.Topology) { exists = t.QueueByID(q) != nil })
		l := f.log(q)
		highest, known := l.sequences[string(e.Publisher)]
		switch {
		case fail, !exists && r.MustStore, e.Generation != l.declared[string(e.Publisher)], e.HasPrevious && (!known || e.Previous > highest):
			r.Notify(confirm.ErrRefused)
			return
		case len(e.Publisher) == 0 || !known || e.ID > highest:
			l.sequences[string(e.Publisher)] = e.ID
			l.add(data, uint32(max(e.Records, 1)))
		}
		l.open = l.open && r.More && !r.EndsBatch
		r.Notify(nil)
	}
	f.update(func() {
		if f.hold {
			f.held = append(f.held, apply)
		} else {
			apply(false)
		}
	})
	return nil
}

// commit applies the held publishes, and fails those at the given indexes.
func (f *fakeStreams) commit(failing ...int) {
	f.update(func() {
		for i, apply := range f.held {
			apply(slices.Contains(failing, i))
		}
		f.held, f.hold = nil, false
	})
}

func (f *fakeStreams) StoreOffset(q queue.ID, name string, offset uint64, _ func(error)) {
	f.update(func() { f.log(q).offsets[name] = offset })
}

func (f *fakeStreams) Offset(_ context.Context, q queue.ID, name string) (offset uint64, ok bool, err error) {
	f.update(func() {
		if offset, ok = f.log(q).offsets[name]; f.loading {
			err = leader.ErrStreamLoading
		}
	})
	return offset, ok, err
}

func (f *fakeStreams) Sequence(_ context.Context, q queue.ID, reference string) (id uint64, ok bool, _ error) {
	f.update(func() { id, ok = f.log(q).sequences[reference] })
	return id, ok, nil
}

func (f *fakeStreams) DeclarePublisher(_ context.Context, q queue.ID, reference string) (generation, id uint64, _ error) {
	f.update(func() {
		l := f.log(q)
		l.declared[reference]++
		generation, id = l.declared[reference], l.sequences[reference]
	})
	return generation, id, nil
}

func (f *fakeStreams) Bounds(_ context.Context, q queue.ID) (b leader.StreamBounds, _ error) {
	f.update(func() {
		l := f.log(q)
		b = leader.StreamBounds{First: 1, Next: l.next, Loading: f.loading}
		if len(l.chunks) > 0 {
			b.LastChunk = l.chunks[len(l.chunks)-1].First
		}
	})
	return b, nil
}

type fakeReader struct {
	f        *fakeStreams
	l        *fakeLog
	position uint64
}

func (f *fakeStreams) OpenReader(ctx context.Context, q queue.ID, c leader.Consumer) (leader.StreamReader, error) {
	r := &fakeReader{f: f}
	f.update(func() { r.l, f.readers = f.log(q), f.readers+1 })
	return r, r.Seek(ctx, c.Start)
}

func (r *fakeReader) Seek(_ context.Context, start leader.Start) error {
	r.f.update(func() {
		r.position = r.l.next
		switch start.From {
		case leader.FromFirst:
			r.position = 1
		case leader.FromSeq:
			r.position = start.Seq
		case leader.FromTime:
			if i := slices.IndexFunc(r.l.chunks, func(c queue.StreamChunk) bool { return c.At >= start.At.UnixNano() }); i >= 0 {
				r.position = r.l.chunks[i].First
			}
		}
	})
	return nil
}

func (r *fakeReader) Await(ctx context.Context) error {
	for {
		r.f.mu.Lock()
		chunks := r.l.closed()
		ready, changed := len(chunks) > 0 && r.position < chunks[len(chunks)-1].Next(), r.f.changed
		r.f.mu.Unlock()
		if ready {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r *fakeReader) Read(ctx context.Context, into *queue.StreamBuffer, maxBytes int) error {
	r.f.mu.Lock()
	chunks, stalled, changed := r.l.closed(), r.f.stalled, r.f.changed
	r.f.mu.Unlock()
	if stalled {
		into.Stalled()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for _, c := range chunks {
		if c.Next() <= r.position || maxBytes <= 0 {
			continue
		}
		data, err := into.Alloc(len(c.Data))
		if err != nil && len(into.Chunks) == 0 {
			return err
		} else if err != nil {
			break
		}
		c.Data, into.LastChunk = append(data[:0], c.Data...), chunks[len(chunks)-1].First
		into.Chunks, r.position, maxBytes = append(into.Chunks, c), c.Next(), maxBytes-len(c.Data)
	}
	return nil
}

func (r *fakeReader) End() uint64 {
	r.f.mu.Lock()
	defer r.f.mu.Unlock()
	return r.l.next
}

func (r *fakeReader) Position() uint64 { return r.position }
func (r *fakeReader) Delivered(int)    {}
func (r *fakeReader) Close()           { r.f.update(func() { r.f.readers-- }) }

// fakeMember is a group member that the test activates.
type fakeMember struct {
	leader.GroupMember
	f *fakeStreams

	uncertain, left bool
	deactivations   int
}

func (f *fakeStreams) Join(_ context.Context, _ queue.ID, info leader.GroupMember) (_ leader.GroupMembership, err error) {
	m := &fakeMember{GroupMember: info, f: f}
	f.update(func() {
		if len(f.members) > 0 && f.members[0].SuperStream != info.SuperStream {
			err = leader.ErrExclusive
			return
		}
		f.members = append(f.members, m)
	})
	return m, err
}

func (m *fakeMember) MayDeliver() (bool, <-chan struct{}) {
	m.f.mu.Lock()
	defer m.f.mu.Unlock()
	return !m.uncertain, m.f.changed
}

func (m *fakeMember) Deactivated() { m.f.update(func() { m.deactivations++ }) }
func (m *fakeMember) Leave()       { m.f.update(func() { m.left = true }) }
