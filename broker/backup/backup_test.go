package backup

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

var update = flag.Bool("update", false, "rewrite the golden file of the current version")

func at(seconds int64) time.Time { return time.Unix(1_700_000_000+seconds, 123) }

func sampleHeader() Header {
	return Header{
		ID: [16]byte{1, 2, 3, 15: 16}, Created: at(0), Cluster: "shop", WarrenVersion: "1.2.3", Level: 3, VHost: "/", Queue: "",
		EstimatedMessages: 6, EstimatedBytes: 30, Definitions: []byte(`{"queues":[]}`),
	}
}

// sampleRecords has every type of record and sets every field.
func sampleRecords() []Record {
	plain := func(body string) queue.Message {
		return queue.Message{RoutingKey: "orders", Properties: []byte{0, 0}, Body: []byte(body), TTL: queue.NoTTL}
	}
	return []Record{
		&Omitted{VHost: "/", Name: "replies", Reason: "exclusive"},
		&Session{VHost: "/", ClientID: "sensor", User: "iot", Expiry: 3600, Disconnected: at(1), HasQueue: true,
			Shares: []mqttstate.Share{{Name: "workers", Filter: "a/#", Options: 1, ID: 7}}},
		&Retained{VHost: "/", Retained: mqttstate.Retained{Stored: at(2), Message: mqttstate.Message{
			Topic: "a/b", QoS: 1, Payload: []byte("21.5"), Properties: []byte{1, 1}, Expiry: 60, ClientID: "sensor"}}},
		&Queue{VHost: "/", Name: "orders", Kind: KindQueue, Paused: true, Captured: at(3), NextSeq: 10, Queued: 2, Scheduled: 1, DeadLettered: 1},
		&Message{State: Queued, Seq: 3, Enqueued: at(4), Returned: 2, Failed: 1, Delivered: true, Message: queue.Message{
			Exchange: "amq.topic", RoutingKey: "eu.\xff", Properties: []byte{8, 0, 5}, Body: []byte("first"), TTL: time.Minute,
			Extensions: queue.Extensions{}.Append(200, []byte("from a later version")), Blind: []string{"audit", ""},
			Priority: 5, HasPriority: true, Died: true, Hops: 2,
		}},
		&Message{State: Queued, Seq: 9, Enqueued: at(5), Message: queue.Message{}},
		&Message{State: Scheduled, Due: 1_800_000_000_000, Message: plain("later")},
		&Message{State: DeadLettered, Reason: queue.Expired, DeadLetteredAt: at(7), Enqueued: at(6), Message: plain("expired")},
		&Queue{VHost: "/", Name: "empty", Kind: KindStream, Captured: at(3), NextSeq: 1<<44 | 101},
		&Queue{VHost: "/", Name: "orders", Kind: KindDelayed, Captured: at(3), NextSeq: 2, Queued: 1},
		&Message{State: Queued, Seq: 1, Enqueued: at(8), Message: plain("delayed")},
		&Queue{VHost: "/", Name: "news", Kind: KindHistory, Captured: at(3), NextSeq: 1},
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// encode writes a backup. If split is set, it ends a block after each record.
func encode(t testing.TB, h Header, records []Record, split bool) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, h)
	must(t, err)
	for _, r := range records {
		must(t, w.Write(r))
		if split {
			must(t, w.Flush())
		}
	}
	must(t, w.Close())
	return file.Bytes()
}

func decode(in io.Reader) (h Header, records []Record, err error) {
	r, err := NewReader(in)
	if err != nil {
		return h, nil, err
	}
	for {
		record, err := r.Next()
		if err == io.EOF {
			return r.Header(), records, nil
		} else if err != nil {
			return h, records, err
		}
		if m, ok := record.(*Message); ok {
			c := *m
			c.Body, c.Properties, c.Extensions = bytes.Clone(m.Body), bytes.Clone(m.Properties), bytes.Clone(m.Extensions)
			record = &c
		}
		records = append(records, record)
	}
}

