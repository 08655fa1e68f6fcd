package mqtt

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestPingsGetResponsesWhileARequestWaitsForAdmission(t *testing.T) {
	for _, tc := range []struct {
		request *packet.Subscribe
		reply   string
		pings   int // the number of encoded pings in a PUBLISH payload, which must get no response
	}{
		{mc.Subscribe("a", 0), "SUBACK #1 0x00", smallBuffer},
		{mc.Unsubscribe("a"), "UNSUBACK #1 0x11", smallBuffer},
		{mc.Subscribe("a", 0), "SUBACK #1 0x00", largeBuffer},
	} {
		run(t, func(t *testing.T, r *rig) {
			watcher := r.subscriber(v5, mc.Clean("watcher"), "b", 0)
			c := r.connect(v5, mc.Clean("device"))
			other, ctx := coretest.Connect(t, r.broker, coretest.Conn{})
			ctx, admit := context.WithCancel(ctx)
			defer admit()
			go other.PaceChanges(ctx, 8*admission.MaxSlots, func(context.Context) error { <-ctx.Done(); return nil })
			synctest.Wait()

			ping := packet.AppendPing(nil, packet.PINGREQ)
			c.write(append(tc.request.Append(nil, v5), ping...))
			c.expectOnly("PINGRESP")
			publish := &packet.Publish{Topic: []byte("b"), Payload: bytes.Repeat(ping, tc.pings)}
			c.write(append(publish.Append(nil, v5), ping[0]))
			c.write(ping[1:])
			afterAdmission := []string{tc.reply}
			if len(publish.Payload) < largeBuffer {
				c.expectOnly("PINGRESP")
			} else {
				afterAdmission = append(afterAdmission, "PINGRESP")
			}
			watcher.expectOnly()

			admit()
			c.expectOnly(afterAdmission...)
			if got := watcher.next(); !bytes.Equal([]byte(got.Payload), publish.Payload) {
				t.Errorf("the message behind the request arrived as %v", got)
			}
		})
	}
}
