package group

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// backlog is a single replica with several queues that were written together.
type backlog struct {
	*process
	size int // of each message's body
}

func backlogBody(id queue.ID, seq uint64, size int) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, uint64(id)<<32|seq), size/8)
}

// fillBacklog publishes to the queues 1 to queues in turn, and empties the caches.
func fillBacklog(t *testing.T, w *world, stream bool, queues, each, size, perBatch int) backlog {
	w.segments = 4 << 20
	p := awaitLeading(t, []*process{w.start("a@1", "a@1")})
	for id := range queue.ID(queues) {
		mustPropose(t, p, queue.EncodeCommands(queue.Configure{Queue: id + 1, Settings: queue.Settings{VHost: "/", Name: "q", Stream: stream}}))
	}
	var b queue.Builder
	for i := range queues * each {
		id := queue.ID(1 + i%queues)
		b.Add([]queue.ID{id}, &queue.Message{Body: backlogBody(id, uint64(1+i/queues), size), TTL: queue.NoTTL})
		if b.Len() == perBatch {
			mustPropose(t, p, b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, uint64(1+i/perBatch)))
		}
	}
	time.Sleep(100 * time.Millisecond)
	p.log.EmptyCaches()
	return backlog{p, size}
}

func (b backlog) ref(id queue.ID, seq uint64) queue.Ref {
	var it queue.Item
	b.group.Locked(func(s *queue.State) { it, _ = s.Queue(id).Lookup(seq) })
	return it.Ref
}

// read checks the messages from first to last.
func (b backlog) read(t *testing.T, id queue.ID, first, last uint64) {
	t.Helper()
	for seq := first; seq <= last; seq++ {
		m, _, err := b.group.Message(b.ref(id, seq))
		if err != nil || !bytes.Equal(m.Body, backlogBody(id, seq, b.size)) {
			t.Fatalf("message %d of queue %d is wrong or unreadable: %v", seq, id, err)
		}
	}
}

// wantReads checks that f reads at most 3 times the given number of messages from disk. It returns the number of system calls.
func (b backlog) wantReads(t *testing.T, messages int, f func()) uint64 {
	t.Helper()
	fs := b.w.disks[b.id].fs
	callsBefore, bytesBefore := fs.Reads()
	f()
	calls, read := fs.Reads()
	calls, read = calls-callsBefore, read-bytesBefore
	delivered := uint64(messages * b.size)
	t.Logf("delivered %d bytes, read %d in %d calls", delivered, read, calls)
	if read < delivered || read > 3*delivered {
		t.Errorf("read %d bytes from disk to deliver %d", read, delivered)
	}
	return calls
}

func TestReadingOneOfManyQueuesSkipsTheOthers(t *testing.T) {
	for name, stream := range map[string]bool{"stream": true, "quorum queue": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := fillBacklog(t, newWorld(t), stream, 64, 24, 4096, 64)
				for _, id := range []queue.ID{1, 30, 64} {
					b.log.EmptyCaches()
					b.wantReads(t, 24, func() { b.read(t, id, 1, 24) })
				}
			})
		})
	}
}

func TestManyReadersOfAStreamDoNotEvictEachOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.cache = 4 << 20
		b := fillBacklog(t, w, true, 1, 6400, 1024, 64)
		b.wantReads(t, 6400, func() {
			for next := uint64(1); next < 64; next += 4 {
				for reader := range uint64(100) {
					b.read(t, 1, 64*reader+next, 64*reader+next+3)
				}
			}
		})
	})
}

func TestSequentialConsumerReadsAhead(t *testing.T) {
	for name, perBatch := range map[string]int{"large entries": 128, "small entries": 4} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := fillBacklog(t, newWorld(t), false, 1, 4096, 512, perBatch)
				if calls := b.wantReads(t, 4096, func() { b.read(t, 1, 1, 4096) }); calls > 40 {
					t.Errorf("%d reads for 2 MiB", calls)
				}
			})
		})
	}
}

func TestReadRunAndEncodedReadOnlyTheirQueue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := fillBacklog(t, newWorld(t), true, 8, 32, 1024, 256)
		var into queue.StreamBuffer
		b.wantReads(t, 32, func() {
			for seq := uint64(1); seq <= 32; {
				n, err := b.group.readRun(b.ref(3, seq), seq, uint32(33-seq), 77, &into, 11000)
				must(t, err)
				seq += uint64(n)
			}
		})
		var c queue.StreamCursor
		next := uint64(1)
		for _, chunk := range into.Chunks {
			for c.Reset(&chunk); c.Advance(); next++ {
				if c.Seq != next || chunk.At != 77 || len(chunk.Data) > 11000 || !bytes.Equal(c.Body(), backlogBody(3, next, 1024)) {
					t.Fatalf("message %d is wrong", next)
				}
			}
		}
		if next != 33 || len(into.Chunks) != 4 {
			t.Errorf("%d messages in %d chunks", next-1, len(into.Chunks))
		}
		b.wantReads(t, 32, func() {
			for seq := uint64(1); seq <= 32; seq++ {
				encoded, err := b.group.Encoded(b.ref(6, seq))
				if err != nil || !bytes.HasSuffix(encoded, backlogBody(6, seq, 1024)) {
					t.Fatalf("encoded message %d is wrong or unreadable: %v", seq, err)
				}
			}
		})
	})
}

func TestCorruptBlockIsRepairedAndNeverServed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, l := repairWorld(t, newWorld(t), three...)
		var b queue.Builder
		for n := uint64(11); n <= 200; n++ {
			b.Add([]queue.ID{theQueue}, &queue.Message{Body: markedBody(n), TTL: queue.NoTTL})
		}
		mustPropose(t, l, b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 6))
		awaitEqual(t, ps)
		time.Sleep(time.Second)
		corruptMessage(t, l, 100, 0xff)
		for range 2 {
			m, _, err := l.group.Message(backlog{process: l}.ref(theQueue, 100))
			if err != nil || !bytes.Equal(m.Body, markedBody(100)) || l.log.Stats().Damages != 1 {
				t.Fatalf("read %q, %v; %+v", m.Body, err, l.log.Stats())
			}
			l.log.EmptyCaches()
		}
	})
}
