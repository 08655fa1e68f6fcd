package scenarios

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/wire"

	. "github.com/warrenmq/warren/test/compat/diff"
)

// renewalLimit is for four pauses of 900 ms between the uses of a queue with an x-expires of 3 s. Within it, no gap can reach 3 s.
const renewalLimit = 3*900*time.Millisecond + 3*time.Second

// queueArguments covers compatibility section E: the arguments of queues, E12 and E16 to E35.
func queueArguments() []Scenario {
	list := append(refusedArguments(), acceptedArguments()...)
	return append(list, []Scenario{
		{Name: "E12/several faults, and which is told", Kinds: Everywhere(), Run: func(s *S) {
			declareWith(s, T{"x-max-length": int32(-1), "x-expires": int32(0), "x-message-ttl": int32(-1)})
		}},
		{Name: "E12/a refused declare leaves nothing", Kinds: Everywhere(), Run: func(s *S) {
			declareWith(s, T{"x-max-length": int32(-1)})
			s.Connect().Channel().Do(&wire.QueueDeclare{Queue: s.Name("q"), Passive: true})
		}},
		{Name: "E17/a redeclare renews x-expires", Kinds: []Kind{Classic, Transient}, Run: func(s *S) {
			ch := s.Connect().Channel()
			s.Race(renewalLimit, func() {
				q := ch.Queue("q", T{"x-expires": int32(3000)})
				s.Silently(func() {
					for range 4 {
						s.Pause(900 * time.Millisecond)
						ch.Queue("q", T{"x-expires": int32(3000)})
					}
				})
				ch.Do(&wire.QueueDeclare{Queue: q, Passive: true})
			})
		}},
		{Name: "E17/a redeclare renews x-expires of a quorum queue", Kinds: []Kind{Quorum}, Differs: "E17", Run: func(s *S) {
			ch := s.Connect().Channel()
			s.Race(10*time.Second, func() {
				q := ch.Queue("q", T{"x-expires": int32(6000)})
				s.Pause(4 * time.Second)
				ch.Queue("q", T{"x-expires": int32(6000)})
				s.Pause(4 * time.Second) // the pause ends 2 s after the original expiry time and 2 s before the renewed one
				ch.Do(&wire.QueueDeclare{Queue: q, Passive: true})
			})
		}, Want: `c1 connects
c1.1 > queue q arguments={x-expires=I:6000}
c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
c1.1 > queue q arguments={x-expires=I:6000}
c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0
c1.1 > queue.declare queue=q passive
c1.1 < queue.declare-ok queue=q message-count=0 consumer-count=0`},
		{Name: "E17,J15/a queue that nobody uses expires, and its messages are not dead-lettered", Kinds: Everywhere(), Run: func(s *S) {
			var ch *Channel
			var dead, q string
			s.Race(500*time.Millisecond, func() {
				ch, dead, q = declareWithDLQ(s, T{"x-expires": int32(500)})
				s.Put(q, "goes with it")
			})
			s.Expired(q)
			s.Pause(500 * time.Millisecond) // time for a dead letter to arrive
			count(ch, dead, q)
		}},
		{Name: "E17,J15/a consumer keeps a queue", Kinds: Everywhere(), Run: func(s *S) {
			ch := s.Connect().Channel()
			var q string
			s.Race(time.Second, func() {
				q = ch.Queue("q", T{"x-expires": int32(1000)})
				ch.Consume(q, "tag", nil)
			})
			s.Pause(2200 * time.Millisecond)
			ch.Do(&wire.QueueDeclare{Queue: q, Passive: true})
			ch.Do(&wire.BasicCancel{ConsumerTag: "tag"})
			s.Expired(q)
			ch.Do(&wire.QueueDeclare{Queue: q, Passive: true})
		}},
		{Name: "E17,J15/a get keeps a queue", Kinds: Everywhere(), Run: func(s *S) {
			ch := s.Connect().Channel()
			s.Race(renewalLimit, func() {
				q := ch.Queue("q", T{"x-expires": int32(3000)})
				s.Silently(func() {
					for range 4 {
						s.Pause(900 * time.Millisecond)
						ch.Get(q)
					}
				})
				ch.Do(&wire.QueueDeclare{Queue: q, Passive: true})
			})
		}},
		{Name: "E20/a dead-letter exchange that is not there", Kinds: Everywhere(), Run: func(s *S) {
			ch := s.Connect().Channel()
			q := ch.Queue("q", T{"x-dead-letter-exchange": s.Name("nobody")})
			s.Put(q, "lost")
			ch.Await(q, 1, 0)
			ch.Reject(ch.Get(q).Tag(), false)
			count(ch, q)
		}},
		{Name: "E24,E25/arguments of old queues are taken", Run: func(s *S) {
			ch := s.Connect().Channel()
			q := ch.Queue("q", T{"x-queue-mode": "lazy", "x-queue-version": int32(1)})
			s.Put(q, "hello")
			ch.Await(q, 1, 0)
			ch.Get(q)
		}},
	}...)
}

