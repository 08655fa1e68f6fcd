package transient

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

const q1, q2 queue.ID = 1, 2

// writer publishes and settles messages in a Log.
type writer struct {
	t   *testing.T
	log *Log
	seq uint64
}

func newWriter(t *testing.T) *writer {
	w := &writer{t: t, log: NewLog(1<<30, func([]queue.ID) {})}
	w.control(queue.Configure{Queue: q1}, queue.Configure{Queue: q2})
	return w
}

func (w *writer) propose(batch []byte) []queue.Result {
	w.t.Helper()
	var answers []queue.Result
	w.log.Propose(batch, func(list []queue.Result, err error) {
		if err != nil {
			w.t.Fatalf("Propose: %v", err)
		}
		answers = list
	})
	if answers == nil {
		w.t.Fatal("Propose returned before done was called")
	}
	return answers
}

func (w *writer) control(cs ...queue.Command) []queue.Result {
	w.t.Helper()
	return w.propose(queue.EncodeCommands(cs...))
}

func (w *writer) publish(to []queue.ID, bodies ...[]byte) {
	w.t.Helper()
	var b queue.Builder
	for _, body := range bodies {
		b.Add(to, &queue.Message{RoutingKey: "k", Body: body, TTL: queue.NoTTL})
	}
	w.seq++
	w.propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, w.seq))
}

func (w *writer) ack(q queue.ID, first, last uint64) {
	w.t.Helper()
	w.control(queue.Settle{Queue: q, Kind: queue.Ack, Ranges: []queue.Range{{First: first, Last: last}}})
}

func (w *writer) body(q queue.ID, seq uint64) []byte {
	w.t.Helper()
	var it queue.Item
	var ok bool
	w.log.Locked(func(s *queue.State) { it, ok = s.Queue(q).Lookup(seq) })
	if !ok {
		w.t.Fatalf("queue %d has no message %d", q, seq)
	}
	m, _, err := w.log.Message(it.Ref)
	if err != nil {
		w.t.Fatalf("Message(%v): %v", it.Ref, err)
	}
	return m.Body
}

func (w *writer) kept() (bytes uint64, batches int) {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	for _, b := range w.log.batches {
		bytes += uint64(len(b))
	}
	return bytes, len(w.log.batches)
}

// One unacknowledged message must not keep the rest of its batch, or later batches, in memory.
func TestUnackedMessageDoesNotPinOthers(t *testing.T) {
	w := newWriter(t)
	body := bytes.Repeat([]byte("x"), 8<<10)
	w.publish([]queue.ID{q1}, []byte("stuck"), body, body)
	w.ack(q1, 2, 3)
	next := uint64(4)
	for range 2_000 { // 32 MiB in total
		w.publish([]queue.ID{q1}, body, body)
		w.ack(q1, next, next+1)
		next += 2
	}
	if kept, _ := w.kept(); kept > 3*sweepBytes {
		t.Fatalf("%d bytes kept for one live message of 5", kept)
	}
	if got := w.body(q1, 1); string(got) != "stuck" {
		t.Fatalf("body of the stuck message: %q", got)
	}
}

// Consuming, expiring, purging or deleting a backlog frees its memory, even if nothing more is published.
func TestRemovedBacklogFreesItsMemory(t *testing.T) {
	body := bytes.Repeat([]byte("x"), 8<<10)
	const n = 4_000 // 32 MiB in total
	for name, end := range map[string]func(*writer){
		"consumed": func(w *writer) {
			for seq := uint64(1); seq <= n; seq++ {
				w.ack(q1, seq, seq)
			}
		},
		"expired": func(w *writer) {
			w.control(queue.Settle{Queue: q1, Kind: queue.Expire, Ranges: []queue.Range{{First: 1, Last: n}}})
		},
		"purged":  func(w *writer) { w.control(queue.Purge{Queue: q1, Through: n}) },
		"deleted": func(w *writer) { w.control(queue.Forget{Queue: q1}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWriter(t)
			for range n {
				w.publish([]queue.ID{q1}, body)
			}
			w.publish([]queue.ID{q2}, []byte("stays"))
			end(w)
			if kept, _ := w.kept(); kept > sweepBytes {
				t.Fatalf("%d bytes kept for one live message of 5", kept)
			}
			if got := w.body(q2, 1); string(got) != "stays" {
				t.Fatalf("body of the live message: %q", got)
			}
		})
	}
}

