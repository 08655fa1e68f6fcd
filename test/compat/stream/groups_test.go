//go:build system

package stream

import . "github.com/warrenmq/warren/test/streamclient"

var (
	member      = Map{"single-active-consumer", "true", "name", "g"}
	superMember = Map{"single-active-consumer", "true", "name", "g", "super-stream", "$super"}
)

// withPartition creates the super stream $super, whose partition 1 is $s.
func (s *script) withPartition() *peer {
	a := s.connect("a")
	a.must(CreateSuperStream, "$super", []string{"$other", "$s"}, []string{"0", "1"}, Map{})
	a.must(DeclarePublisher, uint8(0), "", "$s")
	return a
}

var groupScenarios = []scenario{
	{"single active consumer", func(s *script) {
		a, b, c, d := s.withStream(), s.connect("b"), s.connect("c"), s.connect("d")
		a.chunks("x", "y")
		b.subscribe(1, First, 10, member...)
		respond := b.update()
		b.quiet()
		respond(First)
		b.receive(1)
		c.subscribe(2, First, 0, member...)
		c.send(Credit, uint8(2), uint16(10))
		c.outcome()
		d.subscribe(3, Last, 10, member...)
		b.call(Unsubscribe, uint8(1))
		c.update()(Offset(1))
		c.receive(1)
		d.quiet()
		s.Check(c.Close())
		d.update()(First)
		d.receive(1)
	}},
	{"activated consumer starts as subscribed", func(s *script) {
		a := s.withStream()
		a.chunks("x", "y")
		a.subscribe(0, Offset(1), 10, member...)
		a.update()(AsSubscribed)
		a.receive(1)
	}},
	{"groups are separate for each name", func(s *script) {
		a := s.withStream()
		a.subscribe(0, First, 1, "single-active-consumer", "true")
		a.subscribe(1, First, 1, member...)
		a.update()(First)
		a.subscribe(2, First, 1, "single-active-consumer", "true", "name", "other")
		a.update()(First)
		a.subscribe(3, First, 1, "single-active-consumer", "false", "name", "g")
		a.quiet()
	}},
	{"handover of a partition", func(s *script) {
		a, b, c := s.withPartition(), s.connect("b"), s.connect("c")
		b.subscribe(0, First, 10, superMember...)
		b.update()(First)
		a.chunks("x")
		b.receive(0)
		c.subscribe(0, First, 10, superMember...)
		respond := b.update()
		c.quiet()
		respond(AsSubscribed)
		c.update()(Next)
		c.outcome()
		c.call(Unsubscribe, uint8(0))
		b.update()(First)
		b.receive(0)
	}},
	{"predecessor leaves during a handover", func(s *script) {
		a, b := s.withPartition(), s.connect("b")
		a.subscribe(0, First, 10, superMember...)
		a.update()(First)
		b.subscribe(0, First, 10, superMember...)
		a.update()
		s.Check(a.Close())
		b.update()(First)
	}},
	{"members with and without a super stream", func(s *script) {
		a := s.withPartition()
		a.subscribe(0, First, 1, superMember...)
		a.update()(First)
		s.connect("b").subscribe(0, First, 1, member...)
	}},
}
