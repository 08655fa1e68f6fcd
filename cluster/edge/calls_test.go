package edge

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/queue"
)

func TestReviseAllTakesOneLogEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, log, home, _ := homeRig(t)
		var list []queue.Revise
		for id := queue.ID(1); id <= 100; id++ {
			list = append(list, queue.Revise{Queue: id, Settings: queue.Settings{Name: fmt.Sprint("revised", id)}})
		}
		var before uint64
		log.Locked(func(s *queue.State) { before = s.Applies() })
		must(t, e.ReviseAll(t.Context(), home, list))
		log.Locked(func(s *queue.State) {
			if entries := s.Applies() - before; entries != 1 {
				t.Errorf("%d log entries, want 1", entries)
			}
			for _, c := range list {
				if q := s.Queue(c.Queue); q == nil || q.Settings() != c.Settings {
					t.Fatalf("queue %d lacks its settings", c.Queue)
				}
			}
		})
	})
}
