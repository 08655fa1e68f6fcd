//go:build !race

package mqtt

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// discard is a Publisher that confirms every message at once.
type discard struct{ tag [1]uint64 }

func (d *discard) Publish(_ context.Context, _ []queue.ID, _ *queue.Message, r confirm.Receipt) error {
	d.tag[0] = r.Tag
	r.Confirms.Confirmed(d.tag[:], nil)
	return nil
}

// Socket I/O and the fake network allocate memory, so these tests cannot require zero allocations. They require far fewer than one per
// message.
const burst = 1000

func checkAllocs(t *testing.T, what string, f func()) {
	if n := testing.AllocsPerRun(5, func() { f(); synctest.Wait() }); n > burst/4 {
		t.Errorf("%s: %v allocations for %d messages", what, n, burst)
	}
}

func TestPublishingDoesNotAllocatePerMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.bindQueue("a.b")
		r.coreCfg.Publisher = new(discard)
		c := r.dialRaw(v3)
		must(c.Connect(mc.Clean("c")))
		go io.Copy(io.Discard, c)
		for qos := range uint8(2) {
			stream := bytes.Repeat(mc.Publish(1, "a/b", "payload", qos).Append(nil, v3), burst)
			checkAllocs(t, "publish", func() { must(c.Write(stream)) })
		}
	})
}

func TestFeedDoesNotAllocatePerMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.dialRaw(v5)
		must(c.Connect(mc.Clean("c")))
		must(c.Write(mc.Subscribe("a/+", 0).Append(nil, v5)))
		must(c.Next())
		go io.Copy(io.Discard, c)
		encoder := convert.Encoder{Converter: r.server.converter}
		ds := make([]leader.Delivery, burst)
		for i := range ds {
			ds[i].Message = *must(encoder.Encode(&convert.Message{Topic: "a/b", ClientID: "p"}, r.broker.Connections("")[0].ConnectedAt))
		}
		checkAllocs(t, "feed", func() { r.server.feeds.byVHost["/"].Deliver(ds) })
	})
}
