package connection

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/stats"
)

// Otherwise each write, a heartbeat too, costs as much as the connection ever had consumers, and they are never freed.
func TestAWriterKeepsNoConsumerBeyondAWrite(t *testing.T) {
	here, there := net.Pipe()
	defer here.Close()
	go io.Copy(io.Discard, there)
	c := &conn{cfg: &Config{Stats: new(stats.Node), Unsampled: true}, inVHost: new(stats.VHost)}
	k := &consumer{holder: holder{ch: &channel{c: c}}, window: 1 << 20}
	w := writer{nc: here, frameMax: 4096, timeout: time.Minute, sent: func(int) {}}
	p := parcel{to: k}
	for writes := range int64(2) {
		if err := w.encodeDelivery(&p); err != nil {
			t.Fatal(err)
		}
		if err := w.flush(); err != nil {
			t.Fatal(err)
		}
		if len(w.paid) > 0 || k.sent > 0 || k.written != (writes+1)*p.delivery.Cost() {
			t.Errorf("%d consumers are kept, %d deliveries are not counted, %d bytes are owed", len(w.paid), k.sent, k.written)
		}
	}
}
