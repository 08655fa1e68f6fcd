package management

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

func TestReportCountsTheQueuesThatItDidNotExamine(t *testing.T) {
	loses := func(q *observe.Queue) { q.RecentLosses = map[queue.Counter]uint64{queue.DiscardedCorrupt: 1} }
	for name, tc := range map[string]struct {
		prefix       string
		queues, want int
		change       func(i int, q *observe.Queue)
	}{
		"as many backlogs as the limit": {queues: maxStuck},
		"more backlogs than the limit":  {queues: maxStuck + 3, want: 3},
		"backlogs that may be intended": {prefix: "mqtt-subscription-", queues: maxStuck + 2, want: 2},
		"two symptoms count once":       {queues: maxStuck + 1, want: 1, change: func(_ int, q *observe.Queue) { loses(q) }},
		"another symptom selects the queue": {queues: maxStuck + 1, change: func(i int, q *observe.Queue) {
			if i == maxStuck {
				loses(q)
			}
		}},
		"more redeliveries than are scanned for loops": {queues: maxLoopChecks + 4, want: 4, change: func(_ int, q *observe.Queue) {
			q.Sampled.From, q.Sampled.To = make([]uint64, len(stats.QueueSchema)), make([]uint64, len(stats.QueueSchema))
			q.Sampled.To[columnOf(stats.QueueSchema, "redeliver")] = 5
		}},
	} {
		w := newWorld(t)
		w.addUser("boss", "monitoring", "/")
		w.addUser("clerk", "monitoring")
		for i := range tc.queues {
			if q := w.addBacklog(fmt.Sprint(tc.prefix, i)); tc.change != nil {
				tc.change(i, q)
			}
		}
		for user, want := range map[string]int{"boss": tc.want, "clerk": 0} {
			var report struct {
				Notes     []string
				Unchecked int `json:"unchecked_queues"`
			}
			if err := json.Unmarshal(w.as(user, "GET /api/warren/stuck").Body.Bytes(), &report); err != nil {
				t.Fatal(err)
			}
			noted := slices.ContainsFunc(report.Notes, func(note string) bool { return strings.Contains(note, "not fully checked") })
			if report.Unchecked != want || noted != (want > 0) {
				t.Errorf("%s: %s gets %+v, want %d unchecked queues", name, user, report, want)
			}
		}
	}
}
