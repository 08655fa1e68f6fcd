package outbox

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// tailProgressInterval is how often a node tells each tail how many copies it has made.
const tailProgressInterval = time.Second

// TailRecord is the body of a message in a tail queue (see topology.TailArgument). It holds either a copy of a published message or only a
// progress report. The copy's properties are in the body, so that the queue's byte limit covers them.
type TailRecord struct {
	// Source identifies the node that sent the record, and Count is the number of copies that it has made for this tail, including this
	// one. A gap in Count means that copies were dropped.
	Source, Count uint64
	// Properties is empty in a progress report. A copy has at least the property flags.
	RoutingKey       string
	Properties, Body []byte
}

// tailHeaderBytes is the size of Source, Count, and the 32-bit lengths of RoutingKey and Properties.
const tailHeaderBytes = 24

var errTailRecord = errors.New("the tail queue contains a message that is not a tail record")

func (r *TailRecord) size() int {
	return tailHeaderBytes + len(r.RoutingKey) + len(r.Properties) + len(r.Body)
}

func (r *TailRecord) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, r.size()), r.Source)
	b = binary.BigEndian.AppendUint64(b, r.Count)
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.RoutingKey)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Properties)))
	return append(append(append(b, r.RoutingKey...), r.Properties...), r.Body...)
}

// ParseTailRecord decodes a record. The result's slices point into b.
func ParseTailRecord(b []byte) (TailRecord, error) {
	if len(b) < tailHeaderBytes {
		return TailRecord{}, errTailRecord
	}
	key, properties := uint64(binary.BigEndian.Uint32(b[16:])), uint64(binary.BigEndian.Uint32(b[20:]))
	rest := b[tailHeaderBytes:]
	if key+properties > uint64(len(rest)) {
		return TailRecord{}, errTailRecord
	}
	return TailRecord{
		Source: binary.BigEndian.Uint64(b), Count: binary.BigEndian.Uint64(b[8:]),
		RoutingKey: string(rest[:key]), Properties: rest[key : key+properties], Body: rest[key+properties:],
	}, nil
}

// tail is this node's sender to one tail queue.
type tail struct {
	vhost, exchange, queue string
	source                 uint64

	mu    sync.Mutex // held while a record is buffered, so that records stay in order
	count uint64
}

// send buffers a copy of m, or a progress report if m is nil.
func (t *tail) send(to *buffer, m *queue.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := TailRecord{Source: t.source}
	if m != nil {
		t.count++
		r.RoutingKey, r.Properties, r.Body = m.RoutingKey, m.Properties, m.Body
		if len(r.Properties) == 0 {
			r.Properties = []byte{0, 0}
		}
	}
	r.Count = t.count
	if r.Count == 0 {
		return
	}
	to.add(t.vhost, r.size(), func() (queue.Message, bool) {
		return queue.Message{RoutingKey: t.queue, Properties: []byte{0, 0}, Body: r.encode()}, true
	})
}

// tails copies the messages that this node's clients publish to the cluster's tail queues.
type tails struct {
	to      *buffer
	added   chan struct{}
	byQueue map[queue.ID]*tail                 // guarded by Firehose.state
	byVHost atomic.Pointer[map[string][]*tail] // nil if there are no tails
}

// changed follows the creation and deletion of tail queues.
func (s *tails) changed(changes []topology.Change) {
	dirty := false
	for i := range changes {
		switch c := &changes[i]; c.Kind {
		case topology.Reset:
			clear(s.byQueue)
			dirty = true
		case topology.VHostRemoved:
			maps.DeleteFunc(s.byQueue, func(_ queue.ID, t *tail) bool { return t.vhost == c.VHost })
			dirty = true
		case topology.QueueAdded:
			if exchange, ok := c.Queue.Tails(); ok {
				s.byQueue[c.Queue.ID] = &tail{vhost: c.Queue.VHost, exchange: exchange, queue: c.Queue.Name, source: rand.Uint64()}
				dirty = true
			}
		case topology.QueueRemoved:
			dirty = dirty || s.byQueue[c.Queue.ID] != nil
			delete(s.byQueue, c.Queue.ID)
		}
	}
	if dirty {
		s.reindex()
	}
}

func (s *tails) reindex() {
	if len(s.byQueue) == 0 {
		s.byVHost.Store(nil)
		return
	}
	index := make(map[string][]*tail)
	for _, t := range s.byQueue {
		index[t.vhost] = append(index[t.vhost], t)
	}
	s.byVHost.Store(&index)
	wait.Signal(s.added)
}

// in returns the tails of a virtual host.
func (s *tails) in(vhost string) []*tail {
	if index := s.byVHost.Load(); index != nil {
		return (*index)[vhost]
	}
	return nil
}

func (s *tails) published(vhost string, m *queue.Message) {
	if m.Exchange == jmstopic.Exchange && jmstopic.IsTemporary(m.RoutingKey) {
		return // a temporary topic is private to its connection
	}
	for _, t := range s.in(vhost) {
		if t.exchange == m.Exchange {
			converted := message.Converted(m)
			t.send(s.to, &converted)
		}
	}
}

// reportProgress sends progress reports until ctx ends. They let a reader notice dropped copies even if no more messages are published.
func (s *tails) reportProgress(ctx context.Context) {
	for {
		var due <-chan time.Time
		if index := s.byVHost.Load(); index != nil {
			due = time.After(tailProgressInterval)
			for _, inVHost := range *index {
				for _, t := range inVHost {
					t.send(s.to, nil)
				}
			}
		}
		select {
		case <-due:
		case <-s.added:
		case <-ctx.Done():
			return
		}
	}
}
