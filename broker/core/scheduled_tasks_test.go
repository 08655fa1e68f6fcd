package core

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func celeryTask(eta string) queue.Message {
	header := []byte{0x20, 0, 0, 0, 0, byte(9 + len(eta)), 3, 'e', 't', 'a', 'S', 0, 0, 0, byte(len(eta))}
	return queue.Message{Properties: append(header, eta...)}
}

func TestScheduledTasksAreRecognized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock starts at 2000-01-01
		body := []byte(`{"kwargs":{"eta":1},"options":{"eta": 946685400000},"message_id":"1"}`)
		for name, tc := range map[string]struct {
			message queue.Message
			due     time.Duration
		}{
			"Celery":              {celeryTask("2000-01-01T01:10:00.000000+01:00"), 10 * time.Minute},
			"without a time zone": {celeryTask("2000-01-01T00:10:00"), 10 * time.Minute},
			"already due":         {celeryTask("1999-01-01T00:00:00Z"), 0},
			"not a time":          {celeryTask("soon"), 0},
			"Dramatiq":            {queue.Message{RoutingKey: "default.DQ", Body: body}, 10 * time.Minute},
			"another queue":       {queue.Message{RoutingKey: "default", Body: body}, 0},
		} {
			var s scheduledTasks
			s.add([]leader.Delivery{{Seq: 2, Message: tc.message}}, func() time.Duration { return 0 })
			early, _ := s.status(time.Minute)
			late, _ := s.status(time.Hour)
			if due := s.remove([]queue.Range{{First: 1, Last: 3}}); due != tc.due || (early == 1) != (due > 0) || late != 0 || len(s) != 0 {
				t.Errorf("%s: due after %v, want %v; not due after a minute: %d, after an hour: %d", name, due, tc.due, early, late)
			}
		}
	})
}

func FuzzDueTime(f *testing.F) {
	f.Add(celeryTask("2000-01-01T00:10:00").Properties, []byte(`{"eta":1}`))
	f.Add([]byte("\x03etaS"), []byte{})
	f.Add([]byte{}, []byte(`"eta":`))
	f.Fuzz(func(_ *testing.T, properties, body []byte) {
		dueTime(&queue.Message{RoutingKey: "q.DQ", Properties: properties, Body: body})
	})
}
