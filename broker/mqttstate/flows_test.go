package mqttstate

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func TestQoS2StateIsKeptOnlyInTheGroupItWasMovedTo(t *testing.T) {
	s, key := New(), Key{"/", "c"}
	apply := func(clusterLevel uint64, c Command) Outcome {
		b, err := DecodeBatch(AppendCommand(AppendHeader(nil, Header{Now: time.UnixMilli(1), Limits: Limits{}.WithDefaults()}), c))
		if err != nil {
			t.Fatal(err)
		}
		b.Level = clusterLevel
		outcomes, _ := s.Apply(b, func(string) bool { return true })
		s, err = Restore(s.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		return outcomes[0]
	}
	open := func(clean bool) queue.FlowSession {
		return apply(level.Fourth, Open{Key: key, Connection: "x", Expiry: 9, CleanStart: clean}).Result.Session.FlowSession()
	}
	first, second, to := open(false), open(false), FlowLocation{Group: 7, Epoch: 1}
	if s.NeedsFlows(7, first) || !s.NeedsFlows(7, second) || !New().NeedsFlows(7, second) {
		t.Error("a copy must be kept exactly while its connection may still complete the move")
	}
	if apply(level.Third, MoveFlows{key, second.Generation, to}).Err == nil {
		t.Error("the flows moved below level 4")
	}
	if err := apply(level.Fourth, MoveFlows{key, first.Generation, to}).Err; !errors.Is(err, ErrFenced) {
		t.Errorf("an earlier connection got %v", err)
	}
	apply(level.Fourth, MoveFlows{key, second.Generation, to})
	open(false)
	if s.find(key).Flows != to || !s.NeedsFlows(7, second) || s.NeedsFlows(8, second) {
		t.Errorf("after the move, the session is %+v", s.find(key))
	}
	open(true)
	if s.NeedsFlows(7, second) {
		t.Error("the record of an ended session is kept")
	}
}
