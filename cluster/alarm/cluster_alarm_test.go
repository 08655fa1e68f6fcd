package alarm

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/queue"
)

func TestClusterAlarmBlocksAllQueuesAndIsNotSentToPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reason atomic.Pointer[string]
		reason.Store(new("lag"))
		a, err := New(Config{
			Self: "self", Resources: &gauge{total: 1 << 40, free: 1 << 40}, Locate: locate, Logger: slog.New(slog.DiscardHandler),
			ClusterAlarm: func() string { return *reason.Load() }, Tell: func(k Kind) { t.Errorf("the peers get the alarm %v", k) },
		})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if err := a.Run(t.Context()); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		got, changed, blocked := a.Blocked([]queue.ID{2})
		if !blocked || got != "lag" {
			t.Fatalf("blocked is %t with the reason %q", blocked, got)
		}
		reason.Store(new(""))
		<-changed
		if a.alarmed.Load() != nil {
			t.Error("publishers remain on the slow path after the alarm has cleared")
		}
	})
}

func TestQueueAlarmBlocksOnANodeThatDoesNotKnowTheLeader(t *testing.T) {
	a, err := New(Config{
		Self: "self", Resources: &gauge{total: 1 << 40, free: 1 << 40}, Logger: slog.New(slog.DiscardHandler), Tell: func(Kind) {},
		Locate: func(queue.ID) (string, []string, bool) { return "", []string{"other"}, true },
	})
	if err != nil {
		t.Fatal(err)
	}
	a.setClusterAlarm("", map[queue.ID]string{2: "lag"})
	a.poll()
	for id, want := range map[queue.ID]string{1: "", 2: "lag"} {
		if got, _, blocked := a.Blocked([]queue.ID{id}); got != want || blocked != (want != "") {
			t.Errorf("queue %d: blocked is %t with the reason %q", id, blocked, got)
		}
	}
}
