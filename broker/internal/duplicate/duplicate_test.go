package duplicate

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

func encode10(annotated bool, body string) (b []byte) {
	if annotated {
		var mark int
		b, mark = wire10.BeginMap(wire10.AppendDescriptor(b, wire10.CodeMessageAnnotations))
		b = wire10.EndMap(wire10.AppendString(wire10.AppendSymbol(b, "x-own"), "kept"), mark, 1)
	}
	return wire10.AppendBinary(wire10.AppendDescriptor(b, wire10.CodeData), body)
}

func entry(body []byte) queue.Message {
	return queue.Message{Body: body, TTL: queue.NoTTL, Extensions: new(queue.StreamEntry).AppendTo(nil)}
}

func TestEveryProtocolSeesTheMarkOnceInEveryStoredFormat(t *testing.T) {
	stored10 := entry(encode10(true, "body"))
	streamentry.Open(&stored10, "s")
	for name, c := range map[string]struct {
		m         queue.Message
		annotated bool
	}{
		"AMQP 0-9-1":             {m: queue.Message{Properties: []byte{0, 0}, Body: []byte("body")}},
		"AMQP 1.0":               {stored10, true},
		"stream entry":           {m: entry(encode10(false, "body"))},
		"annotated stream entry": {entry(encode10(true, "body")), true},
	} {
		m := Mark(Mark(c.m))
		as10 := streamentry.AppendMessage(nil, &m)
		sections, err := wire10.ScanMessage(as10)
		if err != nil || bytes.Count(sections.MessageAnnotations, []byte(Header)) != 1 || !bytes.Equal(sections.Bare, encode10(false, "body")) ||
			bytes.Contains(sections.MessageAnnotations, []byte("kept")) != c.annotated {
			t.Errorf("%s: an AMQP 1.0 client gets %q, error %v", name, as10, err)
		}
		streamentry.Open(&m, "s")
		if format10.To091(&m, 1<<16); bytes.Count(m.Properties, []byte(Header+"t\x01")) != 1 || string(m.Body) != "body" {
			t.Errorf("%s: an AMQP 0-9-1 client gets the properties %q and the body %q", name, m.Properties, m.Body)
		}
	}
}

func TestAnEntryThatIsNotAMQPStaysAsItIs(t *testing.T) {
	if m := Mark(entry([]byte("raw"))); string(m.Body) != "raw" {
		t.Errorf("the body is %q", m.Body)
	}
}

func TestACompressedSubBatchIsSplitIntoItsRecords(t *testing.T) {
	records := [][]byte{encode10(false, "a"), encode10(true, "b")}
	var plain []byte
	for _, r := range records {
		plain = append(binary.BigEndian.AppendUint32(plain, uint32(len(r))), r...)
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	if _, err := w.Write(plain); errors.Join(err, w.Close()) != nil {
		t.Fatal("cannot compress")
	}
	batch := queue.StreamEntry{
		Records: 2, Codec: streamentry.Gzip, Uncompressed: uint32(len(plain)), Filter: []byte("f"), HasFilter: true, Publisher: []byte("p"),
	}
	got := Split(queue.Message{Body: compressed.Bytes(), Extensions: batch.AppendTo(nil)})
	if len(got) != len(records) {
		t.Fatalf("got %d messages", len(got))
	}
	for i, m := range got {
		if !bytes.Equal(m.Body, records[i]) || m.Validate() != nil || m.IsSubBatch() || string(streamentry.FilterValue(&m)) != "f" {
			t.Errorf("record %d is %+v", i, m)
		}
	}
}
