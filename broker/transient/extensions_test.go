package transient

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/queue"
)

func (w *writer) publishMessage(m *queue.Message) {
	w.t.Helper()
	var b queue.Builder
	b.Add([]queue.ID{q1}, m)
	w.seq++
	w.propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, w.seq))
}

func TestDuplicatesDoNotFillTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &writer{t: t, log: NewLog(100_000, func([]queue.ID) {})}
		for range 100 { // publish 10 times the memory limit; the test fails if a publish has to wait
			w.publishMessage(&queue.Message{Body: make([]byte, 10_000), TTL: queue.NoTTL, Stamp: &queue.Stamp{Number: 1}})
		}
		if got := w.body(q1, 1); len(got) != 10_000 {
			t.Errorf("the stored message has %d bytes", len(got))
		}
	})
}

func TestExtensionsAreSpilled(t *testing.T) {
	withSpiller(t, func(t *testing.T, s *spilling) {
		extensions := queue.Extensions(nil).Append(queue.ExtensionMQTT, make([]byte, spillLimit/8))
		for n := range uint64(10) {
			s.publishMessage(&queue.Message{TTL: queue.NoTTL, Extensions: extensions, Stamp: &queue.Stamp{Number: n}})
			synctest.Wait()
		}
		var first queue.Item
		s.log.Locked(func(state *queue.State) { first, _ = state.Queue(q1).After(0) })
		m, fromDisk, err := s.log.Message(first.Ref)
		if err != nil || !fromDisk || m.Stamp != nil || !bytes.Equal(m.Extensions, extensions) {
			t.Errorf("%d bytes of extensions, stamp %v, from disk %v, error %v", len(m.Extensions), m.Stamp, fromDisk, err)
		}
	})
}
