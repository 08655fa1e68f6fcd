package management

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/internal/duplicate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/standby"
)

func TestOnlyPossibleDuplicatesWithoutAFlagGetTheHeader(t *testing.T) {
	queued := func(m queue.Message) backup.Message { return backup.Message{Message: m, State: backup.Queued, Seq: 5} }
	plain, scheduled := queued(queue.Message{}), backup.Message{State: backup.Scheduled}
	for name, c := range map[string]struct {
		kind    backup.Kind
		overlap standby.Overlap
		m       backup.Message
		marked  bool
	}{
		"a queue has the flag":       {backup.KindQueue, standby.FullOverlap(), plain, false},
		"published to a stream":      {backup.KindStream, standby.Overlap{}, plain, false},
		"beyond the copied offsets":  {backup.KindStream, standby.Overlap{Below: 5}, plain, false},
		"among the copied offsets":   {backup.KindStream, standby.Overlap{Below: 6}, plain, true},
		"forwarded to a stream":      {backup.KindStream, standby.Overlap{}, queued(queue.Message{Hops: 1}), true},
		"fallen due in a stream":     {backup.KindStream, standby.Overlap{}, queued(queue.Message{Extensions: queue.Extensions{}.WithDue(1, "")}), true},
		"scheduled":                  {backup.KindQueue, standby.Overlap{}, scheduled, false},
		"scheduled with no position": {backup.KindQueue, standby.FullOverlap(), scheduled, true},
		"a pending dead letter":      {backup.KindQueue, standby.Overlap{}, backup.Message{State: backup.DeadLettered}, true},
	} {
		var got []backup.Message
		d := duplicateMarker{kind: c.kind, overlap: c.overlap, write: func(r backup.Record) error {
			got = append(got, *r.(*backup.Message))
			return nil
		}}
		c.m.Properties = []byte{0, 0}
		if err := d.add(&c.m); err != nil || len(got) != 1 || bytes.Contains(got[0].Properties, []byte(duplicate.Header)) != c.marked {
			t.Errorf("%s: got %+v and the error %v; want the header: %t", name, got, err, c.marked)
		}
	}
}