func checkDecodes(t *testing.T, in io.Reader, want []Record) {
	t.Helper()
	h, got, err := decode(in)
	must(t, err)
	if !reflect.DeepEqual(h, sampleHeader()) || len(got) != len(want) {
		t.Fatalf("read header %+v and %d records, want %d", h, len(got), len(want))
	}
	for i := range got {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("record %d is %.300v, want %.300v", i, fmt.Sprintf("%+v", got[i]), fmt.Sprintf("%+v", want[i]))
		}
	}
}

// Every future release must be able to read the golden file. Never change the file. Add a new file for a new format version.
func TestGoldenFileOfVersion1(t *testing.T) {
	const path = "testdata/version1.backup"
	written := encode(t, sampleHeader(), sampleRecords(), true)
	if *update {
		must(t, os.WriteFile(path, written, 0o644))
	}
	golden, err := os.ReadFile(path)
	must(t, err)
	checkDecodes(t, iotest.OneByteReader(bytes.NewReader(golden)), sampleRecords())
	if !bytes.Equal(written, golden) {
		t.Error("the encoding of version 1 has changed")
	}
	s, err := Verify(bytes.NewReader(golden))
	must(t, err)
	want := Totals{Queues: 4, Messages: 5, BodyBytes: 24, Retained: 1, Sessions: 1, Omitted: 1}
	if s.Totals != want || s.Bytes != int64(len(golden)) || len(s.Queues) != 4 || s.Queues[0].BodyBytes != 17 || len(s.Omitted) != 1 {
		t.Errorf("summary: %+v", s)
	}
}

func TestMessageCanSpanSeveralBlocks(t *testing.T) {
	sizes := []int{blockBytes - 150, 1, 200, 5 * maxBlockBytes, blockBytes, 3}
	records := []Record{&Queue{Kind: KindQueue, NextSeq: 100, Queued: uint64(len(sizes))}}
	for i, size := range sizes {
		records = append(records, &Message{State: Queued, Seq: uint64(i + 1), Message: queue.Message{Body: bytes.Repeat([]byte{byte(i), 7, 9}, size)[:size]}})
	}
	checkDecodes(t, bytes.NewReader(encode(t, sampleHeader(), records, false)), records)
}

// refusal runs Verify on an invalid file and returns the error.
func refusal(t *testing.T, file []byte) *Error {
	t.Helper()
	_, err := Verify(bytes.NewReader(file))
	e, ok := errors.AsType[*Error](err)
	if !ok {
		t.Fatalf("Verify returned %v, want an *Error", err)
	}
	return e
}

// blockOffsets returns the start offset of each block, followed by the file size.
func blockOffsets(file []byte) (offsets []int) {
	for at := preambleBytes; at < len(file); at += blockHeaderBytes + int(le.Uint32(file[at+8:])) {
		offsets = append(offsets, at)
	}
	return append(offsets, len(file))
}

func TestEveryTruncationIsRefused(t *testing.T) {
	file := encode(t, sampleHeader(), sampleRecords(), true)
	for n := range file {
		if e := refusal(t, file[:n]); e.Cause != ErrTruncated || e.Offset != int64(n) {
			t.Fatalf("first %d bytes: %v", n, e)
		}
	}
}

func TestEveryFlippedBitIsRefused(t *testing.T) {
	file := encode(t, sampleHeader(), sampleRecords(), true)
	offsets := blockOffsets(file)
	for bit := range 8 * len(file) {
		cause, offset := ErrCorrupt, 0
		if bit/8 < len(magic) {
			cause = ErrNotBackup
		} else if i, _ := slices.BinarySearch(offsets, bit/8+1); i > 0 {
			offset = offsets[i-1]
		}
		file[bit/8] ^= 1 << (bit % 8)
		if e := refusal(t, file); e.Cause != cause || e.Offset != int64(offset) {
			t.Fatalf("bit %d of byte %d: %v, want %v at byte %d", bit%8, bit/8, e, cause, offset)
		}
		file[bit/8] ^= 1 << (bit % 8)
	}
}

