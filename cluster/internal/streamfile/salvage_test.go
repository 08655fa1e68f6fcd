package streamfile

import (
	"bytes"
	"errors"
	"hash/crc32"
	"hash/crc64"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

// damagedCopy is a copy of a file, and knows which of the original's bytes were touched.
type damagedCopy struct {
	content    []byte
	touched    [][2]int64
	unreadable [2]int64
}

func copyWith(content []byte) *damagedCopy { return &damagedCopy{content: slices.Clone(content)} }

func (c *damagedCopy) read(p []byte, offset int64) error {
	if offset < c.unreadable[1] && offset+int64(len(p)) > c.unreadable[0] {
		return corrupt("unreadable sector")
	}
	return readFull(bytes.NewReader(c.content), p, offset)
}

// overwrite replaces bytes. It records only those that change.
func (c *damagedCopy) overwrite(at int64, with []byte) *damagedCopy {
	for i := range min(int64(len(with)), int64(len(c.content))-at) {
		if c.content[at+i] == with[i] {
			continue
		}
		if n := len(c.touched) - 1; n >= 0 && c.touched[n][1] == at+i {
			c.touched[n][1]++
		} else {
			c.touched = append(c.touched, [2]int64{at + i, at + i + 1})
		}
		c.content[at+i] = with[i]
	}
	return c
}

func (c *damagedCopy) zero(at, n int64) *damagedCopy { return c.overwrite(at, make([]byte, n)) }
func (c *damagedCopy) flip(at int64) *damagedCopy    { return c.overwrite(at, []byte{^c.content[at]}) }

// remove takes bytes out, so that the later ones move. It must be the last damage.
func (c *damagedCopy) remove(at, n int64) *damagedCopy {
	end := min(at+n, int64(len(c.content)))
	c.content, c.touched = slices.Delete(c.content, int(at), int(end)), append(c.touched, [2]int64{at, end})
	return c
}

func (c *damagedCopy) spares(b Block) bool {
	return !slices.ContainsFunc(c.touched, func(r [2]int64) bool { return r[0] < b.Offset+b.Size && r[1] > b.Offset })
}

// randomDamage overwrites, zeroes and removes bytes, splices in those of another file, and makes sectors unreadable.
func randomDamage(rng *rand.Rand, content, other []byte) *damagedCopy {
	c, size := copyWith(content), int64(len(content))
	where := func() (at, n int64) { return rng.Int64N(size), 1 + rng.Int64N(1<<rng.IntN(17)) }
	if rng.IntN(2) == 0 {
		c.zero(0, headerBytes)
	}
	if rng.IntN(2) == 0 {
		c.zero(size-100, 100)
	}
	for range rng.IntN(5) {
		switch at, n := where(); rng.IntN(4) {
		case 0:
			c.flip(at)
		case 1:
			c.zero(at, n)
		case 2:
			c.overwrite(at, other[min(at, int64(len(other))):min(at+n, int64(len(other)))])
		case 3:
			from := rng.Int64N(size) // a misdirected write
			c.overwrite(at, content[from:min(from+n, size)])
		}
	}
	switch at, n := where(); rng.IntN(5) {
	case 0:
		c.remove(at, n)
	case 1:
		c.remove(at, size)
	case 2:
		c.unreadable = [2]int64{at &^ 4095, at&^4095 + 4096}
		c.touched = append(c.touched, c.unreadable)
	}
	return c
}

// blocksOf returns the units in which an intact file would be salvaged.
func blocksOf(t testing.TB, segment *queue.Segment, content []byte) []Block {
	blocks, err := openStore(t, memfs.New(1), Config{}).IntactBlocks(IDOf(testGroup, segment), []ReadFunc{copyWith(content).read})
	check(t, err)
	return blocks
}

// salvageCopies returns the messages that a replica can serve after a salvage, and their files.
func salvageCopies(t *testing.T, segment queue.Segment, copies ...*damagedCopy) (messages []queue.StreamChunk, parts []queue.Segment) {
	t.Helper()
	var readers []ReadFunc
	for _, c := range copies {
		readers = append(readers, c.read)
	}
	s := openStore(t, memfs.New(1), Config{})
	intact, complete, err := s.Combine(testGroup, &segment, readers)
	check(t, err)
	parts = []queue.Segment{segment}
	if !complete {
		parts, err = s.Extract(IDOf(testGroup, &segment), intact, math.MaxInt)
		check(t, err)
	}
	for _, part := range parts {
		chunks, err := readToEnd(s, IDOf(testGroup, &part), part.First, 1<<20)
		check(t, err)
		messages = append(messages, chunks...)
	}
	return messages, parts
}

// within returns the entries of the runs that lie in the blocks.
func within(t *testing.T, runs []queue.StreamChunk, ranges []queue.Range) (entries []queue.StreamChunk) {
	for _, run := range runs {
		for run.Count > 0 {
			entry, rest, err := cutChunk(run, 0, true)
			check(t, err)
			if slices.ContainsFunc(ranges, func(r queue.Range) bool { return r.First <= entry.First && entry.Next()-1 <= r.Last }) {
				entries = append(entries, entry)
			}
			run = rest
		}
	}
	return entries
}

func rangesOf(chunks []queue.StreamChunk) (ranges []queue.Range) {
	for _, c := range chunks {
		ranges = append(ranges, queue.Range{First: c.First, Last: c.Next() - 1})
	}
	return ranges
}

// samples returns a file, and the content of a stale one with the same range and layout, but other times.
func samples(t testing.TB, format byte, runs []queue.StreamChunk) (segment queue.Segment, content, stale []byte) {
	s, earlier := openStore(t, memfs.New(1), Config{}), slices.Clone(runs)
	for i := range earlier {
		earlier[i].At--
	}
	segment, other := writeRuns(t, s, format, runs, 0), writeRuns(t, s, format, earlier, 0)
	return segment, contentOf(t, s, &segment), contentOf(t, s, &other)
}

func TestDamageCostsOnlyTheChunksThatItTouches(t *testing.T) {
	for seed := range uint64(120) {
		rng, runs := rand.New(rand.NewPCG(seed, 0)), sampleRuns(t, seed, 10+int(seed%60*seed%100))
		segment, content, stale := samples(t, format2, runs)
		var copies []*damagedCopy
		for range 1 + rng.IntN(3) {
			copies = append(copies, randomDamage(rng, content, stale))
		}
		got, _ := salvageCopies(t, segment, copies...)
		for i, b := range blocksOf(t, &segment, content) {
			if len(got) > 0 && sameChunks(got[:1], runs[i:i+1]) {
				got = got[1:]
			} else if slices.ContainsFunc(copies, func(c *damagedCopy) bool { return c.spares(b) }) {
				t.Fatalf("seed %d: the untouched chunk %d is lost", seed, i)
			}
		}
		if len(got) > 0 {
			t.Fatalf("seed %d: a chunk at %d is wrong", seed, got[0].First)
		}
	}
}

func TestASalvageOfFormat1ReturnsNothingWrong(t *testing.T) {
	for seed := range uint64(60) {
		rng, runs := rand.New(rand.NewPCG(seed, 0)), sampleRuns(t, seed, 10+int(seed))
		segment, content, stale := samples(t, format1, runs)
		got, _ := salvageCopies(t, segment, randomDamage(rng, content, stale))
		if !sameMessages(got, within(t, runs, rangesOf(got))) {
			t.Fatalf("seed %d: a salvaged message is wrong", seed)
		}
	}
}

func TestFormat1IsSalvagedAsFarAsItsChecksumProves(t *testing.T) {
	runs := sampleRuns(t, 3, 150)
	segment, content, _ := samples(t, format1, runs)
	blocks, size := blocksOf(t, &segment, content), int64(len(content))
	last, middle, index := blocks[len(blocks)-1], blocks[3], size-int64(len(blocks))*indexEntry
	body := middle.Offset + middle.Size - 1
	for name, c := range map[string]*damagedCopy{
		"cut in the index":                copyWith(content).remove(size-30, size),
		"cut before the index":            copyWith(content).remove(index, size),
		"cut in the last block":           copyWith(content).remove(last.Offset+last.Size/2, size),
		"cut in the last block's head":    copyWith(content).remove(last.Offset+3, size),
		"cut before the last block":       copyWith(content).remove(last.Offset, size),
		"header and index":                copyWith(content).zero(0, headerBytes).zero(index, size),
		"header and a block":              copyWith(content).zero(0, headerBytes).zero(middle.Offset, 500),
		"header and the first block":      copyWith(content).zero(0, 500),
		"header and two blocks":           copyWith(content).zero(0, 500).zero(middle.Offset, 500),
		"header, and cut in a block":      copyWith(content).zero(0, headerBytes).remove(index-1, size),
		"index and the last body":         copyWith(content).zero(index, size).flip(index - 1),
		"cut in the index, and a block":   copyWith(content).zero(middle.Offset, 500).remove(index+6*indexEntry+5, size),
		"the last CRC, and another block": copyWith(content).flip(size-10).zero(middle.Offset, 500),
	} {
		spared := slices.DeleteFunc(slices.Clone(blocks), func(b Block) bool { return !c.spares(b) })
		if got, _ := salvageCopies(t, segment, c); !sameMessages(got, within(t, runs, Ranges(spared))) {
			t.Errorf("%s: %d chunks were salvaged, want those of %v", name, len(got), Ranges(spared))
		}
	}
	if got, _ := salvageCopies(t, segment, copyWith(content).flip(body).remove(index-1, size)); len(got) > 0 {
		t.Errorf("%d chunks were salvaged without the index and two blocks, although nothing can verify them", len(got))
	}
}

// misleadingChange returns a change to the last four bytes of the first block that has the same effect on the file's checksum as some
// change to the CRC of a later block. The result is 0 if there is none.
func misleadingChange(content []byte, blocks []Block, later int) uint32 {
	first, table := content[blocks[0].Offset:][:blocks[0].Size], crc64.MakeTable(crc64.ECMA)
	var basis [33]uint64 // by the length of the upper half, which is the effect that no CRC explains; the lower half is the change
	for bit := range 32 {
		changed, entries := slices.Clone(first), make([]byte, len(blocks)*indexEntry)
		changed[len(changed)-4+bit/8] ^= 1 << (bit % 8)
		difference := crc64.Checksum(entries, table)
		le.PutUint32(entries[12:], crc32.Checksum(changed, castagnoli)^blocks[0].CRC)
		difference = rewindCRC64(difference^crc64.Checksum(entries, table), (len(blocks)-later)*indexEntry-12)
		v := difference>>32<<32 | 1<<bit
		for v>>32 != 0 && basis[bits.Len64(v>>32)] != 0 {
			v ^= basis[bits.Len64(v>>32)]
		}
		if v>>32 == 0 {
			return uint32(v)
		}
		basis[bits.Len64(v>>32)] = v
	}
	return 0
}

func TestFormat1DoesNotSearchForTheCorruptBlock(t *testing.T) {
	var runs []queue.StreamChunk
	for i := range 20 {
		runs = append(runs, runOf(t, testFirst+uint64(i), testTime+int64(i), streamMessage(queue.StreamEntry{}, make([]byte, 20<<10))))
	}
	segment, content, _ := samples(t, format1, runs)
	blocks, size, tried := blocksOf(t, &segment, content), int64(len(content)), 0
	for later := 1; later < len(blocks)-1; later++ {
		change := misleadingChange(content, blocks, later)
		if change == 0 {
			continue
		}
		tried++
		c := copyWith(content).zero(size-int64(len(blocks))*indexEntry, size).overwrite(blocks[1].Offset-4, le.AppendUint32(nil, change))
		if got, _ := salvageCopies(t, segment, c); !sameMessages(got, within(t, runs, rangesOf(got))) {
			t.Errorf("a corrupt message was salvaged after block %d was taken for the corrupt one", later)
		}
	}
	if tried == 0 {
		t.Fatal("the file has no misleading change")
	}
}

func TestChunksInABodyAreNotAccepted(t *testing.T) {
	forged := []queue.StreamChunk{runOf(t, testFirst, testTime, streamMessage(queue.StreamEntry{}, []byte("forged")))}
	_, imitation, _ := samples(t, format2, forged) // everything but the nanoseconds is guessed correctly
	runs := []queue.StreamChunk{runOf(t, testFirst, testTime+1, streamMessage(queue.StreamEntry{}, imitation))}
	segment, content, _ := samples(t, format2, runs)
	if got, _ := salvageCopies(t, segment, copyWith(content).zero(0, headerBytes+4)); len(got) > 0 {
		t.Errorf("the salvage accepted %q", got[0].Data)
	}
}

func TestAnyRangesCanBeExtractedReproducibly(t *testing.T) {
	for format := byte(format1); format <= format2; format++ {
		runs := sampleRuns(t, 4, 100)
		segment, content, _ := samples(t, format, runs)
		extract := func(from queue.Segment, content []byte, ranges ...queue.Range) (queue.Segment, []byte) {
			s, id := openStore(t, memfs.New(1), Config{}), IDOf(testGroup, &from)
			intact, err := s.IntactBlocks(id, []ReadFunc{copyWith(content).read})
			check(t, err)
			_, err = s.ExtractRanges(id, intact, queue.Range{First: from.Last + 1, Last: from.Last + 9})
			wantError(t, "a range after the file", err, ErrNoMessages)
			part, err := s.ExtractRanges(id, intact, ranges...)
			check(t, err)
			got, err := readToEnd(s, IDOf(testGroup, &part), part.First, 1)
			if err != nil || !sameMessages(got, within(t, runs, ranges)) {
				t.Fatalf("format %d: the file for %v has other messages, or is unreadable: %v", format, ranges, err)
			}
			return part, contentOf(t, s, &part)
		}
		ranges := []queue.Range{{First: testFirst + 50, Last: testFirst + 99}, {First: testFirst + 200, Last: testFirst + 333}}
		direct, directContent := extract(segment, content, ranges...)
		larger, largerContent := extract(segment, content, queue.Range{First: testFirst + 20, Last: testFirst + 500})
		if indirect, _ := extract(larger, largerContent, ranges...); indirect != direct || directContent[len(magic)] != format {
			t.Errorf("format %d: a part of a part is %+v, want %+v in the same format", format, indirect, direct)
		}
	}
}

func TestAPartCountsWholeMessagesOfOtherProtocols(t *testing.T) {
	other := runOf(t, 2, testTime, queue.Message{TTL: queue.NoTTL, RoutingKey: "key", Body: []byte("body")})
	entry := streamMessage(queue.StreamEntry{}, []byte("entry"))
	segment, content, _ := samples(t, format2, []queue.StreamChunk{runOf(t, 1, testTime, entry), other, runOf(t, 3, testTime, entry)})
	_, parts := salvageCopies(t, segment, copyWith(content).flip(int64(len(content))-indexEntry-1))
	if want := uint64(len("entry") + len(other.Data)); len(parts) != 1 || parts[0].Bytes != want {
		t.Errorf("the parts are %+v, want one of %d bytes", parts, want)
	}
}

func TestASalvageFailsIfACopyCannotBeExamined(t *testing.T) {
	segment, content, _ := samples(t, format2, sampleRuns(t, 5, 10))
	unreachable, intact := errors.New("node is unreachable"), copyWith(content)
	_, _, err := openStore(t, memfs.New(1), Config{}).Combine(testGroup, &segment, []ReadFunc{func(p []byte, offset int64) error {
		if len(p) > 1000 {
			return unreachable
		}
		return intact.read(p, offset)
	}})
	wantError(t, "Combine", err, unreachable)
}

func FuzzSalvage(f *testing.F) {
	f.Add(true, uint32(0), []byte("WSF\x01"), uint32(100))
	f.Add(false, uint32(headerBytes), []byte{0, 200, 1}, uint32(0))
	f.Add(false, uint32(0), make([]byte, 100), uint32(30))
	runs := sampleRuns(f, 6, 30)
	f.Fuzz(func(t *testing.T, chunked bool, at uint32, with []byte, cut uint32) {
		segment, content, _ := samples(t, map[bool]byte{false: format1, true: format2}[chunked], runs)
		size := int64(len(content))
		got, _ := salvageCopies(t, segment, copyWith(content).overwrite(int64(at)%size, with).remove(size-int64(cut)%size, size))
		if !sameMessages(got, within(t, runs, rangesOf(got))) {
			t.Fatal("a salvaged message is wrong")
		}
	})
}
