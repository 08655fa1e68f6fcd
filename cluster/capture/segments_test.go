package capture

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
)

// archivedStream returns the capture of a stream with 3 log entries, of which the first 2 are in a segment. Entry n was appended at second
// n, and has a sub-batch of 3 records and a single message.
func archivedStream(t *testing.T) (*queue.Capture, storage) {
	s, log := queue.NewState(), make(map[uint64][]byte)
	s.Apply(queue.Entry{Commands: []queue.Command{queue.Configure{Queue: 1, Settings: queue.Settings{Name: "s", Stream: true}}}})
	for n := uint64(1); n <= 3; n++ {
		var b queue.Builder
		entry := queue.StreamEntry{Publisher: []byte("p"), ID: n, Records: 3}
		b.Add([]queue.ID{1}, &queue.Message{Body: []byte("batch"), TTL: queue.NoTTL, Extensions: entry.AppendTo(nil)})
		b.Add([]queue.ID{1}, &queue.Message{Body: []byte("single"), TTL: queue.NoTTL})
		log[n] = slices.Clone(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n))
		commands, err := queue.Decode(log[n])
		if err != nil {
			t.Fatal(err)
		}
		s.Apply(queue.Entry{Index: n, AppendedAt: time.Unix(int64(n), 0), Commands: commands})
	}
	s.Apply(queue.Entry{Index: 4, Commands: []queue.Command{
		queue.CloseSegment{Queue: 1, Last: 8}, queue.CommitSegment{Queue: 1, Number: 1},
		queue.StoreOffsets{Queue: 1, Offsets: []queue.NamedValue{{Name: "c", Value: 2}}},
	}})
	return s.Queue(1).Capture(nil), storage{
		payload: func(index uint64) ([]byte, error) {
			if index != 3 {
				t.Errorf("read the archived log entry %d", index)
			}
			return log[index], nil
		},
		segment: func(_ queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error {
			n := (from + 3) / 4
			chunk, err := queue.ReadChunk(log[n], 0, 4*n-3, 4, maxBytes)
			chunk.At = int64(n) * int64(time.Second)
			into.Chunks = append(into.Chunks, chunk)
			return err
		},
	}
}

func TestBackupHasEachEntryOfAStreamOnceWithItsTime(t *testing.T) {
	capture, files := archivedStream(t)
	var got []string
	err := writeSections([]section{{Capture: capture}}, time.Time{}, files, func(r backup.Record) error {
		switch r := r.(type) {
		case *backup.Queue:
			got = append(got, fmt.Sprint(r.Queued, " messages"))
		case *backup.Message:
			got = append(got, fmt.Sprintf("%d %s at %d", r.Seq, r.Body, r.Enqueued.Unix()))
			return r.Validate()
		case *backup.Tracking:
			got = append(got, fmt.Sprint(r.Offsets, r.Publishers))
		}
		return nil
	})
	want := []string{
		"12 messages", "1 batch at 1", "4 single at 1", "5 batch at 2", "8 single at 2", "9 batch at 3", "12 single at 3", "[{c 2}] []", "[] [{p 3}]",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("wrote %q, %v; want %q", got, err, want)
	}
}

func TestAnIncompleteSegmentFailsTheBackup(t *testing.T) {
	capture, files := archivedStream(t)
	intact := files.segment
	for want, read := range map[string]func(queue.Segment, uint64, *queue.StreamBuffer, int) error{
		"has no message at offset 0": func(queue.Segment, uint64, *queue.StreamBuffer, int) error { return nil },
		"offset 4 instead of 0":      func(s queue.Segment, _ uint64, into *queue.StreamBuffer, n int) error { return intact(s, 5, into, n) },
	} {
		files.segment = read
		err := writeSections([]section{{Capture: capture}}, time.Time{}, files, func(backup.Record) error { return nil })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
