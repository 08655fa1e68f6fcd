package capture

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
)

// uncopied returns the messages after a position, which makes the trip to another node first. The Writer checks the section's counts.
func uncopied(t *testing.T, c *queue.Capture, from storage, p queue.Position) string {
	t.Helper()
	p = decodePositions(encodePositions([]queue.ID{1}, map[queue.ID]queue.Position{1: p}))[1]
	w, err := backup.NewWriterVersion(new(bytes.Buffer), backup.Header{}, backup.Version2)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	err = writeSections([]section{{c, &p}}, time.Time{}, from, func(r backup.Record) error {
		switch r := r.(type) {
		case *backup.Queue:
		case *backup.Message:
			got = append(got, fmt.Sprintf("%d:%s", r.Seq, r.Body))
		case *backup.Tracking:
			if len(r.Offsets) > 0 {
				t.Error("wrote stored offsets")
			}
		default:
			t.Errorf("wrote a %T", r)
		}
		return w.Write(r)
	})
	if err = errors.Join(err, w.Close()); err != nil {
		t.Errorf("after %+v: %v", p, err)
	}
	return fmt.Sprint(got)
}

func TestCopiedStreamMessagesAreSkippedInSegmentsAndInTheLog(t *testing.T) {
	for next, want := range map[uint64]string{
		0:  "[1:batch 4:single 5:batch 8:single 9:batch 12:single]",
		4:  "[4:single 5:batch 8:single 9:batch 12:single]",
		8:  "[8:single 9:batch 12:single]",
		9:  "[9:batch 12:single]",
		12: "[12:single]",
		13: "[]",
	} {
		c, files := archivedStream(t)
		if got := uncopied(t, c, files, queue.Position{Next: next}); got != want {
			t.Errorf("from %d: %s, want %s", next, got, want)
		}
	}
}

func TestCopiedScheduledMessagesAndDeadLettersAreSkipped(t *testing.T) {
	b, err := queue.NewRestoreBuilder(queue.Restore{Queue: 1, Backup: 1})
	if err != nil {
		t.Fatal(err)
	}
	for i, history := range []queue.RestoreSpan{{}, {}, {Due: 1 << 40}, {Due: 1 << 39}, {Reason: queue.Rejected}, {Reason: queue.Rejected}} {
		if err := b.Add(&queue.Message{Body: []byte{'a' + byte(i)}, TTL: queue.NoTTL}, history); err != nil {
			t.Fatal(err)
		}
	}
	batch := slices.Clone(b.Seal(true))
	commands, err := queue.Decode(batch)
	if err != nil {
		t.Fatal(err)
	}
	s := queue.NewState()
	s.Apply(queue.Entry{Index: 1, Commands: []queue.Command{queue.Configure{Queue: 1, Settings: queue.Settings{Name: "q", DeadLetters: true}}}})
	s.Apply(queue.Entry{Index: 2, Commands: commands})
	log := storage{payload: func(uint64) ([]byte, error) { return batch, nil }}
	for want, p := range map[string]queue.Position{
		"[1:a 2:b 0:c 0:d 0:e 0:f]": {Next: 1},
		"[2:b 0:d 0:f]":             {Next: 2, Scheduled: 1, DeadLetter: 1},
		"[0:e 0:f]":                 {Next: 3, Scheduled: 2},
	} {
		if got := uncopied(t, s.Queue(1).Capture(nil), log, p); got != want {
			t.Errorf("after %+v: %s, want %s", p, got, want)
		}
	}
}

// A publishing ID would make the other cluster drop the resend of a message that neither cluster has.
func TestPublishingIDsNeedAllUncopiedMessages(t *testing.T) {
	for _, c := range []struct {
		removed int // segments
		next    uint64
		want    bool
	}{{0, 0, true}, {0, 5, true}, {0, 13, false}, {1, 0, false}, {1, 5, false}, {1, 9, true}} {
		stream, files := archivedStream(t)
		stream.Segments = stream.Segments[c.removed:]
		got := false
		err := writeSections([]section{{stream, &queue.Position{Next: c.next}}}, time.Time{}, files, func(r backup.Record) error {
			if r, is := r.(*backup.Tracking); is {
				got = fmt.Sprint(r.Publishers) == "[{p 3}]"
			}
			return nil
		})
		if err != nil || got != c.want {
			t.Errorf("%+v: got %t, %v", c, got, err)
		}
	}
}
