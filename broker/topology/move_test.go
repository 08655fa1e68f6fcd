package topology

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

// movable has the queue "q" with ID 1 in group 1. Its function applies a command as a replica would.
func movable(t *testing.T) (*Topology, func(Command) (Result, error)) {
	top := New()
	apply := func(c Command) (Result, error) {
		decoded, err := DecodeCommand(EncodeCommand(c))
		if err != nil || !reflect.DeepEqual(decoded, c) {
			t.Fatalf("%+v was decoded as %+v: %v", c, decoded, err)
		}
		return top.Apply(decoded)
	}
	for _, q := range []Queue{
		{Name: "q", Durable: true, Group: 1}, {Name: "s", Durable: true, Group: 1, Arguments: Arguments{queueType: stream}}, {Name: "t", Home: "n"},
	} {
		q.VHost = "/"
		if _, err := top.Apply(DeclareQueue{Queue: q}); err != nil {
			t.Fatal(err)
		}
	}
	return top, apply
}

func TestTheFirstDecisionOfAMoveStands(t *testing.T) {
	for _, first := range []uint64{1, 2} {
		top, apply := movable(t)
		for _, c := range []Command{
			BeginMove{ID: 1, From: 1, To: 2, Reason: "why"}, BeginMove{ID: 1, From: 1, To: 2, Pinned: true}, BeginMove{ID: 1, From: 1, To: 2},
			ReportMove{ID: 1, Number: 1, Copied: 3, Total: 9},
		} {
			if _, err := apply(c); err != nil || len(top.MovingQueues()) != 1 || top.CountIn(1) != 2 {
				t.Fatalf("%+v: %v", c, err)
			}
		}
		for _, group := range []uint64{first, 3 - first} {
			r, err := apply(EndMove{ID: 1, Number: 1, Group: group, Failure: "no space"})
			m := r.Queue.Move()
			if err != nil || r.Queue.Group != first || m.Active || (m.Failure == "") != (first == 2) || m.Pinned != (first == 2) {
				t.Errorf("first %d, then %d: group %d, %+v, %v", first, group, r.Queue.Group, m, err)
			}
		}
		if _, err := apply(UnpinQueues{}); err != nil || top.QueueByID(1).Move().Pinned || len(top.MovingQueues()) != 0 {
			t.Errorf("the queue is still pinned or moving: %v", err)
		}
	}
}

func TestMovesAreRefusedWithTheReason(t *testing.T) {
	top, apply := movable(t)
	if _, err := apply(BeginMove{ID: 1, From: 1, To: 2}); err != nil {
		t.Fatal(err)
	}
	for reason, c := range map[string]BeginMove{
		"already moving": {ID: 1, From: 1, To: 3}, "is a stream": {ID: 2, From: 1, To: 2}, "not replicated": {ID: 3, To: 2}, "was deleted": {ID: 9, To: 2},
	} {
		if _, err := apply(c); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%+v: got %v, want %q", c, err, reason)
		}
	}
	top.SetLevel(level.Fifth)
	if _, err := apply(BeginMove{ID: 1, From: 1, To: 2}); !errors.Is(err, ErrPreconditionFailed) {
		t.Errorf("at level 5: %v", err)
	}
}

func TestAGroupCanReportASwitchThatTheDefinitionsHaveLost(t *testing.T) {
	_, apply := movable(t)
	if r, err := apply(EndMove{ID: 1, Number: 2, Group: 5}); err != nil || r.Queue.Group != 5 || r.Queue.Move().Number != 2 {
		t.Errorf("got %+v, %v", r.Queue, err)
	}
}

func TestRestoredDefinitionsDoNotRepeatTheNumberOfAMove(t *testing.T) {
	for _, at := range []uint64{level.Sixth, level.Seventh} {
		top, apply := movable(t)
		top.SetLevel(at)
		for _, c := range []Command{
			BeginMove{ID: 1, From: 1, To: 2, Floor: 900}, EndMove{ID: 1, Number: 900, Group: 2}, BeginMove{ID: 1, From: 2, To: 1, Floor: 5},
		} {
			if _, err := apply(c); err != nil {
				t.Fatal(err)
			}
		}
		if m := top.QueueByID(1).Move(); m.Number != 901 || m.Arrival != map[uint64]uint64{level.Seventh: 900}[at] {
			t.Errorf("at level %d: %+v", at, m)
		}
	}
}

func TestAStandbyLearnsNothingOfAMoveInProgress(t *testing.T) {
	top, apply := movable(t)
	_, before, _ := top.PrepareExport()()
	if _, err := apply(BeginMove{ID: 1, From: 1, To: 2}); err != nil {
		t.Fatal(err)
	}
	if _, after, _ := top.PrepareExport()(); !bytes.Equal(before, after) || !top.Queue("/", "q").Move().Active {
		t.Error("the export has changed, or has changed the definitions")
	}
}

func TestAFailedMoveKeepsAnEarlierPin(t *testing.T) {
	top, apply := movable(t)
	for _, c := range []Command{BeginMove{ID: 1, From: 1, To: 1, Pinned: true}, BeginMove{ID: 1, From: 1, To: 2}, EndMove{ID: 1, Number: 1, Group: 1}} {
		if _, err := apply(c); err != nil {
			t.Fatal(err)
		}
	}
	if m := top.QueueByID(1).Move(); !m.Pinned || m.Active {
		t.Errorf("the queue has %+v", m)
	}
}
