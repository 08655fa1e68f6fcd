package topology

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestQueuePauseSurvivesRedeclarationAndSnapshots(t *testing.T) {
	top := New()
	declare, pause := durable("q", nil), PauseQueue{VHost: DefaultVHost, Name: "q", Paused: true}
	decoded, err := DecodeCommand(EncodeCommand(pause))
	if err != nil || decoded != pause {
		t.Fatalf("decoded %v, %v", decoded, err)
	}
	for i, step := range []struct {
		command Command
		changes int
	}{{declare, 1}, {pause, 1}, {pause, 0}, {declare, 0}, {ReviseQueue{durable("q", Arguments{"x-max-length": int32(1)}).Queue}, 1}} {
		if r, err := top.Apply(step.command); err != nil || len(r.Changes) != step.changes {
			t.Fatalf("step %d: %d changes, %v", i, len(r.Changes), err)
		}
	}
	if top, err = RestoreTopology(top.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	if paused := top.PausedQueues(); len(paused) != 1 || !top.Settings(paused[0]).Paused {
		t.Fatalf("paused queues: %v", paused)
	}
	if _, err := top.Apply(DeleteQueue{VHost: DefaultVHost, Name: "q"}); err != nil || len(top.PausedQueues()) != 0 {
		t.Errorf("after deletion: %v, %v", top.PausedQueues(), err)
	}
	if _, err := top.Apply(pause); !errors.Is(err, ErrNotFound) {
		t.Errorf("pausing a missing queue: %v", err)
	}
	top.SetLevel(level.Second)
	if _, err := top.Apply(pause); !errors.Is(err, ErrPreconditionFailed) {
		t.Errorf("pausing at level 2: %v", err)
	}
}
