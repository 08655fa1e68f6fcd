package capture

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
)

// interleaved builds a log in which every entry has one message per queue. It returns the queues' captures and the log.
func interleaved(t *testing.T, queues, entries int) (captures []section, log [][]byte) {
	s := queue.NewState()
	for n := range uint64(entries) {
		var b queue.Builder
		for q := range queue.ID(queues) {
			b.Add([]queue.ID{q + 1}, &queue.Message{Body: fmt.Appendf(nil, "%d.%d", q, n), TTL: queue.NoTTL})
		}
		log = append(log, slices.Clone(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n+1)))
		commands, err := queue.Decode(log[n])
		if err != nil {
			t.Fatal(err)
		}
		s.Apply(queue.Entry{Index: n + 1, Commands: commands})
	}
	for id := range s.Queues() {
		captures = append(captures, section{Capture: s.Queue(id).Capture(nil)})
	}
	return captures, log
}

func TestSmallQueuesShareOnePassOverTheLog(t *testing.T) {
	captures, log := interleaved(t, 5, 2)
	captures[2].Bytes = prefetchBytes
	var read []uint64
	var bodies []string
	buf := make([]byte, 1<<10)
	err := writeSections(captures, time.Time{},
		storage{payload: func(index uint64) ([]byte, error) {
			read = append(read, index)
			return buf[:copy(buf, log[index-1])], nil
		}},
		func(r backup.Record) error {
			if m, ok := r.(*backup.Message); ok {
				bodies = append(bodies, string(m.Body))
			}
			return nil
		})
	if got, want := fmt.Sprint(bodies), "[0.0 0.1 1.0 1.1 2.0 2.1 3.0 3.1 4.0 4.1]"; err != nil || got != want {
		t.Errorf("wrote %s, %v; want %s", got, err, want)
	}
	if want := []uint64{1, 2, 1, 2, 1, 2}; !slices.Equal(read, want) { // one pass each for the earlier queues, the large queue and the later queues
		t.Errorf("read the entries %v, want %v", read, want)
	}
}

func TestAMissingMessageFailsTheBackup(t *testing.T) {
	for _, queues := range []int{1, 2} {
		captures, log := interleaved(t, queues, 1)
		compacted := func(uint64) ([]byte, error) { return queue.CompactBatch(log[0], nil), nil }
		err := writeSections(captures, time.Time{}, storage{payload: compacted}, func(backup.Record) error { return nil })
		if !errors.Is(err, queue.ErrMalformed) {
			t.Errorf("with %d queues: %v", queues, err)
		}
	}
}

func TestBackupIncludesAnnotationsAddedByConsumers(t *testing.T) {
	_, log := interleaved(t, 2, 1)
	commands, err := queue.Decode(log[0])
	if err != nil {
		t.Fatal(err)
	}
	s := queue.NewState()
	s.Apply(queue.Entry{Index: 1, Commands: append(commands,
		queue.Configure{Queue: 2, Settings: queue.Settings{DeadLetters: true}},
		queue.Modify{Queue: 1, Seq: 1, Annotations: []byte("queued")}, queue.Modify{Queue: 2, Seq: 1, Annotations: []byte("dead")},
		queue.Settle{Queue: 2, Kind: queue.Reject, Ranges: []queue.Range{{First: 1, Last: 1}}},
	)})
	var got []string
	err = writeSections([]section{{Capture: s.Queue(1).Capture(nil)}, {Capture: s.Queue(2).Capture(nil)}}, time.Time{},
		storage{payload: func(uint64) ([]byte, error) { return log[0], nil }},
		func(r backup.Record) error {
			if m, ok := r.(*backup.Message); ok {
				got = append(got, string(m.Extensions.Annotations()))
			}
			return nil
		})
	if err != nil || !slices.Equal(got, []string{"queued", "dead"}) {
		t.Errorf("wrote the annotations %q, %v", got, err)
	}
}
