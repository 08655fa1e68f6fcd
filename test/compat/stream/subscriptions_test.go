//go:build system

package stream

import (
	"strings"
	"time"

	. "github.com/warrenmq/warren/test/streamclient"
)

var subscriptionScenarios = []scenario{
	{"subscribe and unsubscribe", func(s *script) {
		a := s.withStream()
		a.call(Subscribe, uint8(255), "$s", First, uint16(1)) // without properties
		a.subscribe(255, First, 1)
		a.call(Subscribe, uint8(1), "$missing", First, uint16(1), Map{})
		a.call(Unsubscribe, uint8(255))
		a.call(Unsubscribe, uint8(255))
		a.chunks("x")
		a.quiet()
	}},
	{"unknown offset type", func(s *script) { s.withStream().subscribe(0, Start{Type: 9}, 1) }},
	{"starts", func(s *script) {
		a := s.withStream()
		a.chunks("x")
		time.Sleep(pause)
		between := time.Now().UnixMilli()
		time.Sleep(pause)
		a.chunks("y", "z")
		for i, start := range []Start{First, Last, Offset(0), Offset(1), Timestamp(0), Timestamp(-1), Timestamp(between)} {
			b := s.connect("b")
			b.subscribe(uint8(i), start, 10)
			b.receive(2)
		}
	}},
	{"starts at the end", func(s *script) {
		a := s.withStream()
		a.chunks("old")
		var waiting []*peer
		for i, start := range []Start{Next, Offset(1), Offset(1000), Timestamp(time.Now().Add(time.Hour).UnixMilli())} {
			p := s.connect(string(rune('b' + i)))
			p.subscribe(0, start, 10)
			waiting = append(waiting, p)
		}
		a.chunks("new")
		for _, p := range waiting {
			p.receive(1)
		}
	}},
	{"starts in an empty stream", func(s *script) {
		a := s.withStream()
		var waiting []*peer
		for i, start := range []Start{First, Last, Next, Timestamp(0)} {
			p := s.connect(string(rune('b' + i)))
			p.subscribe(0, start, 10)
			waiting = append(waiting, p)
		}
		a.chunks("x")
		for _, p := range waiting {
			p.receive(0)
		}
	}},
	{"chunk timestamp", func(s *script) {
		a := s.withStream()
		before := time.Now().UnixMilli()
		a.chunks("x")
		after := time.Now().UnixMilli()
		a.subscribe(0, First, 1)
		_, c := a.chunk()
		s.Notef("the timestamp lies between the publish and its confirm: %t", before <= c.Timestamp && c.Timestamp <= after)
		a.subscribe(1, Timestamp(c.Timestamp), 1)
		a.receive(0)
	}},
	{"credit", func(s *script) {
		a := s.withStream()
		a.chunks("x", "y", "z")
		a.subscribe(0, First, 0)
		a.quiet()
		a.send(Credit, uint8(0), uint16(1))
		a.receive(0)
		a.quiet()
		a.send(Credit, uint8(0), uint16(2))
		a.receive(2)
		a.send(Credit, uint8(9), uint16(1))
		a.outcome()
	}},
	{"Deliver ignores the frame size", func(s *script) {
		s.withStream().chunks(strings.Repeat("x", 20000))
		a := s.beforeOpen(10000, 0)
		a.must(Open, "/")
		a.subscribe(0, First, 1)
		a.receive(0)
	}},
	{"stored offsets", func(s *script) {
		a := s.withStream()
		a.chunks("x")
		a.call(QueryOffset, "r", "$s")
		a.call(QueryOffset, "r", "$missing")
		for _, offset := range []uint64{5, 0, 1000} {
			a.send(StoreOffset, "r", "$s", offset)
			a.call(QueryOffset, "r", "$s")
		}
		s.connect("b").call(QueryOffset, "r", "$s")
		a.send(StoreOffset, "r", "$missing", uint64(1))
		a.outcome()
		a.chunks("y")
		a.subscribe(0, Offset(1), 10)
		a.receive(1)
	}},
	{"names of stored offsets", func(s *script) {
		s.withStream()
		for _, name := range []string{strings.Repeat("r", 255), strings.Repeat("r", 256), ""} {
			b := s.connect("b")
			b.send(StoreOffset, name, "$s", uint64(1))
			b.call(QueryOffset, name, "$s")
		}
	}},
	{"filters", func(s *script) {
		a := s.withStream()
		for _, e := range []entry{filtered(0, "red", "r"), filtered(1, "green", "g"), filtered(2, int16(-1), "none"), filtered(3, "blue", "b")} {
			a.publishVersion(2, 0, e)
		}
		for _, filter := range []Map{
			{"filter.0", "blue"}, {"filter.0", "red", "filter.1", "blue"}, {"filter.0", "blue", "match-unfiltered", "true"}, {"match-unfiltered", "true"},
		} {
			b := s.connect("b")
			b.subscribe(0, First, 10, filter...)
			b.receive(3)
		}
	}},
}
