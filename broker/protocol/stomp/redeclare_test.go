package stomp

import (
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

// Earlier releases stored a header that is not a plain integer as text.
func TestQueueWithLimitStoredAsTextCanBeDeclaredAgain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		old := topology.Queue{VHost: "/", Name: "old", Durable: true, Arguments: topology.Arguments{"x-queue-type": "quorum", "x-delivery-limit": "5.0"}}
		must(r.Apply(t.Context(), topology.DeclareQueue{Queue: old}))
		a := r.connect()
		for name, want := range map[string]any{"old": "5.0", "new": int64(5)} {
			a.send("SEND|destination:" + name + "|receipt:r|x-queue-type:quorum|x-delivery-limit:5.0")
			a.expect("RECEIPT")
			if got := r.Queue("/", name).Arguments["x-delivery-limit"]; got != want {
				t.Errorf("queue %s has the limit %#v, want %#v", name, got, want)
			}
		}
	})
}
