//go:build system

package stream

import (
	"encoding/json"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	. "github.com/warrenmq/warren/test/streamclient"
)

// noteAPI records the given fields of each object that an HTTP API route lists.
func (s *script) noteAPI(path string, fields ...string) {
	_, body := s.API("GET", path, "")
	if body[0] != '[' {
		body = []byte("[" + string(body) + "]")
	}
	var objects []map[string]json.RawMessage
	s.Check(json.Unmarshal(body, &objects))
	for _, object := range objects {
		line := path
		for _, field := range fields {
			var value any
			s.Check(json.Unmarshal(object[field], &value))
			sorted, err := json.Marshal(value)
			s.Check(err)
			line += " " + field + "=" + string(sorted)
		}
		s.Notef("%s", line)
	}
}

var streamScenarios = []scenario{
	{"create and delete", func(s *script) {
		a := s.connect("a")
		a.call(Create, "$s", Map{})
		s.Queue("$s")
		a.call(Create, "$s", Map{})
		a.call(Create, "$s", Map{"max-age", "1h"})
		a.call(Metadata, []string{"$s", "$missing"})
		a.call(Metadata, []string{})
		a.call(Delete, "$s")
		a.call(Delete, "$s")
		a.call(Metadata, []string{"$s"})
	}},
	{"create with arguments", func(s *script) {
		a := s.connect("a")
		arguments := Map{"max-length-bytes", "1000000", "max-age", "7D", "stream-max-segment-size-bytes", "50000", "initial-cluster-size", "1"}
		a.call(Create, "$s", arguments)
		a.call(Create, "$s", arguments)
		s.Queue("$s")
		a.call(Create, "$t", Map{"queue-leader-locator", "least-leaders", "stream-filter-size-bytes", "32", "unknown", "1"})
		s.Queue("$t")
		a.call(Create, "$u", Map{"stream-initial-offset", "5"})
		s.Queue("$u")
	}},
	{"create with invalid names", func(s *script) {
		a := s.connect("a")
		for _, name := range []string{"", "amq.$s", strings.Repeat("n", 256)} {
			a.call(Create, name, Map{})
		}
	}},
	{"create with invalid arguments", func(s *script) {
		for i, arguments := range []Map{
			{"max-age", "soon"}, {"max-length-bytes", "-1"}, {"max-length-bytes", "many"}, {"initial-cluster-size", "0"},
			{"queue-leader-locator", "nowhere"}, {"stream-filter-size-bytes", "15"}, {"stream-filter-size-bytes", "256"},
			{"stream-max-segment-size-bytes", "4000000000"},
		} {
			s.connect("a").call(Create, "$s"+show(i), arguments)
		}
	}},
	{"queue that is not a stream", func(s *script) {
		_, err := s.AMQP().QueueDeclare(s.Expand("$s"), true, false, false, false, nil)
		s.Check(err)
		a := s.connect("a")
		a.call(Create, "$s", Map{})
		a.call(Delete, "$s")
		a.call(Metadata, []string{"$s"})
		a.call(DeclarePublisher, uint8(0), "", "$s")
		a.subscribe(0, First, 1)
		a.call(StreamStats, "$s")
		a.call(QueryOffset, "r", "$s")
		a.call(QueryPublisherSequence, "r", "$s")
	}},
	{"permissions", func(s *script) {
		s.withStream()
		for _, p := range []*peer{s.connectAs("write", "", ".*", ""), s.connectAs("read", "", "", ".*"), s.connectAs("configure", ".*", "", "")} {
			p.call(DeclarePublisher, uint8(0), "", "$s")
			p.call(QueryPublisherSequence, "r", "$s")
			p.subscribe(0, First, 1)
			p.call(StreamStats, "$s")
			p.send(StoreOffset, p.name, "$s", uint64(0))
			p.call(QueryOffset, "other", "$s")
			p.call(Metadata, []string{"$s"})
			p.call(Create, "$t", Map{})
			p.call(Delete, "$t")
		}
		s.connect("b").call(QueryOffset, "configure", "$s")
	}},
	{"deletion while in use", func(s *script) {
		a, b := s.withStream(), s.connect("b")
		b.subscribe(3, First, 1)
		s.connect("c").call(Delete, "$s")
		a.expect(MetadataUpdate)
		b.expect(MetadataUpdate)
		a.publish(0, message(1, "x"))
		a.call(DeletePublisher, uint8(0))
		b.call(Unsubscribe, uint8(3))
		a.call(Create, "$s", Map{})
		a.call(DeclarePublisher, uint8(0), "", "$s")
		b.subscribe(3, First, 1)
		a.chunks("new")
		b.receive(0)
	}},
	{"deletion by a connection that uses the stream", func(s *script) {
		a := s.withStream()
		a.subscribe(0, First, 1)
		a.call(Delete, "$s")
		a.expect(MetadataUpdate)
		a.quiet()
	}},
	{"statistics", func(s *script) {
		a := s.withStream()
		a.call(StreamStats, "$missing")
		a.call(StreamStats, "$s")
		a.chunks("x", "y")
		a.subscribe(0, First, 10)
		a.receive(1)
		a.call(StreamStats, "$s")
	}},
	{"super stream", func(s *script) {
		a := s.connect("a")
		partitions, keys := []string{"$z", "$y", "$x"}, []string{"k0", "k1", "k2"}
		a.call(CreateSuperStream, "$super", partitions, keys, Map{"max-age", "1h"})
		a.call(CreateSuperStream, "$super", partitions, keys, Map{"max-age", "1h"})
		s.noteAPI("exchanges/%2F/$super", "type", "durable", "arguments")
		s.noteAPI("bindings/%2F/e/$super/q/$y", "routing_key", "arguments")
		s.Queue("$y")
		a.call(Partitions, "$super")
		a.call(Route, "k1", "$super")
		a.call(Route, "other", "$super")
		a.call(DeleteSuperStream, "$super")
		a.call(DeleteSuperStream, "$super")
		a.call(Partitions, "$super")
		a.call(Route, "k1", "$super")
		a.call(Metadata, partitions)
	}},
	{"invalid super streams", func(s *script) {
		a := s.withStream()
		a.call(CreateSuperStream, "$a", []string{"$x", "$y"}, []string{"0"}, Map{})
		a.call(CreateSuperStream, "$b", []string{"$x", "$x"}, []string{"0", "1"}, Map{})
		a.call(CreateSuperStream, "$c", []string{"$x", "$s"}, []string{"0", "1"}, Map{})
		a.call(CreateSuperStream, "$d", []string{"$x"}, []string{"0"}, Map{"queue-leader-locator", "nowhere"})
		a.call(CreateSuperStream, "$e", []string{"$x", "amq.$y"}, []string{"0", "1"}, Map{})
		a.call(CreateSuperStream, "amq.$f", []string{"$x"}, []string{"0"}, Map{})
		a.call(CreateSuperStream, "", []string{"$x"}, []string{"0"}, Map{})
		a.call(Metadata, []string{"$s", "$x"})
		a.call(Partitions, "$c")
		a.call(Partitions, "$d")
	}},
	{"super stream without partitions", func(s *script) { s.connect("a").call(CreateSuperStream, "$super", []string{}, []string{}, Map{}) }},
	{"super stream with a repeated binding key", func(s *script) {
		s.connect("a").call(CreateSuperStream, "$super", []string{"$x", "$y"}, []string{"k", "k"}, Map{})
	}},
	{"super stream permissions", func(s *script) {
		for _, p := range []*peer{
			s.connectAs("a", "super", ".*", ".*"), s.connectAs("b", ".*", "super", ".*"), s.connectAs("c", ".*", ".*", "part"),
			s.connectAs("d", ".*", "part", "super"),
		} {
			p.call(CreateSuperStream, "$super", []string{"$part"}, []string{"0"}, Map{})
		}
		e := s.connectAs("e", "super", "", "")
		e.call(Partitions, "$super")
		e.call(Route, "0", "$super")
		e.call(DeleteSuperStream, "$super")
	}},
	{"super stream declared over AMQP", func(s *script) {
		a, ch := s.connect("a"), s.AMQP()
		s.Check(ch.ExchangeDeclare(s.Expand("$super"), "direct", true, false, false, false, nil))
		a.call(Partitions, "$super")
		for i, order := range []any{"10", int32(2), "1", int64(0)} {
			name := s.Expand("$p" + show(i))
			a.must(Create, name, Map{})
			s.Check(ch.QueueBind(name, show(i), s.Expand("$super"), false, amqp.Table{"x-stream-partition-order": order}))
		}
		a.call(Partitions, "$super")
		a.call(Route, "2", "$super")
	}},
}
