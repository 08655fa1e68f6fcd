package amqp10_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// The consumer's session already waits for its turn to write when the request is confirmed and the reply arrives.
func TestAReadyOutcomePrecedesLaterDeliveriesOfAnySession(t *testing.T) {
	for channel := range uint16(2) {
		run(t, func(t *testing.T, r *rig) {
			r.declare("q", "requests")
			c, _ := r.attachConsumer()
			c.Credit(0, 0, 4)
			c.Begin(1)
			c.Send(channel, amqp10test.SenderAttach(1, "/queues/requests"))
			amqp10test.Expect[*wire10.Attach](c)
			amqp10test.Expect[*wire10.Flow](c)
			for _, body := range []string{strings.Repeat("x", 250<<10), strings.Repeat("x", 10<<10), "waits"} { // the socket buffers 256 KiB
				r.Put("/", "q", body)
				synctest.Wait()
			}
			c.Send(channel, c.Transfer(1), amqp10test.Data("request"))
			synctest.Wait()
			r.Put("/", "q", "reply")
			synctest.Wait()
			confirmed := false
			for f := c.Next(); !strings.HasSuffix(string(f.Payload), "reply"); f = c.Next() {
				if _, ok := f.Body.(*wire10.Disposition); ok {
					confirmed = true
				}
			}
			if !confirmed {
				t.Errorf("the reply overtook the outcome on channel %d", channel)
			}
		})
	}
}
