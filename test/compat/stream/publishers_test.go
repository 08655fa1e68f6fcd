//go:build system

package stream

import (
	"bytes"
	"compress/gzip"
	"strings"

	. "github.com/warrenmq/warren/test/streamclient"
)

// records returns the uncompressed data of a sub-batch.
func records(bodies ...string) (data []byte) {
	for _, body := range bodies {
		data = append(data, Encode([]byte(body))...)
	}
	return data
}

func (s *script) gzip(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(data)
	s.Check(err)
	s.Check(w.Close())
	return b.Bytes()
}

var publisherScenarios = []scenario{
	{"declare and delete publishers", func(s *script) {
		a := s.withStream()
		a.call(DeclarePublisher, uint8(0), "", "$s")
		a.call(DeclarePublisher, uint8(1), "", "$missing")
		a.call(DeclarePublisher, uint8(255), "r", "$s")
		a.call(DeclarePublisher, uint8(2), "r", "$s")
		a.call(DeclarePublisher, uint8(3), strings.Repeat("r", 255), "$s")
		a.call(DeclarePublisher, uint8(4), strings.Repeat("r", 256), "$s")
		a.must(Create, "$t", Map{})
		a.call(DeclarePublisher, uint8(5), "r", "$t")
		a.call(DeletePublisher, uint8(255))
		a.call(DeletePublisher, uint8(255))
		a.publish(255, message(1, "x"), message(2, "y"))
		a.call(DeclarePublisher, uint8(255), "r", "$s")
	}},
	{"bytes survive exactly", func(s *script) {
		a := s.withStream()
		a.publish(0, message(7, "\x00\xff not AMQP"), message(7, "same ID"), message(1<<64-1, "\x00\x53\x75\xb0\x00\x00\x00\x01x"))
		a.subscribe(0, First, 10)
		a.receive(2)
	}},
	{"empty message", func(s *script) {
		a := s.withStream()
		a.publish(0, message(1, ""), message(2, "x"))
		a.subscribe(0, First, 10)
		a.receive(0)
	}},
	{"Publish without entries", func(s *script) {
		a := s.withStream()
		a.send(Publish, uint8(0), uint32(0))
		a.outcome()
	}},
	{"truncated Publish", func(s *script) {
		a := s.withStream()
		a.send(Publish, uint8(0), uint32(1), uint64(1), uint32(100), Raw("x"))
		a.outcome()
	}},
	{"deduplication", func(s *script) {
		a := s.withStream()
		a.call(QueryPublisherSequence, "r", "$s")
		a.call(QueryPublisherSequence, "r", "$missing")
		a.must(DeclarePublisher, uint8(1), "r", "$s")
		a.publish(1, message(0, "zero"))
		a.publish(1, message(0, "zero again"))
		a.publish(1, message(5, "five"), message(3, "three"), message(6, "six"))
		a.call(QueryPublisherSequence, "r", "$s")
		b := s.connect("b")
		b.call(DeclarePublisher, uint8(1), "r", "$s")
		b.publish(1, message(6, "six again"), message(8, "eight"))
		a.redeclare = func() { a.must(DeclarePublisher, uint8(1), "r", "$s") }
		a.publish(1, message(7, "seven"), message(9, "nine"))
		b.call(QueryPublisherSequence, "r", "$s")
		b.subscribe(0, First, 10)
		b.receive(4)
	}},
	{"sub-batches", func(s *script) {
		a := s.withStream()
		data := records("x", "y", "z")
		compressed := s.gzip(data)
		a.must(DeclarePublisher, uint8(1), "r", "$s")
		a.publish(1, subBatch(1, 0, 3, len(data), data), subBatch(1, 0, 3, len(data), data), subBatch(2, 1, 3, len(data), compressed), message(3, "after"))
		a.call(QueryPublisherSequence, "r", "$s")
		a.subscribe(0, First, 10)
		a.receive(6)
	}},
	{"start inside a sub-batch", func(s *script) {
		a := s.withStream()
		data := records("x", "y", "z")
		compressed := s.gzip(data)
		a.publish(0, subBatch(1, 1, 3, len(data), compressed))
		a.subscribe(0, Offset(2), 1)
		_, c := a.chunk()
		s.Notef("first offset %d, same bytes: %t", c.Entries[0].Offset, bytes.Equal(c.Entries[0].Data, compressed))
	}},
	{"invalid sub-batches", func(s *script) {
		a := s.withStream()
		data := records("x", "y")
		a.publish(0, subBatch(1, 1, 2, len(data), []byte("not gzip")))
		a.publish(0, subBatch(2, 0, 3, len(data), data))
		a.publish(0, subBatch(3, 7, 2, len(data), data))
		a.outcome()
	}},
}
