package streamfile

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

const testTime = int64(1e18)

func streamMessage(e queue.StreamEntry, body []byte) queue.Message {
	return queue.Message{TTL: queue.NoTTL, Properties: []byte{0, 0}, Body: body, Extensions: e.AppendTo(nil)}
}

// runOf returns the messages as one run of the log.
func runOf(t testing.TB, first uint64, at int64, messages ...queue.Message) queue.StreamChunk {
	var b queue.Builder
	for i := range messages {
		b.Add([]queue.ID{testQueue}, &messages[i])
	}
	count := uint32(b.Ordinals())
	run, err := queue.ReadChunk(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1), 0, first, count, math.MaxInt)
	check(t, err)
	run.At = at
	return run
}

// sampleRuns returns runs of the stream protocol, of another protocol, and of both, with some unused sequence numbers between them.
func sampleRuns(t testing.TB, seed uint64, n int) (runs []queue.StreamChunk) {
	source := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	rng := rand.New(source)
	next, at := uint64(testFirst), testTime
	for range n {
		var messages []queue.Message
		kind := rng.IntN(5)
		for i := range 1 + rng.IntN(1<<rng.IntN(7)) {
			body := make([]byte, rng.IntN(1<<rng.IntN(13)))
			source.Read(body)
			m := streamMessage(queue.StreamEntry{}, body)
			switch {
			case kind == 0 || (kind == 1 && i == 1):
				m = queue.Message{TTL: queue.NoTTL, RoutingKey: "key", Body: body}
			case kind == 2:
				e := queue.StreamEntry{Publisher: []byte("p"), ID: next + uint64(i), Filter: body[:min(len(body), 1)], HasFilter: true}
				m = streamMessage(e, body)
			case kind == 3 && i%3 == 0:
				m = streamMessage(queue.StreamEntry{Records: 4, Codec: 1, Uncompressed: 99}, body)
			}
			messages = append(messages, m)
		}
		runs = append(runs, runOf(t, next, at, messages...))
		next, at = runs[len(runs)-1].Next()+uint64(rng.IntN(10)/9*7), at+1+rng.Int64N(1e6)
	}
	return runs
}

// writeRuns writes a file as a replica does. With a part size, it passes each run in parts.
func writeRuns(t testing.TB, s *Store, format byte, runs []queue.StreamChunk, partBytes int) queue.Segment {
	t.Helper()
	last := runs[len(runs)-1]
	w, err := s.CreateFor(testGroup, &queue.Segment{
		Queue: testQueue, First: runs[0].First, Last: last.Next() - 1, Oldest: runs[0].At, Newest: last.At, Chunked: format == format2,
	})
	check(t, err)
	for _, run := range runs {
		w.SkipTo(run.First)
		for partBytes > 0 {
			part, rest, err := cutChunk(run, partBytes, true)
			check(t, err)
			if rest.Count == 0 {
				break
			}
			check(t, w.AppendPart(&part))
			run = rest
		}
		check(t, w.Append(&run))
	}
	segment, err := w.Finish()
	check(t, errors.Join(err, w.Close()))
	return segment
}

func contentOf(t testing.TB, s *Store, segment *queue.Segment) []byte {
	content := make([]byte, segment.Size)
	check(t, s.ReadRaw(IDOf(testGroup, segment), content, 0))
	return content
}

// readWhole reads as the stream protocol does. It returns the chunks before an error too.
func readWhole(s *Store, id ID, from uint64) ([]queue.StreamChunk, error) {
	into := queue.StreamBuffer{Whole: true}
	for ; from <= id.Last; from = into.Chunks[len(into.Chunks)-1].Next() {
		if err := s.Read(id, from, &into, 64<<10); err != nil {
			return into.Chunks, err
		}
	}
	return into.Chunks, nil
}

// sameChunks compares chunks of any form with chunks in message form.
func sameChunks(got, want []queue.StreamChunk) bool {
	return slices.EqualFunc(got, want, func(a, b queue.StreamChunk) bool {
		a, err := a.ToMessages(make([]byte, a.MessageBytes()))
		return err == nil && a.First == b.First && a.Count == b.Count && a.At == b.At && bytes.Equal(a.Data, b.Data)
	})
}

