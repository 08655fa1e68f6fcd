//go:build system

package mqtt

import "fmt"

func messageScenarios() []scenario {
	return []scenario{
		{name: "a message is delivered at the lower QoS", versions: allVersions, steps: `
			a CONNECT
			a SUBSCRIBE ~/t
			b CONNECT
			b SUBSCRIBE ~/t q1
			p CONNECT
			p PUBLISH ~/t zero
			a read 1
			b read 1
			p PUBLISH ~/t one q1 id=65535
			a read 1
			b read 1
			p PUBLISH ~/t - q1 dup
			a read 1
			b read 1
			p PUBLISH ~/t {200000} q1
			a read 1
			b read 1`},
		{name: "an unroutable message is acknowledged", versions: oldAndNew, steps: `
			a CONNECT
			a PUBLISH ~/t m q1`},
		{name: "subscribing again replaces the subscription", versions: oldAndNew, steps: `
			a CONNECT
			a SUBSCRIBE ~/t
			a SUBSCRIBE ~/t q1 id=2
			a PUBLISH ~/t up q1
			a read 1
			a SUBSCRIBE ~/t id=3
			a PUBLISH ~/t down q1
			a PUBLISH ~/t end q1
			a drain`},
		{name: "UNSUBSCRIBE removes exactly the named filter", versions: allVersions, steps: `
			a CONNECT
			a SUBSCRIBE ~/a,~/b/+,~/c q1
			a UNSUBSCRIBE ~/a,~/b/x,~/# id=9
			a PUBLISH ~/a removed q1
			a PUBLISH ~/b/x end q1
			a drain`},
		{name: "No Local skips a client's own messages", steps: `
			a CONNECT
			a SUBSCRIBE ~/one q1 no-local
			a SUBSCRIBE ~/zero no-local
			p CONNECT
			a PUBLISH ~/one own q1
			p PUBLISH ~/one end q1
			a drain
			a PUBLISH ~/zero own q1
			p PUBLISH ~/zero end q1
			a drain`},
		{name: "Receive Maximum limits the messages in flight", steps: `
			a CONNECT receive-max=2
			a SUBSCRIBE ~/t q1`, run: func(s *script) { s.window(2) }},
		{name: "the prefetch setting limits the messages in flight", versions: oldAndNew, steps: `
			a CONNECT keep receive-max=100
			a SUBSCRIBE ~/t q1`, run: func(s *script) { s.window(10) }},
		{name: "a failure code in PUBACK discards the message", steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a PUBLISH ~/t m q1
			a read 1 hold
			a PUBACK 1 reason=0x80
			a DISCONNECT
			a CONNECT keep
			a PUBLISH ~/t end q1
			a drain`},
		{name: "a message above the client's Maximum Packet Size is discarded", steps: `
			a CONNECT max-size=100 receive-max=1
			a SUBSCRIBE ~/one q1
			a SUBSCRIBE ~/zero
			p CONNECT
			p PUBLISH ~/one {100} q1
			p PUBLISH ~/one end q1
			a drain
			p PUBLISH ~/zero {100}
			p PUBLISH ~/zero end
			a drain`},
		{name: "discarded messages are dead-lettered", steps: `
			PUT policies/%2F/~p {"pattern":"^mqtt-subscription-~a","apply-to":"queues","definition":{"dead-letter-exchange":"amq.topic","dead-letter-routing-key":"~.dead"}}
			d CONNECT
			d SUBSCRIBE ~/dead q1
			a CONNECT keep max-size=100
			a SUBSCRIBE ~/t q1
			a PUBLISH ~/t refused q1
			a read 1 hold
			a PUBACK 1 reason=0x80
			d read 1
			a PUBLISH ~/t {100} q1
			d read 1`},
		{name: "a full queue refuses a message", steps: `
			PUT queues/%2F/~q {"durable":true,"arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}`, run: func(s *script) {
			s.Check(s.AMQP().QueueBind(s.Expand("~q"), s.Expand("~.t"), "amq.topic", false, nil))
			s.play(`a CONNECT
				a PUBLISH ~/t fits q1
				a PUBLISH ~/t refused q1
				a PINGREQ`)
		}},
		{name: "properties keep their order and duplicates", steps: `
			a CONNECT
			a SUBSCRIBE ~/t q1
			b CONNECT
			b SUBSCRIBE ~/t
			c CONNECT v=3.1.1
			c SUBSCRIBE ~/t q1
			p CONNECT
			p PUBLISH ~/t é q1 utf8=1 ttl=1050 type=é{300} reply=~/r.1/x correlation=%00%ff u:b=1 u:a=2 u:b=1 u:{300}=- u:x-death=x u:CC=y
			a read 1
			b read 1
			c read 1`},
		{name: "the message expiry counts down", steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a DISCONNECT
			p CONNECT
			p PUBLISH ~/t expired q1 ttl=1
			p PUBLISH ~/t end q1 ttl=1000
			p PUBLISH ~/r1 expired q1 ttl=1 retain
			p PUBLISH ~/r2 end q1 ttl=1000 retain
			sleep 2100ms
			a CONNECT keep
			a drain
			a SUBSCRIBE ~/r1 q1
			a SUBSCRIBE ~/r2 q1
			a drain`},
		{name: "the client uses topic aliases", steps: `
			a CONNECT
			a SUBSCRIBE ~/+ q1
			p CONNECT
			p PUBLISH ~/a 1 q1 alias=16
			p PUBLISH - 2 q1 alias=16
			p PUBLISH ~/b 3 q1 alias=16
			p PUBLISH - 4 q1 alias=16
			a read 4
			p PUBLISH ~/a m alias=17 probe
			p CONNECT
			p PUBLISH ~/a m alias=0 probe
			p CONNECT
			p PUBLISH - m alias=16 probe`},
		{name: "the server uses topic aliases", steps: `
			a CONNECT alias-max=1
			a SUBSCRIBE ~/+ q1
			a PUBLISH ~/a 1 q1
			a PUBLISH ~/a 2 q1
			a PUBLISH ~/b 3 q1
			a PUBLISH ~/a 4 q1
			a read 4`},
		{name: "the last retained message is sent to new subscribers", versions: allVersions, steps: `
			a CONNECT
			a SUBSCRIBE ~/t q1
			p CONNECT
			p PUBLISH ~/t first q1 retain
			p PUBLISH ~/t second q1 retain u:k=v
			p PUBLISH ~/t plain q1
			a read 3
			b CONNECT
			b SUBSCRIBE ~/t q1
			b read 1
			b SUBSCRIBE ~/t
			b read 1
			p PUBLISH ~/t - q1 retain
			a read 1
			a SUBSCRIBE ~/t q1
			p PUBLISH ~/t end q1
			a drain`},
		{name: "Retain Handling and Retain As Published", steps: `
			p CONNECT
			p PUBLISH ~/t kept q1 retain
			a CONNECT
			a SUBSCRIBE ~/t q1 handling=1
			a read 1
			a SUBSCRIBE ~/t q1 handling=1
			b CONNECT
			b SUBSCRIBE ~/t q1 handling=2 as-published
			p PUBLISH ~/t end q1 retain
			a drain
			b drain`},
		{name: "a topic longer than a routing key", versions: oldAndNew, steps: `
			a CONNECT
			a SUBSCRIBE ~/# q1
			a PUBLISH ~/{200} m q1
			a read 1
			a PUBLISH ~/{300} m q1
			b CONNECT
			b SUBSCRIBE ~/{300} q1`},
	}
}

// window checks that client "a" gets at most n unacknowledged messages. The client must be subscribed to ~/t.
func (s *script) window(n int) {
	s.play("p CONNECT")
	for i := range n + 2 {
		s.play(fmt.Sprintf("p PUBLISH ~/t %d q1", i+1))
	}
	s.play(fmt.Sprintf("a read %d hold \n a silent \n a PUBACK 1 \n a read 1 hold", n))
}
