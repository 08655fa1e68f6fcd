// Package diff compares Warren with RabbitMQ. A Scenario is a short sequence of AMQP operations. It runs on Debian's RabbitMQ and on a
// three-node Warren cluster, and the two transcripts must match. The scenarios are in package test/compat/scenarios.
//
// A scenario is a function of *S. It controls every frame sent on its connections. Successive connections use Warren's nodes in round-robin
// order. Each request and response becomes a line of the transcript:
//
//	{Name: "E10/passive declare of nothing", Run: func(s *S) {
//		ch := s.Connect().Channel()
//		ch.Do(&wire.QueueDeclare{Queue: s.Name("q"), Passive: true})
//	}},
//
//	c1 connects
//	c1.1 > queue.declare queue=q passive
//	c1.1 < channel.close 404 "NOT_FOUND - no queue 'q' in vhost '/'" (50,10)
//
// Channel.Do sends a method and records the response or the resulting close. Send does not wait, and Answer reads the response later.
// Asynchronous methods (deliveries, returns, confirms, basic.cancel) are buffered until Expect or ExpectN records them. Use Confirms if the
// batching of acks does not matter. Quiet makes a round trip and records that nothing else arrived. Poll instead of sleeping: Eventually,
// Await, S.Queue and S.Gone record only the outcome. Use S.Pause only for timed behavior. Steps that must finish before a
// timer of the broker fires belong in S.Race.
//
//	{Name: "H18,J5/a rejected message is dead-lettered", Kinds: Everywhere(), Run: func(s *S) {
//		ch := s.Connect().Channel()
//		dead := ch.Queue("dead", nil)       // a queue of the run's kind
//		q := ch.Queue("q", T{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
//		s.Put(q, "a", "b")                  // published on a hidden connection
//		other := s.Connect().Channel()      // through another node
//		other.Consume(q, "tag", nil)
//		other.Reject(other.Expect().Tag(), false)
//		other.Ack(other.Expect().Tag())
//		other.Quiet(q)
//		ch.Await(dead, 1, 0)
//		ch.Get(dead)                        // x-death with its order and types
//	}},
//
// Scenario.Kinds lists the queue kinds to test on Warren. Each kind must behave like a durable classic queue on RabbitMQ. Quorum and
// transient queues are placed on a node other than the declaring client's node. When the broker closes a connection, the client sends
// close-ok (unless ManualClose is set) and records the close. If a scenario times out or uses a closed connection, its transcript ends with
// the line "stopped: ...". On Warren that is a failure, even if RabbitMQ stops at the same point.
//
// For frame-level tests, Dial skips the handshake and Bytes sends arbitrary data:
//
//	{Name: "A9/a frame that ends wrong", Run: func(s *S) {
//		c := s.Connect()
//		c.Bytes("a heartbeat with a wrong end", []byte{8, 0, 0, 0, 0, 0, 0, 0xCD})
//		c.Expect()
//	}},
//
// S.Name, S.User, S.VHost and S.Policy create unique names and objects. The transcript omits each name's unique suffix, and the objects are
// deleted after the scenario. S.HTTP calls the management API. S.Alarm raises a memory or disk alarm. Set Scenario.Alone if a scenario
// would disturb other scenarios.
//
// RabbitMQ 4.x may differ from Debian's 3.10, or Warren may deliberately differ from both. Scenario.Delta then lists the differing lines in
// the format of a test failure ("- " for 3.10, "+ " for Warren). For a change in 4.x, Scenario.Source cites the evidence. For a deliberate
// difference, Scenario.Differs names the compatibility row. Scenario.Upgrade rewrites 3.10's lines when many scenarios would need the same
// Delta. Scenario.Want is a complete transcript, for features that 3.10 lacks. Never derive an expectation from Warren's own output.
//
// RabbitMQ's transcripts are committed as Recordings, and the tests replay them by default. After adding or changing a scenario, run `make
// compat-record`.
//
// To print one broker's transcripts, run go test -tags system -v with WARREN_COMPAT_ONLY=rabbitmq (or warren). To reuse one RabbitMQ node
// across runs, see the command test/compat/rabbitmq.
package diff