func TestEachRunIsOneChunk(t *testing.T) {
	s, runs := openStore(t, memfs.New(1), Config{}), sampleRuns(t, 1, 150)
	segment := writeRuns(t, s, format2, runs, 0)
	id := IDOf(testGroup, &segment)
	check(t, s.Verify(id, nil))
	for i, run := range runs {
		got, err := readWhole(s, id, run.Next()-1)
		if err != nil || !sameChunks(got[:1], runs[i:i+1]) || len(got) != len(runs)-i {
			t.Fatalf("reading from the end of run %d returned other chunks, or failed: %v", i, err)
		}
		if wire, ok := run.ToWire(nil, nil); ok != (got[0].Entries > 0) || wire.CRC != got[0].CRC {
			t.Fatalf("run %d has %d entries and the CRC %x, want %d and %x", i, got[0].Entries, got[0].CRC, wire.Entries, wire.CRC)
		}
		if seq, found, err := s.Seek(id, id.First, run.At); !found || err != nil || seq > run.First || (i > 0 && seq < runs[i-1].Next()) {
			t.Fatalf("Seek to run %d = %d, %v, %v; want %d", i, seq, found, err, run.First)
		}
		checkMessageForm(t, s, id, run)
	}
}

// checkMessageForm reads each entry of a run as the other protocols do.
func checkMessageForm(t *testing.T, s *Store, id ID, run queue.StreamChunk) {
	t.Helper()
	for run.Count > 0 {
		entry, rest, err := cutChunk(run, 0, true)
		check(t, err)
		e, err := s.Entry(id, entry.Next()-1)
		if err != nil || e.First != entry.First || e.At != entry.At || !bytes.Equal(e.Encoded, entry.Data) {
			t.Fatalf("Entry(%d) = message %d at %d, %v", entry.Next()-1, e.First, e.At, err)
		}
		reserved := 0
		into := queue.StreamBuffer{Reserve: func(n int) error { reserved += n; return nil }}
		check(t, s.Read(id, entry.Next()-1, &into, 1))
		wire := slices.ContainsFunc(into.Chunks, func(c queue.StreamChunk) bool { return c.Entries > 0 })
		if wire || !sameChunks(into.Chunks[:1], []queue.StreamChunk{run}) || reserved < len(run.Data) {
			t.Fatalf("a read from %d starts at %d, or is not in message form", entry.Next()-1, into.Chunks[0].First)
		}
		run = rest
	}
}

func TestLargeRunsAreSplitTheSameWayHoweverTheyAreRead(t *testing.T) {
	of := func(n, size int) []queue.Message {
		return slices.Repeat([]queue.Message{streamMessage(queue.StreamEntry{}, make([]byte, size))}, n)
	}
	runs := []queue.StreamChunk{
		runOf(t, 1, testTime, slices.Concat(of(25, 100<<10), of(1, 2<<20), of(2, 10))...),
		runOf(t, 29, testTime, of(70_000, 0)...),
	}
	s := openStore(t, memfs.New(1), Config{})
	segment := writeRuns(t, s, format2, runs, 0)
	for _, partBytes := range []int{1, 250 << 10, 1 << 20} {
		if other := writeRuns(t, s, format2, runs, partBytes); other != segment {
			t.Errorf("parts of %d bytes became %+v, want %+v", partBytes, other, segment)
		}
	}
	chunks, err := readWhole(s, IDOf(testGroup, &segment), 1)
	check(t, err)
	var got []string
	for _, c := range chunks {
		got = append(got, fmt.Sprint(c.Count, "/", c.Entries))
	}
	if want := []string{"10/10", "10/10", "5/5", "1/0", "2/2", "70000/0"}; !slices.Equal(got, want) {
		t.Errorf("the chunks have the counts and entries %v, want %v", got, want)
	}
	if chunks, err = readToEnd(s, IDOf(testGroup, &segment), 1, 1); err != nil || !sameMessages(chunks, runs) {
		t.Errorf("the messages have changed, or are unreadable: %v", err)
	}
}

func TestAConversionIsLimitedAndCanBeRefused(t *testing.T) {
	m := streamMessage(queue.StreamEntry{Filter: make([]byte, 200), HasFilter: true}, nil) // 50 times as large in message form
	var runs []queue.StreamChunk
	for i := range uint64(100) {
		runs = append(runs, runOf(t, 1+100*i, testTime, slices.Repeat([]queue.Message{m}, 100)...))
	}
	s := openStore(t, memfs.New(1), Config{})
	segment := writeRuns(t, s, format2, runs, 0)
	id, room, full := IDOf(testGroup, &segment), 3*64<<10, errors.New("full")
	into := queue.StreamBuffer{Reserve: func(n int) error {
		if room -= n; room < 0 {
			return full
		}
		return nil
	}}
	check(t, s.Read(id, 1, &into, 64<<10))
	had := len(into.Chunks)
	room = 64 << 10
	wantError(t, "a read without room to convert", s.Read(id, 1, &into, 64<<10), full)
	if !sameChunks(into.Chunks, runs[:had]) || !s.Has(id) {
		t.Errorf("after the refusal, the buffer has %d chunks instead of %d, and Has = %v", len(into.Chunks), had, s.Has(id))
	}
}

