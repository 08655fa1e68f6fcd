//go:build system

package stomp

import (
	"strings"

	"github.com/warrenmq/warren/test/compat/transcript"
)

func destinationScenarios() []scenario {
	return []scenario{
		{name: "/queue declares a durable queue", run: func(s *script) {
			a, b := s.connect("a"), s.connect("b")
			a.do("SEND|destination:/queue/$q||one", "SEND|destination:$q||two", "SEND|destination:/amq/queue/$q||three", "SEND|destination:/reply-queue/$q||four")
			s.Queue("$q")
			b.do("SUBSCRIBE|id:1|destination:$q")
			b.read(4)
		}},
		{name: "/queue is declared once per connection", run: func(s *script) {
			a := s.connect("a")
			a.do("SEND|destination:/queue/$q|x-max-length:5", "SEND|destination:/queue/$q|x-max-length:6")
			s.refused("SEND|destination:/queue/$q|x-max-length:6")
		}},
		{name: "SEND to a /queue that was deleted", run: func(s *script) {
			a := s.connect("a")
			a.do("SEND|destination:/queue/$q")
			s.Change("DELETE", transcript.QueuePath("$q"), "")
			a.do("SEND|destination:/queue/$q")
			s.Queue("$q")
		}, differences: []difference{
			{"the queue is declared again, so that the message is not dropped", "status 404", "durable=true exclusive=false auto-delete=false {}"},
		}},
		{name: "/amq/queue declares nothing", run: func(s *script) {
			s.connect("a").do("SEND|destination:/amq/queue/$q||unroutable")
			s.Queue("$q")
			s.refused("SUBSCRIBE|id:1|destination:/amq/queue/$q", "SUBSCRIBE|id:1|destination:/reply-queue/$q")
		}},
		{name: "/topic gives each subscription a queue", run: func(s *script) {
			a, b, c := s.connect("a"), s.connect("b"), s.connect("c")
			a.do("SUBSCRIBE|id:1|destination:/topic/$k.*|x-queue-name:$q")
			b.do("SUBSCRIBE|id:1|destination:/topic/$k.#")
			s.Queue("$q")
			c.do("SEND|destination:/topic/$k.a.b||deep", "SEND|destination:/exchange/amq.topic/$k.a||shallow")
			a.read(1)
			b.read(2)
			a.do("UNSUBSCRIBE|id:1")
			s.AwaitDeleted("$q")
		}},
		{name: "/exchange binds an exclusive queue", run: func(s *script) {
			s.Change("PUT", "exchanges/%2F/$x", `{"type":"direct"}`)
			a, b := s.connect("a"), s.connect("b")
			a.do("SUBSCRIBE|id:1|destination:/exchange/$x/k|x-queue-name:$q", "SUBSCRIBE|id:2|destination:/exchange/$x")
			s.Queue("$q")
			for _, d := range []string{"$x/k", "$x", "$x/"} {
				b.do("SEND|destination:/exchange/" + d)
				a.read(1)
			}
			a.client.Close()
			s.AwaitDeleted("$q")
			s.refused("SEND|destination:/exchange/$missing", "SUBSCRIBE|id:1|destination:/exchange/$missing|x-queue-name:$r")
			s.AwaitDeleted("$r")
		}},
		{name: "only %2F is decoded", run: func(s *script) {
			a := s.connect("a")
			a.do("SUBSCRIBE|id:1|destination:/queue/$a%2Fb%20%2fé", "SEND|destination:/reply-queue/$a/b%20%2fé")
			a.read(1)
			s.Queue("$a/b%20%2fé")
		}},
		{name: "invalid destinations", run: func(s *script) {
			s.refused("SEND", "SUBSCRIBE|id:1", "SUBSCRIBE|id:1|destination:/temp-queue/t")
			for _, d := range strings.Split(",/,/what/x,a/b,/queues/x,/queue,/queue/,/queue/a/b,/topic/,/topic/a/b,/exchange,/exchange//k,/exchange/x/k/l,/amq/queue/,/amq/queue/a/b,/reply-queue/,/temp-queue/,/temp-queue/t", ",") {
				s.refused("SEND|destination:" + d)
			}
		}},
		{name: "a temp queue receives replies", run: func(s *script) {
			a, b := s.connect("a"), s.connect("b")
			b.do("SUBSCRIBE|id:1|destination:/queue/$q")
			a.do("SEND|destination:/queue/$q|reply-to:/temp-queue/t||one", "SEND|destination:/queue/$q|reply-to:/temp-queue/t||two")
			replyTo := b.read(1).Header("reply-to")
			s.Notef("both have the same queue: %t", b.read(1).Header("reply-to") == replyTo)
			s.Queue(strings.TrimPrefix(replyTo, "/reply-queue/"))
			b.do("SEND|destination:" + replyTo + "||reply")
			a.read(1)
			a.fail("UNSUBSCRIBE|id:/temp-queue/t")
			s.AwaitDeleted(strings.TrimPrefix(replyTo, "/reply-queue/"))
		}},
		{name: "declaration headers", run: func(s *script) {
			a := s.connect("a")
			for i, headers := range []string{
				"persistent:false", "durable:false|exclusive:false", "durable:True|auto-delete:true", "exclusive:true",
				"x-message-ttl: 60000|x-expires:600000|x-max-length:1|x-max-length-bytes:200|x-max-priority:3|x-dead-letter-exchange:7|x-dead-letter-routing-key:true|x-other:1",
				"x-queue-type:quorum", "x-queue-type:stream|x-max-age:1h|x-stream-max-segment-size-bytes:1000000|x-stream-filter-size-bytes:32",
				"x-overflow:reject-publish|x-single-active-consumer:true",
			} {
				name := "$q" + string(rune('0'+i))
				a.do("SEND|destination:/queue/" + name + "|" + headers)
				s.Queue(name)
			}
			s.refused("SEND|destination:/queue/$r|x-max-length:-1", "SEND|destination:/queue/$r|x-max-length:many")
		}, differences: []difference{
			{"every queue argument is passed", "$q7: durable=true exclusive=false auto-delete=false {}", `$q7: durable=true exclusive=false auto-delete=false {"x-overflow":"reject-publish","x-single-active-consumer":true}`},
			{"the error names the header", processingError, warrenError("precondition_failed", `PRECONDITION_FAILED - invalid arg 'x-max-length' for queue '$r' in vhost '/': "expected integer, got longstr"`)},
		}},
		{name: "a durable subscription keeps its queue", run: func(s *script) {
			// Use a routing key without the scenario's varying prefix. The queue name contains a hash of the key and the subscription ID,
			// so both must be constant.
			const durable, queue = "destination:/topic/durable.é|id:d|durable:true|auto-delete:false", "stomp-subscription-6tlA2CdKnBG19k_LR_mP0Q"
			a := s.connect("a")
			a.do("SUBSCRIBE|"+durable, "UNSUBSCRIBE|id:d", "SEND|destination:/topic/durable.é||kept", "DISCONNECT")
			s.Queue(queue)
			b := s.connect("b")
			b.do("SUBSCRIBE|" + strings.Replace(durable, "durable:", "persistent:", 1))
			b.read(1)
			b.do("UNSUBSCRIBE|id:d|durable:true")
			s.Queue(queue)
			b.do("SUBSCRIBE|destination:/exchange/amq.direct|id:d|durable:true|auto-delete:false|exclusive:false", "UNSUBSCRIBE|id:d|durable:true")
			s.Queue("stomp-subscription-oI9UkGr9foM-KkSc5IjWJg")
			s.refused("SUBSCRIBE|destination:/topic/$k|durable:true", "UNSUBSCRIBE|destination:/topic/$k|persistent:true", "UNSUBSCRIBE|"+durable)
		}},
	}
}

var processingError = warrenError("Processing error", "Processing error")
