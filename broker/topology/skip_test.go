package topology

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func skipBy(top *Topology, n uint64) {
	top.SkipCounters(func(counter uint64) uint64 { return counter + n })
	top.SkipIDs(true)
}

func declareNamed(t *testing.T, top *Topology, name string) queue.ID {
	t.Helper()
	r, err := top.Apply(DeclareQueue{Queue: Queue{VHost: "/", Name: name, Durable: true, Group: 1}})
	if err != nil {
		t.Fatal(err)
	}
	return r.Queue.ID
}

func TestSkippedIDsAreNeverForgotten(t *testing.T) {
	top := New()
	var skipped, declared []queue.ID
	for i := range maxSkippedRanges + 3 {
		skipped = append(skipped, top.LastID()+1, top.LastID()+20)
		skipBy(top, 10)
		skipBy(top, 10)
		declared = append(declared, declareNamed(t, top, fmt.Sprint("q", i)))
	}
	last := len(declared) - 1
	if _, err := top.Apply(DeleteQueue{VHost: "/", Name: fmt.Sprint("q", last)}); err != nil {
		t.Fatal(err)
	}
	top, err := RestoreTopology(top.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range skipped {
		if !top.Skipped(id) {
			t.Fatalf("the skipped ID %d counts as deleted", id)
		}
	}
	for _, id := range append(declared, top.LastID()+1) {
		if top.Skipped(id) {
			t.Fatalf("the ID %d counts as skipped", id)
		}
	}
	if n := len(top.skips.ranges); n != maxSkippedRanges {
		t.Errorf("%d ranges, want %d", n, maxSkippedRanges)
	}
}

func TestRecoverQueueTakesOnlyASkippedIDAndAnUnusedName(t *testing.T) {
	top := New()
	declareNamed(t, top, "used")
	skipBy(top, 10)
	recoverAs := func(id queue.ID, vhost, name string) error {
		c, err := DecodeCommand(EncodeCommand(RecoverQueue{Queue{ID: id, VHost: vhost, Name: name, Group: 3}}))
		if err == nil {
			_, err = top.Apply(c)
		}
		return err
	}
	before := top.AppendSnapshot(nil)
	for name, err := range map[string]error{
		"a declared ID": recoverAs(1, "/", "q"), "a future ID": recoverAs(12, "/", "q"), "a used name": recoverAs(5, "/", "used"),
		"a reserved name": recoverAs(5, "/", "amq.q"), "a missing virtual host": recoverAs(5, "missing", "q"),
	} {
		if err == nil || !bytes.Equal(top.AppendSnapshot(nil), before) {
			t.Errorf("%s: %v, want a refusal that changes nothing", name, err)
		}
	}
	top.SetLevel(level.Sixth)
	if err := recoverAs(5, "/", "q"); !errors.Is(err, ErrPreconditionFailed) {
		t.Errorf("at level 6: %v", err)
	}
	top.SetLevel(level.Seventh)
	if err := recoverAs(5, "/", "q"); err != nil || top.Queue("/", "q") != top.QueueByID(5) || top.QueueByID(5).Group != 3 {
		t.Fatalf("%v, and the queue is %+v", err, top.Queue("/", "q"))
	}
	for _, c := range []Command{BeginMove{ID: 5, From: 3, To: 4}, EndMove{ID: 5, Number: 9, Group: 3}} {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
		if restored, err := RestoreTopology(top.AppendSnapshot(nil)); err != nil || !restored.QueueByID(5).Move().Recovered {
			t.Fatalf("after %T, a snapshot does not mark the queue as recovered: %v", c, err)
		}
	}
	if _, err := top.Apply(DeleteQueue{VHost: "/", Name: "q"}); err != nil || top.Skipped(5) || !top.Skipped(4) || !top.Skipped(6) {
		t.Errorf("after the deletion (%v), the skipped IDs are %v", err, top.skips.ranges)
	}
}