// A message is swept only when it is settled in all of its queues.
func TestSweepKeepsEveryLiveMessage(t *testing.T) {
	w := newWriter(t)
	for i := range 3_000 {
		pad := bytes.Repeat([]byte{'.'}, 4<<10)
		w.publish([]queue.ID{q1, q2}, fmt.Appendf(pad, "%d", i))
		seq := uint64(i + 1)
		if i%7 != 0 {
			w.ack(q1, seq, seq)
		}
		if i%11 != 0 {
			w.ack(q2, seq, seq)
		}
	}
	for i := range 3_000 {
		want := fmt.Sprint(i)
		for q, every := range map[queue.ID]int{q1: 7, q2: 11} {
			if i%every == 0 {
				if got := w.body(q, uint64(i+1)); string(bytes.TrimLeft(got, ".")) != want {
					t.Fatalf("queue %d, message %d: %q", q, i+1, got[len(got)-8:])
				}
			}
		}
	}
}

// Rejected publishes and messages over the delivery limit are never settled, but their memory is still reclaimed.
func TestDroppedMessagesFreeMemory(t *testing.T) {
	for name, c := range map[string]struct {
		settings queue.Settings
		end      queue.Command
	}{
		"refused":            {queue.Settings{Name: "q", MaxLength: queue.Limit{Set: true, N: 1}, Overflow: queue.RejectPublish}, queue.Mark{Queue: q1}},
		"returned too often": {queue.Settings{Name: "q", DeliveryLimit: queue.Limit{Set: true}}, queue.Requeue{Queue: q1, Ranges: []queue.Range{{First: 1, Last: 100}}}},
	} {
		t.Run(name, func(t *testing.T) {
			log := NewLog(1<<20, func([]queue.ID) {})
			w := &writer{t: t, log: log}
			w.control(queue.Configure{Queue: q1, Settings: c.settings})
			for range 15 { // just enough to fill the log
				w.publish([]queue.ID{q1}, bytes.Repeat([]byte("x"), 64<<10))
			}
			w.control(c.end)
			w.publish([]queue.ID{q1}, []byte("last"))
		})
	}
}

// A dead letter's memory is freed only after its target queues store it. If storing it waited for free memory, a full log would deadlock.
func TestDeadLettersCanMoveWithinAFullLog(t *testing.T) {
	log := NewLog(1<<20, func([]queue.ID) {})
	w := &writer{t: t, log: log}
	w.control(queue.Configure{Queue: q1, Settings: queue.Settings{Name: "q", DeadLetters: true}}, queue.Configure{Queue: q2})
	body := bytes.Repeat([]byte("x"), 64<<10)
	const n = 15 // just enough to fill the log
	answered := 0
	seqs := map[bool]uint64{}
	publish := func(to queue.ID, text string, moves bool) {
		var b queue.Builder
		b.Add([]queue.ID{to}, &queue.Message{Body: fmt.Append(body, text), TTL: queue.NoTTL, Moves: moves})
		seqs[moves]++
		session := queue.Session{Incarnation: 1, Epoch: 1}
		if moves {
			session.Incarnation = 2
		}
		log.Propose(b.Seal(session, seqs[moves]), func([]queue.Result, error) { answered++ })
	}
	for i := range n {
		publish(q1, fmt.Sprint(i), false)
	}
	publish(q2, "first", false)
	if answered != n {
		t.Fatalf("%d batches answered at the limit, want %d", answered, n)
	}
	w.control(queue.Settle{Queue: q1, Kind: queue.Expire, Ranges: []queue.Range{{First: 1, Last: n}}, Bytes: queue.UnknownBytes})
	if answered != n {
		t.Fatal("pending dead letters do not count toward the memory limit")
	}
	var letters []queue.DeadLetter
	log.Locked(func(s *queue.State) { letters = s.Queue(q1).DeadLetters(0, 100) })
	if len(letters) != n {
		t.Fatalf("%d dead letters, want %d", len(letters), n)
	}
	for i, letter := range letters {
		m, _, err := log.Message(letter.Ref)
		if err != nil || string(m.Body[len(body):]) != fmt.Sprint(i) {
			t.Fatalf("dead letter %d: %q, %v", i, m.Body[max(len(m.Body)-8, 0):], err)
		}
	}
	publish(q2, "moved", true)
	if answered != n+1 {
		t.Fatal("a dead letter waits for the memory that it would free")
	}
	w.control(queue.DeadLettered{Queue: q1, Ranges: []queue.Range{{First: 1, Last: n}}})
	if answered != n+2 {
		t.Fatal("publishes still wait after the dead letters were removed")
	}
	w.log.mu.Lock()
	w.log.sweep()
	w.log.mu.Unlock()
	if kept, _ := w.kept(); kept > 200<<10 {
		t.Fatalf("%d bytes kept for two messages", kept)
	}
}

