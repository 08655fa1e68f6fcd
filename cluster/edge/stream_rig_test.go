package edge

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
)

// logReplica serves a stream from an in-memory log.
type logReplica struct {
	*transient.Log
	absent, broken, stale atomic.Bool
	reads, bytes, delay   atomic.Int64
	fault                 storeFault
}

func (r *logReplica) ReadStream(id queue.ID, from uint64, into *queue.StreamBuffer, maxBytes int) (err error) {
	if r.broken.Load() {
		return errors.New("the file is missing")
	}
	if err := r.fault.get(); err != nil && from <= lastCold {
		return err
	}
	r.reads.Add(1)
	time.Sleep(time.Duration(r.delay.Load()))
	var chunks []queue.StreamChunk
	r.Locked(func(s *queue.State) {
		q := s.Queue(id)
		if q == nil {
			err = leader.ErrNoQueue
			return
		}
		for run := range q.Runs(from) {
			if into.Whole {
				maxBytes = max(maxBytes, 1<<20)
			} else {
				run = run.From(from)
			}
			var c queue.StreamChunk
			if c, err = queue.ReadChunk(r.Resident(run.Ref.Index), run.Ref.Ordinal, run.First, run.Count, maxBytes); err != nil {
				return
			}
			chunks, maxBytes = append(chunks, c), maxBytes-len(c.Data)
			if maxBytes <= 0 || c.Next() < run.Next() {
				return
			}
		}
	})
	for _, c := range chunks {
		if err := into.Retain(len(c.Data)); err != nil {
			return err
		}
		if err := r.fault.get(); err != nil && from <= lastCold { // evicted during the wait for memory
			return err
		}
		r.bytes.Add(int64(len(c.Data)))
		into.Chunks = append(into.Chunks, c)
	}
	return err
}

func (r *logReplica) SeekStream(id queue.ID, t time.Time) (seq uint64, err error) {
	r.Locked(func(s *queue.State) { seq = s.Queue(id).Since(t) })
	return seq, r.fault.get()
}

func (r *logReplica) AwaitStream(context.Context, queue.ID, uint64) error {
	return errors.New("the replica does not catch up")
}
func (r *logReplica) LearnCommit(context.Context, uint64, uint64) error { return nil }
func (r *logReplica) Lives() bool                                       { return !r.stale.Load() }

// streamRig has a stream that is led by one node and consumed on another. Both have a replica and a memory budget.
type streamRig struct {
	*consumerRig
	far           *Edge
	leaders, own  *logReplica
	serving, used *budget.Budget
	level         atomic.Uint64
	filters       stats.Filtered
}

func newStreamRig(t *testing.T) *streamRig {
	r := &streamRig{consumerRig: newConsumerRig(t), serving: budget.New(2 << 20), used: budget.New(2 << 20)}
	r.leaders, r.own = &logReplica{Log: r.log}, &logReplica{Log: r.log}
	r.level.Store(level.Fourth)
	r.configure(false)
	r.enable(r.edge, r.leaders, r.serving)
	r.far = remoteEdge(t, r.edge)
	r.enable(r.far, r.own, r.used)
	return r
}

func (r *streamRig) enable(e *Edge, replica *logReplica, memory *budget.Budget) {
	synctest.Wait()
	e.cfg.Memory, e.cfg.Replicas = memory, func(uint64) []string { return []string{"self"} }
	e.cfg.Streams = StreamConfig{
		Level: r.level.Load, Filters: &r.filters, Name: func(queue.ID) (string, bool) { return "s", true },
		Replica: func(uint64) (StreamReplica, bool) { return replica, !replica.absent.Load() },
	}
	e.streams = e.newStreams()
}

func (r *streamRig) configure(paused bool) {
	must(r.t, r.edge.Configure(r.t.Context(), rigQueue, queue.Settings{Name: "s", Stream: true, Paused: paused}))
	synctest.Wait()
}

func (r *streamRig) publishMessage(m queue.Message) {
	m.TTL, m.Properties = queue.NoTTL, []byte{0, 0}
	must(r.t, r.edge.Publish(r.t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{}))
	synctest.Wait()
}

// publishNumbered publishes a body of the given size that begins with n.
func (r *streamRig) publishNumbered(n uint64, size int) {
	body := make([]byte, 8+size)
	binary.BigEndian.PutUint64(body, n)
	r.publishMessage(queue.Message{Body: body})
}

// publishSubBatch publishes a compressed sub-batch. Its records are not AMQP 1.0 messages, so each is delivered as a body.
func (r *streamRig) publishSubBatch(filterValue string, records ...string) {
	var plain []byte
	for _, record := range records {
		plain = append(binary.BigEndian.AppendUint32(plain, uint32(len(record))), record...)
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := w.Write(plain)
	must(r.t, errors.Join(err, w.Close()))
	entry := queue.StreamEntry{Records: uint16(len(records)), Codec: 1, Uncompressed: uint32(len(plain)), Filter: []byte(filterValue), HasFilter: true}
	r.publishMessage(queue.Message{Body: compressed.Bytes(), Extensions: entry.AppendTo(nil)})
}

func (r *streamRig) consume(c leader.Consumer) *stalledConsumer {
	k := &stalledConsumer{memory: inflight.NewHolder(r.used, "", 1)}
	c.Bytes = 1 << 30
	var err error
	k.sub, err = r.far.Consume(r.t.Context(), rigQueue, c, k.memory, k)
	must(r.t, err)
	return k
}

func (r *streamRig) open(start leader.Start) leader.StreamReader {
	reader, err := r.far.OpenReader(r.t.Context(), rigQueue, leader.Consumer{Start: start})
	must(r.t, err)
	return reader
}

func (r *streamRig) figures() leader.Figures {
	time.Sleep(time.Second)
	engine, _, _ := r.l.Engine(1)
	list, err := engine.StatsOf(r.t.Context(), []queue.ID{rigQueue})
	must(r.t, err)
	return list[0]
}

func (r *streamRig) wantNoMemoryHeld() {
	r.t.Helper()
	time.Sleep(2 * bufferTime)
	for _, memory := range []*budget.Budget{r.serving, r.used} {
		for _, use := range []budget.Use{budget.Reading, budget.Delivering} {
			if u := memory.Status().Uses[use]; u.Bytes != 0 || u.Waiting != 0 {
				r.t.Errorf("memory is still in use: %+v", u)
			}
		}
	}
}

var fromFirst = leader.Start{From: leader.FromFirst}
