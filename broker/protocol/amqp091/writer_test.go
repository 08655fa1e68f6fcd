package amqp091

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
)

// The writer must drop its references to consumers after each write, or they would accumulate and slow down every later write.
func TestWriterDoesNotRetainConsumers(t *testing.T) {
	here, there := net.Pipe()
	defer here.Close()
	go io.Copy(io.Discard, there)
	broker := coretest.New(t)
	c := &conn{}
	client := coretest.Run(t, broker.Config()).NewClient(c, core.Info{Internal: true})
	defer client.Close()
	client.SetIdentity(auth.Trusted("test", func(string) bool { return true }))
	if err := client.Open(t.Context(), "/"); err != nil {
		t.Fatal(err)
	}
	ctx := client.Start(t.Context())
	session, err := client.NewSession(ctx, core.SessionOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := session.DeclareQueue(ctx, core.QueueSpec{Name: "q"}); err != nil {
		t.Fatal(err)
	}
	subscriber, err := session.NewSubscriber(ctx, "q", core.ConsumeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	k := &consumer{Subscriber: subscriber, subscription: subscription{ch: &channel{c: c}}}
	w := writer{nc: here, frameMax: 4096, timeout: time.Minute, sent: func(int) {}}
	p := item{to: k}
	for writes := range int64(2) {
		if err := w.encodeDelivery(&p); err != nil {
			t.Fatal(err)
		}
		if err := w.flush(); err != nil {
			t.Fatal(err)
		}
		if len(w.consumers) > 0 || k.delivered > 0 || k.written != (writes+1)*p.delivery.Cost() {
			t.Errorf("%d consumers are kept, %d deliveries are not counted, %d bytes are owed", len(w.consumers), k.delivered, k.written)
		}
	}
}
