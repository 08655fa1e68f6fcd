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
	seed, err := encodeVersion(Version2, sampleHeader(), stateRecords()...)
	must(f, err)
	f.Add(seed[preambleBytes+blockHeaderBytes:])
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
