package group

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

func TestBackupOnAFollowerIncludesConcurrentlyForwardedDeadLetters(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newWorld(t).startThree()
		leader := awaitLeading(t, ps)
		follower := without(ps, leader)[0]
		catchUp := func() {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // time out before Raft's periodic commit index update, which would let the test pass by just waiting
			defer cancel()
			index, err := leader.group.ReadIndex(ctx, true)
			if err = errors.Join(err, follower.group.AwaitApplied(ctx, index)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := follower.group.ReadIndex(t.Context(), false); err == nil {
			t.Error("a follower returned a read index")
		}
		mustPropose(t, leader, queue.EncodeCommands(queue.Configure{Queue: theQueue, Settings: queue.Settings{DeadLetters: true}}))
		for n := range uint64(4) {
			mustPropose(t, leader, numbered(n+1))
		}
		mustPropose(t, leader, queue.EncodeCommands(queue.Settle{Queue: theQueue, Kind: queue.Reject, Ranges: []queue.Range{{First: 1, Last: 3}}}))
		complete := func(n uint64) {
			mustPropose(t, leader, queue.EncodeCommands(queue.DeadLettered{Queue: theQueue, Ranges: []queue.Range{{First: n, Last: n}}}))
			catchUp()
		}

		complete(1)
		c := follower.group.StartCapture([]queue.ID{theQueue, theQueue + 1})
		defer c.Release()
		complete(2)
		copies, err := c.Cut()
		if err != nil || len(copies) != 1 {
			t.Fatalf("Cut returned %v, %v", copies, err)
		}
		complete(3)

		var seqs []uint64
		for letter := range copies[theQueue].DeadLetters() {
			seqs = append(seqs, letter.Seq)
			if batch, err := c.Payload(letter.Ref.Index); err != nil || !slices.Equal(batch, numbered(letter.Seq)) {
				t.Errorf("the entry of message %d is %x, %v", letter.Seq, batch, err)
			}
		}
		if q := copies[theQueue]; !slices.Equal(seqs, []uint64{2, 3}) || q.DeadLetterCount != 2 || q.QueuedCount != 1 {
			t.Errorf("captured dead letters %v in %+v, want 2 and 3", seqs, q)
		}
		follower.stop()
		if _, err := c.Payload(1); !errors.Is(err, errReplicaStopped) {
			t.Errorf("reading a stopped replica returned %v", err)
		}
	})
}
