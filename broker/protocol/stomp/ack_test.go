package stomp

import (
	"testing"
	"time"
)

func TestSendExtendsTheConsumerTimeoutUpToItsMaximum(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const extend = "SEND|destination:/queue/amq.warren.extend-timeout|receipt:r"
		a, other := r.connect(), r.connect()
		a.send("SUBSCRIBE|id:1|destination:q|ack:client|x-consumer-timeout:5000|x-consumer-timeout-max:11000", "BEGIN|transaction:t")
		r.Put("/", "q", "job")
		id := a.expect("MESSAGE").Header("ack")
		for _, headers := range []string{"", "|transaction:t"} {
			time.Sleep(4 * time.Second)
			a.send(extend + headers + "||" + id)
			a.expect("RECEIPT")
		}
		other.send(extend + "||" + id)
		other.expect("ERROR|message:Subscription not found")
		time.Sleep(2900 * time.Millisecond)
		a.expectNothing()
		time.Sleep(100 * time.Millisecond)
		a.expectLast("ERROR||timed out")

		b := r.connect()
		b.send("SUBSCRIBE|id:1|destination:plain|ack:client", "SEND|destination:plain")
		b.send(extend + "||" + b.expect("MESSAGE").Header("ack"))
		b.expectLast("ERROR||set consumer-timeout-max")
	})
}
