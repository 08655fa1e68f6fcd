package edge

import (
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// The queue of an unsent message may have moved to another group, so a confirm would lose the message.
func TestAnUnlistedGroupEndsItsSessionWithoutAConfirm(t *testing.T) {
	e := New(Config{
		Self: leader.EdgeID{Node: "self"}, Local: &local{}, Current: func(context.Context) error { return nil },
		Unlisted: func(group uint64) (bool, bool) { return group == 1, true },
	})
	session := func(group uint64) *session {
		s, err := e.session(Target{Group: group})
		if err != nil {
			t.Fatal(err)
		}
		s.stop = func() {}
		return s
	}
	kept, results := session(2), make(publishResult, 2)
	session(1)
	old := session(1) // now in Edge.recent
	old.flights = []*flight{{receipts: []confirm.Receipt{{Confirms: results}}}}
	old.sealed = []*flight{{receipts: []confirm.Receipt{{Confirms: results}}}}
	e.endGone()
	for range 2 {
		if len(results) == 0 || !errors.Is(<-results, ErrUnanswered) {
			t.Error("a message has not failed")
		}
	}
	if session(1).id == old.id || session(2) != kept {
		t.Error("the group would take new batches for duplicates, or another group's session has ended")
	}
	if committed, err := e.Resolve(t.Context(), queue.TxTarget{Group: 1}, queue.TxID{}); committed || err != nil {
		t.Errorf("a transaction of the removed group: committed %t, %v", committed, err)
	}
}

func TestStaleMetadataDoesNotDecideATransaction(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	removed := true
	e := New(Config{
		Self: leader.EdgeID{Node: "self"}, Local: &local{}, Unlisted: func(uint64) (bool, bool) { return removed, removed },
		Current: func(context.Context) error {
			removed = false
			cancel()
			return nil
		},
	})
	if _, err := e.Resolve(ctx, queue.TxTarget{Group: 1}, queue.TxID{}); err == nil {
		t.Error("the transaction counts as aborted, although its group was listed again")
	}
}
