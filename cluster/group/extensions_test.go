package group

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func stamped(seq uint64) []byte {
	var b queue.Builder
	b.Add([]queue.ID{1}, &queue.Message{TTL: queue.NoTTL, Stamp: &queue.Stamp{Number: 1}})
	return b.Seal(queue.Session{Incarnation: 99, Epoch: 1}, seq)
}

func TestGroupLevelIsRaisedBeforeTheFirstBatchWithExtensions(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := awaitLeading(t, newWorld(t).startThree())
		mustPropose(t, l, configure)
		index := l.group.raft.LastIndex()
		mustPropose(t, l, stamped(1))
		mustPropose(t, l, stamped(2))
		for _, want := range [][]byte{queue.EncodeCommands(queue.Level{Level: level.Second}), stamped(1), stamped(2)} {
			index++
			var entry raft.Log
			if err := l.group.entries.GetLog(index, &entry); err != nil || !bytes.Equal(entry.Data, want) {
				t.Errorf("entry %d is % x, error %v; want % x", index, entry.Data, err, want)
			}
		}
	})
}

func TestDuplicatePublishIsDroppedAfterALeaderChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newWorld(t).startThree()
		l := awaitLeading(t, ps)
		mustPropose(t, l, stamped(1))
		l.kill()
		rest := without(ps, l)
		if a := mustPropose(t, awaitLeading(t, rest), stamped(2)); a[0].Status != queue.Applied || a[0].Count != 1 {
			t.Errorf("%+v, want one duplicate", a[0])
		}
		awaitEqual(t, rest)
	})
}
