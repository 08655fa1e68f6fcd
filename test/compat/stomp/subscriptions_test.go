//go:build system

package stomp

import "github.com/warrenmq/warren/test/compat/transcript"

// remaining checks that exactly n messages are left in the queue $q, and records them.
func (s *script) remaining(n int) {
	c := s.connect("c")
	c.do("SUBSCRIBE|id:1|destination:/queue/$q")
	c.read(n)
	c.fill("/queue/$q", "last")
	c.read(1)
}

func subscriptionScenarios() []scenario {
	acknowledge := func(version, mode, frame string, left int) scenario {
		return scenario{name: "STOMP " + version + ", ack mode " + mode + ", " + frame, run: func(s *script) {
			a := s.connect("a", "accept-version:"+version)
			a.fill("/queue/$q", "1", "2", "3")
			a.do("SUBSCRIBE|id:1|destination:/queue/$q|ack:" + mode)
			a.read(3)
			a.do(frame, "DISCONNECT")
			s.remaining(left)
		}}
	}
	return []scenario{
		acknowledge("1.2", "auto", "UNSUBSCRIBE|id:1", 0),
		acknowledge("1.2", "client", "ACK|id:{2}", 1),
		acknowledge("1.2", "client-individual", "ACK|id:{2}", 2),
		acknowledge("1.1", "client", "NACK|message-id:{2}|subscription:1|requeue:false", 1),
		acknowledge("1.0", "client-individual", "ACK|message-id:{1}", 2),
		acknowledge("1.2", "client", "UNSUBSCRIBE|id:1", 3),
		{name: "a cumulative ACK and another subscription", run: func(s *script) {
			a := s.connect("a")
			for _, q := range []string{"q", "other"} {
				a.do("SUBSCRIBE|id:"+q+"|destination:/queue/$"+q+"|ack:client", "SEND|destination:/queue/$"+q)
				a.read(1)
			}
			a.do("ACK|id:{2}", "DISCONNECT")
			c := s.connect("c")
			c.do("SEND|destination:/queue/$q||last", "SUBSCRIBE|id:1|destination:/queue/$q")
			c.read(1)
		}, differences: []difference{
			{"RabbitMQ also acknowledges the other subscription's message", "redelivered:false|subscription:1||last", "redelivered:true|subscription:1||"},
		}},
		{name: "ACK after UNSUBSCRIBE, and of another connection's message", run: func(s *script) {
			a, b := s.connect("a"), s.connect("b")
			for _, p := range []*peer{a, b} {
				p.do("SUBSCRIBE|id:1|destination:/queue/$"+p.name+"|ack:client", "SEND|destination:/queue/$"+p.name)
				p.read(1)
			}
			b.do("UNSUBSCRIBE|id:1")
			b.send("ACK|receipt:late|id:{1}")
			b.read(1)
			a.received = b.received
			a.fail("ACK|id:{1}")
		}, differences: []difference{{
			"messages that were in flight at UNSUBSCRIBE can be acknowledged",
			"b < " + errorHeaders + `Subscription not found|version:1.0,1.1,1.2||Message with id "T_1@@session-*@@1" has no subscription`, "b < RECEIPT|receipt-id:late||",
		}, {
			"RabbitMQ acknowledges the wrong message", "a < RECEIPT|receipt-id:r||\n",
			warrenError("Invalid header", `Message with id "T_1@@session-*@@1" was delivered on another connection, and cannot be acknowledged on this one.\n`),
		}}},
		{name: "NACK requeues by default", run: func(s *script) {
			a := s.connect("a")
			a.do("SEND|destination:/queue/$q", "SUBSCRIBE|id:1|destination:/queue/$q|ack:client")
			a.read(1)
			a.do("NACK|id:{1}")
			a.read(1)
		}},
		{name: "a dead-lettered message has x-death", run: func(s *script) {
			a := s.connect("a")
			a.do("SUBSCRIBE|id:dead|destination:/queue/$dead",
				"SUBSCRIBE|id:1|destination:/queue/$q|ack:client|x-dead-letter-exchange:|x-dead-letter-routing-key:$dead", "SEND|destination:/queue/$q")
			a.read(1)
			a.do("NACK|id:{1}|requeue:false")
			a.read(1)
		}, differences: []difference{{
			"tables and arrays become JSON", "|x-first-death-exchange",
			`|x-death:[{"count"\c1,"exchange"\c"","queue"\c"$q","reason"\c"rejected","routing-keys"\c["$q"],"time"\c*}]|x-first-death-exchange`,
		}}},
		{name: "prefetch-count carries over to later subscriptions", run: func(s *script) {
			a := s.connect("a")
			a.fill("/queue/$q", "1", "2", "3")
			a.do("SUBSCRIBE|id:0|destination:/queue/$other|ack:client|prefetch-count:1", "SUBSCRIBE|id:1|destination:/queue/$q|ack:client")
			a.read(1)
			a.do("ACK|id:{1}")
			a.read(1)
			s.remaining(1)
		}},
		{name: "x-priority prefers a consumer", run: func(s *script) {
			a, b := s.connect("a"), s.connect("b")
			a.do("SUBSCRIBE|id:1|destination:/queue/$q")
			b.do("SUBSCRIBE|id:1|destination:/queue/$q|x-priority:5")
			a.fill("/queue/$q", "1", "2", "3")
			b.read(3)
		}},
		{name: "streams", run: func(s *script) {
			a := s.connect("a")
			a.do("SEND|destination:/queue/$q|x-queue-type:stream||0")
			a.fill("/queue/$q", "1")
			const subscribe = "SUBSCRIBE|id:1|destination:/amq/queue/$q|"
			for _, c := range []struct {
				offset string
				count  int
			}{{"first", 2}, {"offset=1", 1}, {"timestamp=1700000000", 2}} {
				b := s.connect("b")
				b.do(subscribe + "ack:client|prefetch-count:10|x-stream-offset:" + c.offset)
				b.read(c.count)
				b.do("ACK|id:{1}")
			}
			b := s.connect("b")
			b.do(subscribe + "ack:client|prefetch-count:10|x-stream-offset:next")
			a.fill("/queue/$q", "2")
			b.read(1)
			s.refused(subscribe+"ack:client", subscribe+"prefetch-count:1", subscribe+"ack:client|prefetch-count:1|x-stream-filter:a,b|x-stream-match-unfiltered:true")
		}, differences: []difference{{
			"the error names the cause", processingError,
			warrenError("not_implemented", "NOT_IMPLEMENTED - automatic acknowledgement not supported by stream queue '$q' in vhost '/'"),
		}, {
			"a stream returns the properties as they were published", "|persistent:1", "",
		}}},
		{name: "deleting a queue cancels its subscription", run: func(s *script) {
			a := s.connect("a")
			a.do("SUBSCRIBE|id:1|destination:/queue/$q")
			s.Change("DELETE", transcript.QueuePath("$q"), "")
			a.end("")
		}},
		{name: "invalid subscriptions", run: func(s *script) {
			s.refused("UNSUBSCRIBE", "UNSUBSCRIBE|id:1", "UNSUBSCRIBE|destination:/queue/$q", "SUBSCRIBE|id:1|destination:/queue/$q|ack:never")
			for _, f := range []string{"SUBSCRIBE|id:1|destination:/queue/$q", "SUBSCRIBE|destination:/queue/$q"} {
				a := s.connect("a")
				a.do(f)
				a.fail(f)
			}
		}, differences: []difference{
			{"the error names the header", processingError, warrenError("Invalid header", `'ack' must be auto, client or client-individual, not 'never'.\n`)},
		}},
		{name: "invalid acknowledgements", run: func(s *script) {
			s.refused("ACK", "NACK|message-id:x", "ACK|id:x", "ACK|id:T_1@@session@@1")
			s.connect("a", "accept-version:1.1").fail("ACK|id:x")
			a := s.connect("a")
			a.do("SEND|destination:/queue/$q", "SUBSCRIBE|id:1|destination:/queue/$q|ack:client-individual")
			a.read(1)
			a.do("ACK|id:{1}")
			a.send("ACK|id:{1}")
			a.end("")
		}},
	}
}
