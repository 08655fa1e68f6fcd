package core

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/refusal"
)

func TestNamesDoNotChangeTheReasonOfARefusal(t *testing.T) {
	for text, want := range map[string]refusal.Key{
		"no queue 'larger than' in vhost 'queue limit'":                    {Reason: refusal.NotAllowed, Queue: "larger than"},
		"access to vhost 'max_connections' refused for user 'larger than'": {Reason: refusal.NotAllowed},
		"invalid arg 'x-max_connections' for queue 'q' in vhost '/': bad":  {Reason: refusal.NotAllowed, Queue: "q"},
		"queue 'bob's' in vhost '/' in exclusive use":                      {Reason: refusal.Locked, Queue: "bob's"},
		"refused for user 'o'brien': connection limit (1) is reached":      {Reason: refusal.ConnectionLimit},
		"cannot declare queue 'max_connections': queue limit in vhost '/'": {Reason: refusal.QueueLimit},
	} {
		if got := keyOf(&Error{Kind: NotAllowed, Text: text}); got != want {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}
