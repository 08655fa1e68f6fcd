package stream

import (
	"testing"

	"github.com/warrenmq/warren/internal/stream/frame"
)

func TestErrorResponsesAreCounted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.greet().expectCode(plain("nobody", "wrong"), frame.AuthenticationFailed)
		c := r.connect("s")
		c.expectCode(&frame.Delete{Stream: "none"}, frame.NoStream)
		c.call(&frame.StreamStats{Stream: "none"})
		c.send(&frame.Credit{Subscription: 9})
		c.next()
		c.publish(entry(1, "a"), entry(2, "b"))
		c.expectErrors(frame.NoPublisher, 1, 2)

		got, counts := map[frame.Code]uint64{}, &r.broker.Config().Stats.ForProtocol(protocolLabel).StreamErrors
		for code := range counts {
			if n := counts[code].Load(); n > 0 {
				got[frame.Code(code)] = n
			}
		}
		equal(t, got, map[frame.Code]uint64{frame.AuthenticationFailed: 1, frame.NoStream: 2, frame.NoSubscription: 1, frame.NoPublisher: 1})
	})
}
