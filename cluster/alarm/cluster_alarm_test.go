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