func TestMisplacedBlocksAreRefused(t *testing.T) {
	file := encode(t, sampleHeader(), sampleRecords(), true)
	h := sampleHeader()
	h.ID[0]++
	other := encode(t, h, sampleRecords(), true)
	o := blockOffsets(file)
	for i := 1; i+2 < len(o); i++ {
		before, block, next, rest := file[:o[i]], file[o[i]:o[i+1]], file[o[i+1]:o[i+2]], file[o[i+2]:]
		for _, c := range []struct {
			name, want string
			file       []byte
			offset     int
		}{
			{"missing", "missing", slices.Concat(before, next, rest), o[i]},
			{"repeated", "repeated", slices.Concat(before, block, block, next, rest), o[i+1]},
			{"swapped", "out of order", slices.Concat(before, next, block, rest), o[i]},
			{"from another backup", "checksum", slices.Concat(before, other[o[i]:]), o[i]},
			{"after the trailer", "after the trailer", slices.Concat(file, block[:i]), len(file)},
		} {
			if e := refusal(t, c.file); e.Cause != ErrCorrupt || e.Offset != int64(c.offset) || !strings.Contains(e.Detail, c.want) {
				t.Errorf("block %d %s: %v, want %q at byte %d", i, c.name, e, c.want, c.offset)
			}
		}
	}
}

// framed wraps arbitrary data in blocks with valid checksums.
func framed(data []byte) []byte {
	var file bytes.Buffer
	b := newBlockWriter(&file, Version)
	b.write(data)
	b.flush()
	return file.Bytes()
}

// unchecked encodes records without validating them.
func unchecked(records ...Record) (data []byte) {
	for _, r := range records {
		var c coder
		r.code(&c)
		data = le.AppendUint32(append(data, byte(r.recordType())), uint32(len(c.buf)+len(c.rest)))
		data = slices.Concat(data, c.buf, c.rest)
	}
	return data
}

func TestInvalidRecordsAreRefusedByReaderAndWriter(t *testing.T) {
	h := new(sampleHeader())
	two := &Queue{Name: "q", Kind: KindQueue, NextSeq: 5, Queued: 2}
	queued := func(seq uint64) *Message { return &Message{State: Queued, Seq: seq} }
	for _, c := range []struct {
		want    string
		records []Record
	}{
		{"exactly one header", []Record{h}},
		{"outside a queue's section", []Record{queued(1)}},
		{"outside a queue's section", []Record{two, queued(1), queued(2), queued(3)}},
		{"only 1 of its 2 messages", []Record{two, queued(1), &Omitted{}}},
		{"only 1 of its 2 messages", []Record{two, queued(1), &Totals{Queues: 1, Messages: 1}}},
		{"sequence number 2", []Record{two, queued(2), queued(2)}},
		{"sequence number 5", []Record{two, queued(5)}},
		{"has state 2 instead of 1", []Record{two, &Message{State: Scheduled}}},
		{"the trailer counts", []Record{&Totals{Retained: 1}}},
		{"invalid field", []Record{&Queue{Kind: 9, NextSeq: 1}}},
		{"invalid field", []Record{&Queue{Kind: KindQueue}}},
		{"invalid field", []Record{two, &Message{State: Queued, Seq: 1, Message: queue.Message{Extensions: queue.Extensions{9, 5}}}}},
	} {
		if e := refusal(t, framed(unchecked(append([]Record{h}, c.records...)...))); e.Cause != ErrCorrupt || !strings.Contains(e.Detail, c.want) {
			t.Errorf("Reader: %v, want %q", e, c.want)
		}
		w, err := NewWriter(io.Discard, *h)
		must(t, err)
		for _, r := range c.records {
			err = w.Write(r)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) || w.Close() == nil {
			t.Errorf("Writer: %v, want %q and no trailer", err, c.want)
		}
	}
}

