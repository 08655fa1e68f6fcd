package amqp10_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/budget/budgettest"
)

func TestIdleConnectionsReleaseTheirBuffers(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		budgettest.CheckIdleConnections(t, 100_000, func() func(int) {
			c := r.connect()
			c.AttachSender(0, "/exchanges/amq.direct/nowhere")
			return func(size int) {
				expectOutcome[wire10.Released](t, c, c.Publish(0, amqp10test.Data(strings.Repeat("x", size))))
			}
		})
	})
}