// declareWith declares a queue with arguments.
func declareWith(s *S, args T) { s.Connect().Channel().Queue("q", args) }

// refusedArguments covers compatibility row E12: invalid queue argument values.
func refusedArguments() (list []Scenario) {
	for _, c := range []struct {
		rows, name string
		value      any
	}{
		{"E12,E16", "x-message-ttl", int32(-1)},
		{"E12,E16", "x-message-ttl", "1000"},
		{"E12,E16", "x-message-ttl", 1.5},
		{"E12,E16", "x-message-ttl", true},
		{"E12,E16", "x-message-ttl", int64(315_360_000_001)},
		{"E12,E17", "x-expires", int32(0)},
		{"E12,E17", "x-expires", int32(-1)},
		{"E12,E17", "x-expires", "soon"},
		{"E12,E17", "x-expires", int64(315_360_000_001)},
		{"E12,E18", "x-max-length", int32(-5)},
		{"E12,E18", "x-max-length", "many"},
		{"E12,E18", "x-max-length", 2.5},
		{"E12,E18", "x-max-length-bytes", int64(-1)},
		{"E12,E18", "x-max-length-bytes", "many"},
		{"E12,E19", "x-overflow", "burst"},
		{"E12,E19", "x-overflow", int32(1)},
		{"E12,E20", "x-dead-letter-exchange", int32(1)},
		{"E12,E20", "x-dead-letter-routing-key", "key"},
		{"E12,E22", "x-max-priority", int32(-1)},
		{"E12,E22", "x-max-priority", int32(256)},
		{"E12,E22", "x-max-priority", "high"},
		{"E12,E23", "x-single-active-consumer", "yes"},
		{"E12,E23", "x-single-active-consumer", int32(1)},
	} {
		list = append(list, Scenario{Name: fmt.Sprintf("%s/%s %T %v is refused", c.rows, c.name, c.value, c.value), Kinds: Everywhere(), Run: func(s *S) {
			declareWith(s, T{c.name: c.value})
		}})
	}
	for _, c := range []struct {
		row, name string
		value     any
	}{
		{"E21", "x-dead-letter-strategy", "exactly-once"},
		{"E21", "x-dead-letter-strategy", int32(1)},
		{"E26", "x-queue-leader-locator", "nowhere"},
		{"E27", "x-quorum-initial-group-size", int32(0)},
		{"E27", "x-quorum-initial-group-size", "three"},
		{"E33", "x-max-in-memory-length", int32(-1)},
		{"E33", "x-max-in-memory-bytes", "many"},
	} {
		list = append(list, Scenario{Name: fmt.Sprintf("E12,%s/a quorum queue with %s %T %v is refused", c.row, c.name, c.value, c.value), Kinds: []Kind{RealQuorum}, Run: func(s *S) {
			declareWith(s, T{c.name: c.value})
		}})
	}
	return append(list, Scenario{Name: "E12,E20/x-dead-letter-routing-key that is no text", Kinds: Everywhere(), Run: func(s *S) {
		declareWith(s, T{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": int32(1)})
	}})
}

// acceptedArguments covers valid queue argument values.
func acceptedArguments() (list []Scenario) {
	for _, c := range []struct {
		rows, name string
		value      any
	}{
		{"E16", "x-message-ttl", int32(0)},
		{"E16", "x-message-ttl", int64(315_360_000_000)},
		{"E17", "x-expires", int32(100000)},
		{"E18", "x-max-length", int32(0)},
		{"E18", "x-max-length-bytes", int64(1) << 40},
		{"E19", "x-overflow", "drop-head"},
		{"E19", "x-overflow", "reject-publish"},
		{"E19", "x-overflow", "reject-publish-dlx"},
		{"E20", "x-dead-letter-exchange", ""},
		{"E22", "x-max-priority", int32(0)},
		{"E22", "x-max-priority", int32(255)},
		{"E23", "x-single-active-consumer", false},
		{"E24", "x-queue-mode", "default"},
		{"E25", "x-queue-version", int32(1)},
		{"E25", "x-queue-version", int32(2)},
		{"E2", "x-an-argument-of-ours", T{"a": "table"}},
	} {
		list = append(list, Scenario{Name: fmt.Sprintf("%s/%s %T %v is taken", c.rows, c.name, c.value, c.value), Kinds: Everywhere(), Run: func(s *S) {
			ch := s.Connect().Channel()
			q := ch.Queue("q", T{c.name: c.value})
			ch.Do(&wire.QueueDeclare{Queue: q, Passive: true})
			ch.Queue("q", T{c.name: c.value})
		}})
	}
	return list
}