func TestVerifyRejectsInvalidBackups(t *testing.T) {
	h, empty := new(sampleHeader()), &Queue{Name: "q", Kind: KindQueue, NextSeq: 1}
	for want, file := range map[string][]byte{
		`not a Warren backup at byte 0: it starts with "{}"`: []byte("{}"),
		"decompress it with gunzip":                          []byte("\x1f\x8b\x08"),
		"decompress it with unzstd":                          []byte("\x28\xb5\x2f\xfd"),
		"it has version 3":                                   appendChecksum(le.AppendUint32([]byte(magic), 3)),
		"exactly one header":                                 framed(unchecked(empty)),
		"unknown record type 99":                             framed(append(unchecked(h), 99, 0, 0, 0, 0)),
		"after the trailer":                                  framed(append(unchecked(h, &Totals{}), 0)),
		"not valid JSON":                                     encode(t, Header{}, nil, false),
		"two sections":                                       encode(t, *h, []Record{empty, empty}, false),
	} {
		if e := refusal(t, file); !strings.Contains(e.Error(), want) {
			t.Errorf("got %v, want %q", e, want)
		}
	}
}

func TestBogusLengthsDoNotCauseLargeAllocations(t *testing.T) {
	hugeBlock := appendChecksum(le.AppendUint32(le.AppendUint32(le.AppendUint64(nil, uint64(preambleBytes)), 1<<31), crc32.Checksum(nil, castagnoli)))
	hugeList := append(unchecked(&Session{})[:recordHeaderBytes+6], 0xff, 0xff, 0x3f)
	le.PutUint32(hugeList[1:], 9)
	for want, file := range map[string][]byte{
		"block length":     append(framed(nil), hugeBlock...),
		"record length":    framed(le.AppendUint32([]byte{byte(typeHeader)}, MaxRecordBytes+1)),
		"is truncated":     framed(append(le.AppendUint32([]byte{byte(typeHeader)}, MaxRecordBytes), 1, 2, 3)),
		"an invalid field": framed(hugeList),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		e := refusal(t, file)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 1<<20 || !strings.Contains(e.Error(), want) {
			t.Errorf("%v after allocating %d bytes, want %q", e, allocated, want)
		}
	}
}

func TestAnAbortedBackupReportsItsReason(t *testing.T) {
	var file bytes.Buffer
	w, err := NewWriter(&file, sampleHeader())
	must(t, err)
	must(t, w.Write(&Queue{Kind: KindQueue, NextSeq: 9, Queued: 3}))
	must(t, w.Abort("node n2 is unreachable"))
	if w.Close() == nil {
		t.Error("Close succeeded after Abort")
	}
	if e := refusal(t, file.Bytes()); e.Cause != ErrFailed || e.Detail != "node n2 is unreachable" {
		t.Errorf("got %v", e)
	}
}

func TestUnderlyingReadErrorsArePreserved(t *testing.T) {
	file := encode(t, sampleHeader(), sampleRecords(), true)
	for _, n := range []int{0, 100, len(file)} {
		_, err := Verify(io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(os.ErrClosed)))
		if !errors.Is(err, os.ErrClosed) {
			t.Errorf("after %d bytes: %v", n, err)
		}
	}
}

// FuzzReader reads each input twice: as a file, and wrapped in valid blocks. The wrapping gets random input past the checksums.
func FuzzReader(f *testing.F) {
	f.Add(encode(f, sampleHeader(), sampleRecords(), true))
	f.Add(encode(f, sampleHeader(), sampleRecords(), false)[preambleBytes+blockHeaderBytes:])
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := Verify(bytes.NewReader(data)); err != nil {
			refusal(t, data)
		}
		file := framed(data)
		if h, records, err := decode(bytes.NewReader(file)); err == nil && !bytes.Equal(encode(t, h, records, false), file) {
			t.Fatalf("accepted data that encodes differently: %x", data)
		}
	})
}