// A sweep keeps both the live messages and the dead letters of a batch.
func TestSweepKeepsDeadLettersAndLiveMessages(t *testing.T) {
	w := newWriter(t)
	w.control(queue.Configure{Queue: q1, Settings: queue.Settings{Name: "q", DeadLetters: true}})
	pad := bytes.Repeat([]byte("."), 4<<10)
	for i := range 1_000 {
		w.publish([]queue.ID{q1}, fmt.Appendf(pad, "%da", i), fmt.Appendf(pad, "%db", i), pad)
		seq := uint64(3*i + 1)
		w.control(queue.Settle{Queue: q1, Kind: queue.Reject, Ranges: []queue.Range{{First: seq + 1, Last: seq + 1}}, Bytes: queue.UnknownBytes})
		w.ack(q1, seq+2, seq+2)
		if i%3 > 0 {
			w.ack(q1, seq, seq)
		}
	}
	w.log.mu.Lock()
	w.log.sweep()
	w.log.mu.Unlock()
	for i := range 1_000 {
		if i%3 == 0 {
			if got := string(bytes.TrimLeft(w.body(q1, uint64(3*i+1)), ".")); got != fmt.Sprintf("%da", i) {
				t.Fatalf("message %d: %q", i, got)
			}
		}
	}
	after := uint64(0)
	for i := range 1_000 {
		var page []queue.DeadLetter
		w.log.Locked(func(s *queue.State) { page = s.Queue(q1).DeadLetters(after, 1) })
		m, _, err := w.log.Message(page[0].Ref)
		if got := string(bytes.TrimLeft(m.Body, ".")); err != nil || got != fmt.Sprintf("%db", i) {
			t.Fatalf("dead letter %d: %q, %v", i, got, err)
		}
		after = page[0].Number
	}
	if kept, batches := w.kept(); kept > 6<<20 {
		t.Fatalf("%d bytes in %d batches kept for 5.5 MB", kept, batches)
	}
}

func TestAMalformedBatchIsRefused(t *testing.T) {
	w := newWriter(t)
	for _, batch := range [][]byte{nil, {1}, {9, 9, 9}} {
		called := false
		w.log.Propose(batch, func(_ []queue.Result, err error) {
			called = true
			if err == nil {
				t.Errorf("Propose(% x): no error", batch)
			}
		})
		if !called {
			t.Errorf("Propose(% x): done was not called", batch)
		}
	}
}

// At the memory limit, publishes wait in order until settlements free space. Nothing is lost, and other commands do not
// wait.
func TestPublishesWaitForMemory(t *testing.T) {
	log := NewLog(1<<20, func([]queue.ID) {})
	w := &writer{t: t, log: log}
	w.control(queue.Configure{Queue: q1})
	body := bytes.Repeat([]byte("x"), 64<<10)
	const batches = 64 // 4 MiB in total
	answered := 0
	for i := range uint64(batches) {
		var b queue.Builder
		b.Add([]queue.ID{q1}, &queue.Message{Body: body, TTL: queue.NoTTL})
		log.Propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, i+1), func(a []queue.Result, err error) {
			if err != nil || a[0].Status != queue.Applied || a[0].Seq != uint64(answered+1) {
				t.Errorf("batch %d: %+v, %v", answered+1, a, err)
			}
			answered++
		})
	}
	if kept, _ := w.kept(); kept > 2<<20 || answered == batches {
		t.Fatalf("%d bytes kept, %d of %d batches answered, limit 1 MiB", kept, answered, batches)
	}
	for seq := uint64(1); seq <= batches; seq++ {
		w.ack(q1, seq, seq)
	}
	if answered != batches {
		t.Fatalf("%d of %d batches answered after all room was made", answered, batches)
	}
}

// A dead letter's body stays readable until the target queues have stored the message.
func TestDeadLettersAreKept(t *testing.T) {
	w := newWriter(t)
	w.control(queue.Configure{Queue: q1, Settings: queue.Settings{DeadLetters: true}})
	dead := bytes.Repeat([]byte("d"), 100)
	w.publish([]queue.ID{q1}, dead, bytes.Repeat([]byte("x"), 1000))
	w.control(queue.Settle{Queue: q1, Kind: queue.Reject, Ranges: []queue.Range{{First: 1, Last: 1}}, Bytes: queue.UnknownBytes})
	w.ack(q1, 2, 2)
	w.log.mu.Lock()
	w.log.sweep()
	w.log.mu.Unlock()
	var letters []queue.DeadLetter
	w.log.Locked(func(s *queue.State) { letters = s.Queue(q1).DeadLetters(0, 10) })
	if len(letters) != 1 {
		t.Fatalf("%d dead letters", len(letters))
	}
	m, _, err := w.log.Message(letters[0].Ref)
	if err != nil || !bytes.Equal(m.Body, dead) {
		t.Fatalf("Message = %q, %v", m.Body, err)
	}
	w.control(queue.DeadLettered{Queue: q1, Ranges: []queue.Range{{First: letters[0].Number, Last: letters[0].Number}}})
	w.log.mu.Lock()
	w.log.sweep()
	w.log.mu.Unlock()
	if bytes, batches := w.kept(); bytes > 0 || batches > 0 {
		t.Fatalf("%d bytes of %d batches are kept of nothing", bytes, batches)
	}
}