func TestAReadEndsBeforeACorruptChunk(t *testing.T) {
	disk := memfs.New(1)
	var runs []queue.StreamChunk
	for i := range uint64(3) {
		runs = append(runs, runOf(t, 1+i, testTime, streamMessage(queue.StreamEntry{Publisher: []byte("p"), ID: i}, []byte("body"))))
	}
	s := openStore(t, disk, Config{})
	segment := writeRuns(t, s, format2, runs, 0)
	id, content := IDOf(testGroup, &segment), contentOf(t, s, &segment)
	chunks := blocksOf(t, &segment, content)
	for offset, b := range content {
		check(t, disk.Poke(s.path(id, completeExtension), []byte{b ^ 1<<(offset%8)}, int64(offset)))
		want := max(slices.IndexFunc(chunks, func(c Block) bool { return c.Offset <= int64(offset) && int64(offset) < c.Offset+c.Size }), 0)
		s := openStore(t, disk, Config{})
		got, err := readWhole(s, id, 1)
		wantError(t, fmt.Sprint("Read with a flip at ", offset), err, ErrCorrupt)
		wantError(t, fmt.Sprint("Verify with a flip at ", offset), s.Verify(id, nil), ErrCorrupt)
		if !sameChunks(got, runs[:want]) {
			t.Fatalf("with a flip at %d, the reads returned %d chunks, want %d", offset, len(got), want)
		}
		check(t, disk.Poke(s.path(id, completeExtension), []byte{b}, int64(offset)))
	}
}

// Replicas on different releases must write the same files, so these bytes must never change.
func TestGoldenFiles(t *testing.T) {
	named := queue.StreamEntry{Publisher: []byte("p"), ID: 5, Filter: []byte("f"), HasFilter: true}
	batch := queue.StreamEntry{Records: 2, Codec: 1, Uncompressed: 9}
	runs := []queue.StreamChunk{
		runOf(t, 1000, testTime, streamMessage(named, []byte("one")), streamMessage(batch, []byte("two"))),
		runOf(t, 1005, testTime+1, queue.Message{TTL: queue.NoTTL, RoutingKey: "key", Body: []byte("three")}),
	}
	for format, want := range map[byte]struct{ small, largeName string }{
		format1: {
			"575346010100000003000000000000000700000000000000e803000000000000ed03000000000000a9000000000000000b00000000000000000064a7" +
				"b3b6e00d010064a7b3b6e00d922d676b2f1c2d10038080a0f6f4acdbe01b2480080a060301660170050000020000036f6e6580060a04080201090000" +
				"0200000374776f000201020d0000036b657900057468726565500000000000000000000000b62dbfa3010064a7b3b6e00d",
			"3-7-1000-2378-367747-1d86759c17c9a40d",
		},
		format2: {
			"575346020100000003000000000000000700000000000000e803000000000000ed03000000000000cd000000000000000200000000000000000064a7" +
				"b3b6e00d010064a7b3b6e00dfda8939692fe07eff7c2000064a7b3b6e00dd656149c5000000315020d49e948d8b3d44bc0000000036f6e6590000200" +
				"0000090000000374776f4903026604020170050b000100f7c2010064a7b3b6e00d0f2f50ca8f010502010d00731740530000036b6579000574687265" +
				"65500000000000000000000000ac56f48b010064a7b3b6e00d",
			"3-7-1000-2378-365581-3e7081f1a68c5f99",
		},
	} {
		s := openStore(t, memfs.New(1), Config{})
		small, large := writeRuns(t, s, format, runs, 0), writeRuns(t, s, format, sampleRuns(t, 1, 100), 0)
		if got := hex.EncodeToString(contentOf(t, s, &small)); got != want.small {
			t.Errorf("format %d: the file is %s, want %s", format, got, want.small)
		}
		if got := IDOf(testGroup, &large).String(); got != want.largeName {
			t.Errorf("format %d: the large file is %s, want %s", format, got, want.largeName)
		}
	}
}

