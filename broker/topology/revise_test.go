package topology

import (
	"errors"
	"maps"
	"testing"
)

func TestE2RedeclarationCanUpdateQueueArguments(t *testing.T) {
	was := Arguments{"x-max-length": int32(10), "x-dead-letter-exchange": "dead", "x-max-priority": int32(5), "mine": "kept"}
	for _, tt := range []struct {
		name     string
		declared Arguments
		change   func(*Queue)
		want     Arguments
		refused  string
	}{
		{"another limit", Arguments{"x-max-length": int64(20), "x-max-priority": int32(5)}, nil,
			Arguments{"x-max-length": int64(20), "x-dead-letter-exchange": "dead", "x-max-priority": int32(5), "mine": "kept"}, ""},
		{"the same limit, in another width", Arguments{"x-max-length": int64(10), "x-max-priority": int32(5)}, nil, was, ""},
		{"new arguments", Arguments{"x-message-ttl": int32(7), "x-dead-letter-routing-key": "k", "x-max-priority": int32(5)}, nil,
			Arguments{"x-max-length": int32(10), "x-dead-letter-exchange": "dead", "x-max-priority": int32(5), "mine": "kept", "x-message-ttl": int32(7), "x-dead-letter-routing-key": "k"}, ""},
		{"an argument is void", Arguments{"x-max-length": nil, "x-max-priority": int32(5)}, nil,
			Arguments{"x-dead-letter-exchange": "dead", "x-max-priority": int32(5), "mine": "kept"}, ""},
		{"another priority", Arguments{"x-max-length": int32(20), "x-max-priority": int32(6)}, nil, nil,
			"inequivalent arg 'x-max-priority' for queue 'q' in vhost '/': received '6' but current is '5'"},
		{"another type", Arguments{"x-queue-type": "quorum", "x-max-priority": int32(5)}, nil, nil,
			"inequivalent arg 'x-queue-type' for queue 'q' in vhost '/': received 'quorum' but current is 'classic'"},
		{"an invalid limit", Arguments{"x-max-length": int32(-1), "x-max-priority": int32(5)}, nil, nil,
			"invalid arg 'x-max-length' for queue 'q' in vhost '/': {value_negative,-1}"},
		{"not durable", was, func(q *Queue) { q.Durable = false }, nil, "inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'"},
		{"another queue", was, func(q *Queue) { q.Name = "none" }, nil, "no queue 'none' in vhost '/'"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			top := New()
			made, err := top.Apply(DeclareQueue{Queue: Queue{VHost: "/", Name: "q", Durable: true, Arguments: maps.Clone(was)}})
			if err != nil {
				t.Fatal(err)
			}
			declared := Queue{VHost: "/", Name: "q", Durable: true, Arguments: tt.declared}
			if tt.change != nil {
				tt.change(&declared)
			}
			r, err := top.Apply(ReviseQueue{declared})
			checkIndexes(t, top)
			if refusal, is := errors.AsType[*Error](err); is || tt.refused != "" {
				if !is || refusal.Text != tt.refused {
					t.Errorf("%v, want %s", err, tt.refused)
				}
				return
			}
			now := top.Queue("/", "q")
			if !sameJSON(now.Arguments, tt.want) || r.Queue != now || now.ID != made.Queue.ID || !sameJSON(made.Queue.Arguments, was) {
				t.Errorf("%+v, want %v; the former value has %v", now, tt.want, made.Queue.Arguments)
			}
			if changed := !sameJSON(tt.want, was); changed != (len(r.Changes) == 1 && r.Changes[0].Kind == QueueChanged && r.Main().Queue == now) {
				t.Errorf("changed: %t; reported %+v", changed, r.Changes)
			}
		})
	}
}
