package backup

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/workerstate"
)

// stateRecords has everything that version 2 adds.
func stateRecords() []Record {
	stamp := mqttstate.RestoredStamp(queue.ProducerID{1, 2}, 5)
	return []Record{
		&Checkpoint{Key: workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: "s"}, StreamVHost: "/", Stream: "empty", Data: []byte("{}")},
		&Session{VHost: "/", ClientID: "meter", Expiry: 60, Exchanges: &mqttstate.Exchanges{
			Producer: stamp.Producer, NextNumber: 6, Inbound: []mqttstate.Inbound{{PacketID: 300, Number: stamp.Number}},
			Released: []mqttstate.Delivery{{Seq: 7}}, Pinned: []mqttstate.Pinned{{Delivery: mqttstate.Delivery{Seq: 8}, QoS: 2}},
		}},
		&Queue{VHost: "/", Name: "once", Kind: KindQueue, NextSeq: 1, DeduplicationRecords: 2},
		&Window{ExchangeSerial: 4, Exchange: "x", Header: "id", Entries: bytes.Repeat([]byte{7}, 2*queue.WindowEntryBytes)},
		&Stamps{Stored: []queue.StoredStamp{stamp}},
	}
}

func encodeVersion(version uint32, h Header, records ...Record) ([]byte, error) {
	var file bytes.Buffer
	w, err := NewWriterVersion(&file, h, version)
	for i := 0; err == nil && i < len(records); i++ {
		err = w.Write(records[i])
	}
	if err == nil {
		err = w.Close()
	}
	return file.Bytes(), err
}

func TestGoldenFileOfVersion2(t *testing.T) {
	const path = "testdata/version2.backup"
	records := append(stateRecords(), sampleRecords()...)
	written, err := encodeVersion(Version2, sampleHeader(), records...)
	must(t, err)
	if *update {
		must(t, os.WriteFile(path, written, 0o644))
	}
	golden, err := os.ReadFile(path)
	must(t, err)
	checkDecodes(t, bytes.NewReader(golden), records)
	if !bytes.Equal(written, golden) {
		t.Error("the encoding of version 2 has changed")
	}
}

func TestSessionKeepsItsReplayNotes(t *testing.T) {
	x := &mqttstate.Exchanges{NextNumber: 1, Replay: []mqttstate.ReplayNote{{Number: 3, Data: "\xff\x00note"}}}
	records := []Record{&Session{VHost: "/", ClientID: "c", Exchanges: x}}
	written, err := encodeVersion(Version2, sampleHeader(), records...)
	must(t, err)
	checkDecodes(t, bytes.NewReader(written), records)
}

// streamRecords has a stream with a sub-batch at the sequence numbers 5 to 7, a message after it, an offset and a publisher.
func streamRecords() []Record {
	subBatch := queue.StreamEntry{Publisher: []byte("p"), ID: 4, Records: 3, Codec: 1, Uncompressed: 30}
	return []Record{
		&Queue{VHost: "/", Name: "s", Kind: KindStream, NextSeq: 9, Queued: 4, DeduplicationRecords: 1},
		&Message{State: Queued, Seq: 5, Message: queue.Message{Body: []byte("gzip"), TTL: queue.NoTTL, Extensions: subBatch.AppendTo(nil)}},
		&Message{State: Queued, Seq: 8, Message: queue.Message{Body: []byte("plain"), TTL: queue.NoTTL}},
		&Tracking{Offsets: []queue.NamedValue{{Name: "c", Value: 6}}, Publishers: []queue.NamedValue{{Name: "p", Value: 4}}},
	}
}

func TestSubBatchCountsOncePerRecord(t *testing.T) {
	written, err := encodeVersion(Version2, sampleHeader(), streamRecords()...)
	must(t, err)
	checkDecodes(t, bytes.NewReader(written), streamRecords())
	for want, damage := range map[string]func(section *Queue, subBatch, next *Message, tracking *Tracking){
		"exceeds the 2 queued":      func(q *Queue, _, _ *Message, _ *Tracking) { q.Queued = 2 },
		"7 in stream":               func(_ *Queue, _, next *Message, _ *Tracking) { next.Seq = 7 },
		"is not between 1 and 6":    func(_ *Queue, subBatch, _ *Message, _ *Tracking) { subBatch.Seq = 7 },
		"12 has an invalid field":   func(_ *Queue, _, _ *Message, tracking *Tracking) { tracking.Offsets[0].Name = "" },
		"outside a queue's section": func(q *Queue, _, _ *Message, _ *Tracking) { q.DeduplicationRecords = 0 },
	} {
		r := streamRecords()
		damage(r[0].(*Queue), r[1].(*Message), r[2].(*Message), r[3].(*Tracking))
		if _, err := encodeVersion(Version2, sampleHeader(), r...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestVersion1RejectsStreamEntries(t *testing.T) {
	r := streamRecords()[:3]
	r[0].(*Queue).DeduplicationRecords = 0
	if _, err := encodeVersion(Version, sampleHeader(), r...); err == nil {
		t.Error("wrote a sub-batch")
	}
}

func TestVersion1RejectsVersion2Records(t *testing.T) {
	for _, r := range stateRecords() {
		w, err := NewWriter(io.Discard, sampleHeader())
		must(t, err)
		if w.Write(r) == nil {
			t.Errorf("wrote %+v", r)
		}
	}
}

func TestWriterRejectsMissingOrMisplacedOrInvalidDeduplicationRecords(t *testing.T) {
	one := &Queue{Kind: KindQueue, NextSeq: 1, DeduplicationRecords: 1}
	for want, records := range map[string][]Record{
		"lacks 1":       {one},
		"outside":       {one, &Stamps{}, &Window{}},
		"only 0 of its": {&Queue{Kind: KindQueue, NextSeq: 2, Queued: 1, DeduplicationRecords: 1}, &Window{}},
		"invalid field": {one, &Window{Entries: []byte{1}}},
	} {
		if _, err := encodeVersion(Version2, sampleHeader(), records...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzVersion2(f *testing.F) {
	for _, records := range [][]Record{stateRecords(), streamRecords()} {
		seed, err := encodeVersion(Version2, sampleHeader(), records...)
		must(f, err)
		f.Add(seed[preambleBytes+blockHeaderBytes:])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var file bytes.Buffer
		b := newBlockWriter(&file, Version2)
		b.write(data)
		b.flush()
		h, records, err := decode(bytes.NewReader(file.Bytes()))
		if err != nil {
			return
		}
		if again, err := encodeVersion(Version2, h, records...); err != nil || !bytes.Equal(again, file.Bytes()) {
			t.Fatalf("accepted data that encodes differently (%v): %x", err, data)
		}
	})
}
