package stomp

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/budget/budgettest"
)

func TestIdleConnectionsReleaseTheirBuffers(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		budgettest.CheckIdleConnections(t, 100_000, func() func(int) {
			c := r.connect()
			return func(size int) {
				body := strings.Repeat("x", size)
				c.send("SEND|destination:/topic/nowhere|receipt:sent|note:" + body[:size/4] + "||" + body)
				c.expect("RECEIPT|receipt-id:sent")
			}
		})
	})
}
