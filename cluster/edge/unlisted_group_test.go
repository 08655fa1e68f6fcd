package edge

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// The queue of an unsent message may have moved to another group, so a confirm would lose the message.
func TestAnUnlistedGroupEndsItsSessionWithoutAConfirm(t *testing.T) {
	e := New(Config{Local: &local{}, Unlisted: func(group uint64) (bool, bool) { return group == 1, true }})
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