// FuzzChunk reads a file with one chunk whose checksums are correct for any content, so that the input reaches the checks behind them.
func FuzzChunk(f *testing.F) {
	for _, run := range sampleRuns(f, 2, 6) {
		f.Add(run.Data, []byte(nil), uint16(run.Count), uint16(0))
		if wire, ok := run.ToWire(nil, nil); ok {
			f.Add(wire.Data, wire.Envelopes, uint16(wire.Count), wire.Entries)
		}
	}
	f.Fuzz(func(t *testing.T, data, envelopes []byte, count, entries uint16) {
		if entries == 0 {
			envelopes = nil
		}
		id := ID{Group: testGroup, Queue: testQueue, First: testFirst, Last: testFirst + uint64(max(count, 1)) - 1}
		h := chunkHead{
			offset: headerBytes, first: testFirst, count: uint32(count), entries: entries,
			dataBytes: int64(len(data)), dataCRC: crc32.ChecksumIEEE(data),
			envelopeBytes: int64(len(envelopes)), envelopeCRC: crc32.Checksum(envelopes, castagnoli),
		}
		head := id.binding().appendHead(nil, &h)
		var x chunkIndex
		x.add(id.binding(), &h, 0)
		id.Size = uint64(headerBytes + h.size() + indexEntry)
		header := x.summary.header(format2, id, x.entries)
		id.Checksum = le.Uint64(header[checksumAt:])
		disk := memfs.New(1)
		file, err := disk.Create("streams/" + id.String() + completeExtension)
		check(t, err)
		check(t, file.WriteV([][]byte{header, head, data, envelopes, x.entries}, 0))
		s := openStore(t, disk, Config{})
		_, readErr := readToEnd(s, id, id.Last, 1)
		_, entryErr := s.Entry(id, id.Last)
		for _, err := range []error{readErr, entryErr, s.Verify(id, nil)} {
			if err != nil {
				wantError(t, "decoding", err, ErrCorrupt)
			}
		}
	})
}

// benchmarkRuns returns 16 MiB of the stream protocol's messages, in runs of 100.
func benchmarkRuns(b *testing.B, size int, publisher string) (runs []queue.StreamChunk) {
	messages := make([]queue.Message, 100)
	for n := range uint64(16 << 20 / size / len(messages)) {
		for i := range messages {
			id := 1 + 100*n + uint64(i)
			e := queue.StreamEntry{Publisher: []byte(publisher), ID: id, Previous: id - 1, HasPrevious: true}
			messages[i] = streamMessage(e, make([]byte, size))
		}
		runs = append(runs, runOf(b, 1+100*n, testTime+int64(n), messages...))
	}
	return runs
}

func BenchmarkFile(b *testing.B) {
	for _, c := range []struct {
		size      int
		publisher string
	}{{100, ""}, {100, "named"}, {1024, ""}} {
		runs := benchmarkRuns(b, c.size, c.publisher)
		for format := byte(format1); format <= format2; format++ {
			s := openStore(b, memfs.New(1), Config{})
			segment := writeRuns(b, s, format, runs, 0)
			measure := func(name string, pass func()) {
				b.Run(fmt.Sprintf("%dB%s/format%d/%s", c.size, c.publisher, format, name), func(b *testing.B) {
					for b.Loop() {
						pass()
					}
					b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(segment.Last), "ns/message")
				})
			}
			measure("write", func() { writeRuns(b, openStore(b, discardingFS{memfs.New(1)}, Config{}), format, runs, 0) })
			for name, whole := range map[string]bool{"chunks": true, "messages": false} {
				into, space := queue.StreamBuffer{Whole: whole}, make([]byte, 1<<20)
				measure(name, func() {
					for from := segment.First; from <= segment.Last; from = into.Chunks[len(into.Chunks)-1].Next() {
						into.Reuse(space)
						check(b, s.Read(IDOf(testGroup, &segment), from, &into, 192<<10))
					}
				})
			}
		}
	}
}

// discardingFS drops all writes, so that a benchmark measures only the encoding.
type discardingFS struct{ log.FS }

type discardingFile struct{ log.File }

func (d discardingFS) Create(name string) (log.File, error) {
	f, err := d.FS.Create(name)
	return discardingFile{f}, err
}

func (discardingFile) WriteV([][]byte, int64) error { return nil }
