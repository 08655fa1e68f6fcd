package management

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// ListScheduled pretends that every queue has three messages. Message n is due at n seconds.
func (w *world) ListScheduled(_ context.Context, _ queue.ID, q leader.ScheduleQuery) (page leader.SchedulePage, err error) {
	for n := q.After.Number + 1; n <= 3; n++ {
		if page.More = len(page.Messages) == q.Limit; page.More {
			break
		}
		m := queue.Message{RoutingKey: "k", Properties: []byte{0, 0x80, 1, 'm'}, Body: []byte("body")}
		page.Messages = append(page.Messages, leader.Browsed{Number: n, Item: queue.Item{Deadline: time.Unix(int64(n), 0)}, BodyBytes: 4, Message: m})
	}
	return page, nil
}

// ChangeScheduled operates on ListScheduled's fake messages, which all have the ID "m".
func (w *world) ChangeScheduled(_ context.Context, _ queue.ID, c leader.ScheduleChange) (uint64, error) {
	switch {
	case c.MessageID == "m":
		return 3, nil
	case c.MessageID == "" && c.Numbers.First <= 3:
		return 1, nil
	}
	return 0, nil
}

func TestScheduledMessageRoutes(t *testing.T) {
	const path = "/api/queues/%2F/q1/scheduled"
	populatedWorld(t).steps([]step{
		{"GET " + path + "?limit=2", 200, `"next":"2000-2"`},
		{"GET " + path + "?after=2000-2", 200, `{"messages":[{"number":3,"message_id":"m","deliver_at":3000,`},
		{"GET " + path + "?after=2000-2", 200, `"next":null`},
		{"GET " + path + "?after=2", 400, "previous page"},
		{"GET " + path + "?limit=0", 400, "from 1 to 500"},
		{"GET /api/exchanges/%2F/x/scheduled", 404, "Not Found"},
		{"DELETE " + path + "/m", 200, `{"count":3}`},
		{"DELETE " + path + "/other", 404, "no scheduled message has the ID 'other'"},
		{"DELETE " + path + "/number/2", 200, `{"count":1}`},
		{"DELETE " + path + "/number/4", 404, "the number 4"},
		{"DELETE " + path + "/number/x", 400, "positive integer"},
		{"PUT " + path + `/m {"deliver_at":0}`, 200, `{"count":3}`},
		{"PUT " + path + `/m {"deliver_at":"1700000000000.5"}`, 200, `{"count":3}`},
		{"PUT " + path + `/m {"deliver_at":1800000000}`, 400, "probably in seconds"},
		{"PUT " + path + `/m {}`, 400, "key_missing,deliver_at"},
		{"PUT " + path + `/m {"deliver_at":1.5}`, 400, "invalid deliver_at"},
		{"PUT " + path + `/m {"deliver_at":1800000000000000}`, 400, "10 years"},
	})
}
