package stream

import (
	"context"
	"runtime"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	frameEntries   = 250
	measuredFrames = 40
	// maxAllocs allows for what each frame costs, also in the test's client and network.
	maxAllocs = 0.2
)

// batchConfirmer confirms publishes in batches, like an edge, and stores nothing.
type batchConfirmer struct{ tags []uint64 }

func (b *batchConfirmer) Publish(_ context.Context, _ []queue.ID, _ *queue.Message, r confirm.Receipt) error {
	b.tags = append(b.tags, r.Tag)
	if len(b.tags) == frameEntries {
		r.Confirms.Confirmed(b.tags, nil)
		b.tags = b.tags[:0]
	}
	return nil
}

func checkAllocs(t *testing.T, oneFrame func()) {
	t.Helper()
	oneFrame()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range measuredFrames {
		oneFrame()
	}
	runtime.ReadMemStats(&after)
	if perMessage := float64(after.Mallocs-before.Mallocs) / (measuredFrames * frameEntries); perMessage > maxAllocs {
		t.Errorf("%.2f allocations per message, want at most %v", perMessage, maxAllocs)
	}
}

func TestPublishingDoesNotAllocatePerMessage(t *testing.T) {
	for _, reference := range []string{"", "ref", strings.Repeat("r", queue.MaxStreamName)} {
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.Publisher = new(batchConfirmer)
			c, m := r.publisher(reference), frame.Publish{Version: 2}
			for i := range uint64(frameEntries) {
				m.Add(&frame.PublishEntry{ID: i, Filter: []byte("red"), HasFilter: true, Entry: frame.Entry{Data: make([]byte, 100)}})
			}
			input, response := frame.Append(nil, 0, &m), []byte(nil)
			checkAllocs(t, func() {
				c.write(input)
				response = must(frame.Read(c, response, 1<<20))
				equal(t, frame.KeyOf(response), frame.KeyPublishConfirm)
			})
		})
	}
}

func TestReplayDoesNotAllocatePerMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect("s")
		r.streams.update(func() {
			l := r.streams.log(r.Queue("/", "s").ID)
			for range measuredFrames + 1 {
				l.chunks = append(l.chunks, entryChunk(l.next, frameEntries))
				l.next += frameEntries
			}
		})
		c.subscribe(first, 0, "filter.0", "red", "match-unfiltered", "true")
		credit, response := frame.Append(nil, 0, &frame.Credit{Credit: 1}), []byte(nil)
		checkAllocs(t, func() {
			c.write(credit)
			response = must(frame.Read(c, response, 1<<20))
			equal(t, frame.KeyOf(response), frame.KeyDeliver)
		})
	})
}
