package mqtt

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// FuzzConnection sends arbitrary bytes on two connections of one session. The server must not panic or hang, and must
// still serve another client.
func FuzzConnection(f *testing.F) {
	var seed []byte
	for _, p := range []mc.Encodable{
		mc.Subscribe("a/#", 2), mc.Subscribe("$share/g/+/b", 2), retained(mc.Publish(1, "a/b", "x", 2)), mc.Ack(packet.PUBREL, 1),
		mc.Subscribe("a/b", 0), mc.Ack(packet.PUBREC, 1), mc.Unsubscribe("$share/g/+/b"), mc.Ack(packet.PUBCOMP, 1), mc.Unsubscribe("a/#"),
	} {
		seed = p.Append(seed, v5)
		f.Add(seed, len(seed)%2 == 0)
	}
	f.Fuzz(func(t *testing.T, in []byte, persistent bool) {
		run(t, func(t *testing.T, r *rig) {
			connect := mc.Persistent("c")
			if !persistent {
				connect = mc.Clean("c")
			}
			for range 2 {
				c := r.dialRaw(v5)
				must(c.Connect(connect))
				go io.Copy(io.Discard, c)
				for i := 0; i < len(in); i += 7 {
					c.Write(in[i:min(i+7, len(in))]) // the server may have closed the connection
					synctest.Wait()
				}
			}
			r.subscriber(v3, mc.Clean(""), "$check", 1)
		})
	})
}
