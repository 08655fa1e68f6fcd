package streamfile

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

const (
	testGroup = 3
	testQueue = queue.ID(7)
	testFirst = 1000
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("%s: got error %v, want %v", what, err, want)
	}
}

// sample returns one chunk per entry: small messages, sub-batches, and one message that is larger than a block. Its times are not in order.
func sample(t testing.TB, n int) (entries []queue.StreamChunk) {
	rng := rand.New(rand.NewPCG(1, 2))
	next, at := uint64(testFirst), int64(1e18)
	for i := range n {
		m := queue.Message{Body: bytes.Repeat([]byte{byte(i)}, rng.IntN(300)), TTL: queue.NoTTL}
		if i == 500 {
			m.Body = make([]byte, 100<<10)
		}
		if i%50 == 7 {
			m.Extensions = (&queue.StreamEntry{Records: 5, Uncompressed: 100}).AppendTo(nil)
		}
		if rng.IntN(10) == 0 {
			at += rng.Int64N(1000) - 200
		}
		var b queue.Builder
		b.Add([]queue.ID{testQueue}, &m)
		data, err := queue.EncodedMessage(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1), 0)
		check(t, err)
		entries = append(entries, queue.StreamChunk{First: next, Count: uint32(m.Ordinals()), At: at, Data: data})
		next += uint64(m.Ordinals())
	}
	return entries
}

func openStore(t testing.TB, disk log.FS, cfg Config) *Store {
	t.Helper()
	s, err := Open(disk, "streams", cfg)
	check(t, err)
	return s
}

func tryWrite(s *Store, group uint64, chunks []queue.StreamChunk) (_ ID, err error) {
	w, err := s.Create(group, testQueue, chunks[0].First)
	if err != nil {
		return ID{}, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	for i := range chunks {
		if err := w.Append(&chunks[i]); err != nil {
			return ID{}, err
		}
	}
	segment, err := w.Finish()
	return IDOf(group, &segment), err
}

func writeFile(t testing.TB, s *Store, chunks []queue.StreamChunk) ID {
	t.Helper()
	id, err := tryWrite(s, testGroup, chunks)
	check(t, err)
	return id
}

// merged joins consecutive chunks that have the same time.
func merged(chunks []queue.StreamChunk) (out []queue.StreamChunk) {
	for _, c := range chunks {
		if n := len(out) - 1; n >= 0 && out[n].At == c.At && out[n].Next() == c.First {
			out[n].Count, out[n].Data = out[n].Count+c.Count, slices.Concat(out[n].Data, c.Data)
		} else {
			out = append(out, c)
		}
	}
	return out
}

func sameMessages(a, b []queue.StreamChunk) bool {
	return slices.EqualFunc(merged(a), merged(b), func(a, b queue.StreamChunk) bool {
		return a.First == b.First && a.Count == b.Count && a.At == b.At && bytes.Equal(a.Data, b.Data)
	})
}

func readToEnd(s *Store, id ID, from uint64, maxBytes int) ([]queue.StreamChunk, error) {
	var into queue.StreamBuffer
	for ; from <= id.Last; from = into.Chunks[len(into.Chunks)-1].Next() {
		if err := s.Read(id, from, &into, maxBytes); err != nil {
			return into.Chunks, err
		}
	}
	return into.Chunks, nil
}

func TestReadsReturnWhatWasWritten(t *testing.T) {
	s, entries := openStore(t, memfs.New(1), Config{}), sample(t, 1000)
	id := writeFile(t, s, entries)
	check(t, s.Verify(id, nil))
	for i, want := range entries {
		last := want.Next() - 1
		e, err := s.Entry(id, last)
		if err != nil || e.First != want.First || e.At != want.At || !bytes.Equal(e.Encoded, want.Data) {
			t.Fatalf("Entry(%d) = message %d at %d, %v; want message %d at %d", last, e.First, e.At, err, want.First, want.At)
		}
		if i%25 != 7 && i != 500 {
			continue
		}
		got, err := readToEnd(s, id, last, 1+i*100)
		if err != nil || !sameMessages(got, entries[i:]) {
			t.Fatalf("reading from %d returned other messages, or failed: %v", last, err)
		}
	}
	for i := 0; i < len(entries); i += 20 {
		at := entries[i].At
		want := entries[slices.IndexFunc(entries, func(c queue.StreamChunk) bool { return c.At >= at })].First
		if seq, found, err := s.Seek(id, id.First, at); seq != want || !found || err != nil {
			t.Fatalf("Seek(%d) = %d, %v, %v; want %d", at, seq, found, err, want)
		}
	}
	if _, found, err := s.Seek(id, id.First, 2e18); found || err != nil {
		t.Fatalf("Seek after the last message = %v, %v", found, err)
	}
}

// Replicas on different releases must write the same file, so the expected name must never change.
func TestContentDependsOnlyOnMessagesAndTimes(t *testing.T) {
	const want = "3-7-1000-2079-258248-7acfa5b85320107b"
	entries := sample(t, 1000)
	for _, chunks := range [][]queue.StreamChunk{entries, merged(entries)} {
		if id := writeFile(t, openStore(t, memfs.New(1), Config{}), chunks); id.String() != want {
			t.Fatalf("%d chunks became the file %s, want %s", len(chunks), id, want)
		}
	}
}

func TestWriterRefusesAGap(t *testing.T) {
	disk := memfs.New(1)
	if _, err := tryWrite(openStore(t, disk, Config{}), testGroup, slices.Delete(sample(t, 5), 2, 3)); err == nil {
		t.Fatal("a file with a gap was written")
	}
	if names, _ := disk.ReadDir("streams"); len(names) > 0 {
		t.Fatalf("the failed write left %v", names)
	}
}

func TestAScanReadsEachByteOnce(t *testing.T) {
	s, entries := openStore(t, memfs.New(1), Config{}), sample(t, 1000)
	id := writeFile(t, s, entries)
	_, err := readToEnd(s, id, id.First, 1)
	check(t, err)
	if read := s.Usage().ReadBytes; read != id.Size {
		t.Fatalf("Read read %d bytes of a file of %d", read, id.Size)
	}
	for seq := id.First; seq <= id.Last; seq++ {
		_, err := s.Entry(id, seq)
		check(t, err)
	}
	if read := s.Usage().ReadBytes - id.Size; read > id.Size {
		t.Fatalf("Entry read %d bytes of a file of %d", read, id.Size)
	}
}

func TestEveryFlippedBitIsDetected(t *testing.T) {
	disk, entries := memfs.New(1), sample(t, 8)
	id := writeFile(t, openStore(t, disk, Config{}), entries)
	name := "streams/" + id.String() + completeExtension
	intact, err := disk.Peek(name)
	check(t, err)
	for offset, b := range intact {
		check(t, disk.Poke(name, []byte{b ^ 1<<(offset%8)}, int64(offset)))
		reports := 0
		s := openStore(t, disk, Config{OnDamage: func(ID, error) { reports++ }})
		_, err := readToEnd(s, id, id.First, 1<<20)
		wantError(t, fmt.Sprint("Read with a flip at ", offset), err, ErrCorrupt)
		wantError(t, fmt.Sprint("Verify with a flip at ", offset), s.Verify(id, nil), ErrCorrupt)
		if s.Has(id) || reports != 1 || s.Usage().Corrupt != 1 {
			t.Fatalf("after a flip at %d: Has = %v, %d reports, usage %+v", offset, s.Has(id), reports, s.Usage())
		}
		check(t, disk.Poke(name, []byte{b}, int64(offset)))
	}
}

func TestIntactBlocksOfACorruptFileStayReadable(t *testing.T) {
	disk, entries := memfs.New(1), sample(t, 1000)
	s := openStore(t, disk, Config{})
	id := writeFile(t, s, entries)
	check(t, disk.Spoil("streams/"+id.String()+completeExtension, 120<<10)) // inside the large message
	got, err := readToEnd(s, id, id.First, 1)
	wantError(t, "Read", err, ErrCorrupt)
	rest, err := readToEnd(s, id, entries[501].First, 1)
	if err != nil || !sameMessages(got, entries[:500]) || !sameMessages(rest, entries[501:]) {
		t.Fatalf("the other blocks are not readable: %v", err)
	}
	if n, err := VerifyDir(disk, "streams"); n != 0 || !errors.Is(err, ErrCorrupt) {
		t.Fatalf("VerifyDir = %d, %v", n, err)
	}
}

func TestAFileWithOtherContentIsNeverServed(t *testing.T) {
	disk, entries := memfs.New(1), sample(t, 8)
	s := openStore(t, disk, Config{})
	id := writeFile(t, s, entries)
	entries[1].Data[len(entries[1].Data)-1]++
	stale := writeFile(t, s, entries)
	check(t, disk.Rename(s.path(stale, completeExtension), s.path(id, completeExtension)))
	_, err := s.Entry(id, id.First)
	wantError(t, "the replaced file", err, ErrCorrupt)
	_, err = s.Entry(stale, id.First)
	wantError(t, "the renamed file", err, ErrMissing)
	if s.Has(id) || s.Has(stale) {
		t.Fatal("the store still claims to have a file")
	}
}

// watchedFS calls a function before each operation that changes the directory or syncs a file, and counts the open files.
type watchedFS struct {
	log.FS
	before      func()
	open, opens int
}

type watchedFile struct {
	log.File
	fs *watchedFS
}

func (w *watchedFS) step() {
	if w.before != nil {
		w.before()
	}
}

func (w *watchedFS) watch(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	w.open, w.opens = w.open+1, w.opens+1
	return watchedFile{f, w}, nil
}

func (w *watchedFS) Open(name string) (log.File, error)   { return w.watch(w.FS.Open(name)) }
func (w *watchedFS) Create(name string) (log.File, error) { return w.watch(w.FS.Create(name)) }
func (w *watchedFS) Rename(from, to string) error         { w.step(); return w.FS.Rename(from, to) }
func (w *watchedFS) SyncDir(dir string) error             { w.step(); return w.FS.SyncDir(dir) }
func (f watchedFile) Sync() error                         { f.fs.step(); return f.File.Sync() }
func (f watchedFile) Close() error                        { f.fs.open--; return f.File.Close() }

func TestACrashLeavesAnIntactFileOrNone(t *testing.T) {
	entries := sample(t, 100)
	for seed := range uint64(20) {
		disk := memfs.New(seed)
		var crashes []*memfs.FS
		id := writeFile(t, openStore(t, &watchedFS{FS: disk, before: func() { crashes = append(crashes, disk.Fork()) }}, Config{}), entries)
		for step, after := range append(crashes, disk.Crash()) {
			s := openStore(t, after, Config{})
			names, _ := after.ReadDir("streams")
			if s.Has(id) || step == len(crashes) {
				check(t, s.Verify(id, nil))
			} else if len(names) > 0 {
				t.Fatalf("seed %d, step %d: the directory still has %v", seed, step, names)
			}
		}
	}
}

func TestOpenFilesAreBounded(t *testing.T) {
	disk, entries := &watchedFS{FS: memfs.New(1)}, sample(t, 20)
	s := openStore(t, disk, Config{})
	for i := range entries {
		writeFile(t, s, entries[i:i+1])
	}
	disk.opens = 0
	s = openStore(t, disk, Config{OpenFiles: 3, IndexBytes: 1000})
	if u := s.Usage(); disk.opens > 0 || u.Files != 20 || u.Bytes == 0 {
		t.Fatalf("Open opened %d files, and found %+v", disk.opens, u)
	}
	for _, id := range s.List(testGroup) {
		_, err := s.Entry(id, id.First)
		check(t, err)
	}
	if disk.open != 3 || s.indexes.cost > 1000 {
		t.Fatalf("%d files are open, and indexes take %d bytes", disk.open, s.indexes.cost)
	}
	for _, id := range s.List(testGroup) {
		check(t, s.Remove(id))
	}
	if u := s.Usage(); disk.open > 0 || u.Files > 0 || u.Bytes > 0 {
		t.Fatalf("after the removal, %d files are open, and the usage is %+v", disk.open, u)
	}
}

func TestRunningOutOfDescriptorsIsNotDamage(t *testing.T) {
	disk := memfs.New(1)
	s := openStore(t, disk, Config{})
	id := writeFile(t, s, sample(t, 3))
	disk.FailOpens(syscall.EMFILE)
	_, err := s.Entry(id, id.First)
	wantError(t, "Entry", err, syscall.EMFILE)
	if !s.Has(id) {
		t.Fatal("the file is no longer listed")
	}
}

func TestDownloadResumesAndIsVerified(t *testing.T) {
	source := openStore(t, memfs.New(1), Config{})
	id := writeFile(t, source, sample(t, 1000))
	content := make([]byte, id.Size)
	check(t, source.ReadRaw(id, content, 0))
	const flipped = 200 << 10
	damaged := slices.Clone(content)
	damaged[flipped]++

	disk := memfs.New(2)
	d, err := openStore(t, disk, Config{}).Download(id)
	check(t, err)
	check(t, errors.Join(d.Append(damaged[:5000]), d.Close()))
	s := openStore(t, disk, Config{})
	d, err = s.Download(id)
	check(t, err)
	if _, err := s.Download(id); err == nil || d.Offset() != 5000 {
		t.Fatalf("the download resumes at %d, and a second one returned %v", d.Offset(), err)
	}
	check(t, d.Append(damaged[5000:]))
	wantError(t, "Install", d.Install(nil), ErrCorrupt)
	if s.Has(id) || d.Offset() > flipped || d.Offset() < flipped-blockTarget {
		t.Fatalf("after a corrupt download: Has = %v, offset %d", s.Has(id), d.Offset())
	}
	check(t, errors.Join(d.Append(content[d.Offset():]), d.Install(nil), d.Close()))
	s = openStore(t, disk.Crash(), Config{})
	check(t, s.Verify(id, nil))
	if ids := s.List(testGroup); len(ids) != 1 {
		t.Fatalf("the store lists %v", ids)
	}
}

// FuzzFile decodes a file whose checksums are correct for any content, so that the input reaches the checks behind them.
func FuzzFile(f *testing.F) {
	s := openStore(f, memfs.New(1), Config{})
	id := writeFile(f, s, sample(f, 9))
	content := make([]byte, id.Size)
	check(f, s.ReadRaw(id, content, 0))
	f.Add(content[headerBytes:id.Size-indexEntry], content[id.Size-indexEntry:], uint16(id.Last-id.First))
	f.Add([]byte{1, 0, 200}, content[id.Size-indexEntry:], uint16(0))
	f.Fuzz(func(t *testing.T, blocks, entries []byte, last uint16) {
		entries = slices.Clone(entries[:len(entries)/indexEntry*indexEntry])
		segment := queue.Segment{Queue: testQueue, First: testFirst, Last: testFirst + uint64(last), Size: uint64(headerBytes + len(blocks) + len(entries))}
		x := index{id: IDOf(testGroup, &segment), entries: entries}
		for i := range x.blocks() {
			b, n := x.block(i), int64(len(blocks))
			if start := b.Offset - headerBytes; start >= 0 && start <= n && b.Size >= 0 && b.Size <= n-start {
				le.PutUint32(entries[i*indexEntry+12:], crc32.Checksum(blocks[start:start+b.Size], castagnoli))
			}
		}
		header := summaryOf(&segment).header(format1, x.id, entries)
		segment.Checksum = le.Uint64(header[checksumAt:])
		id, disk := IDOf(testGroup, &segment), memfs.New(1)
		file, err := disk.Create("streams/" + id.String() + completeExtension)
		check(t, err)
		check(t, file.WriteV([][]byte{header, blocks, entries}, 0))
		s := openStore(t, disk, Config{})
		chunks, readErr := readToEnd(s, id, id.First+uint64(last/2), 100)
		if readErr == nil && chunks[len(chunks)-1].Next() != id.Last+1 {
			t.Fatalf("the read ended at %d in a file that ends at %d", chunks[len(chunks)-1].Next(), id.Last)
		}
		_, entryErr := s.Entry(id, id.Last)
		_, _, seekErr := s.Seek(id, id.First, 1)
		for _, err := range []error{readErr, entryErr, seekErr, s.Verify(id, nil)} {
			if err != nil {
				wantError(t, "decoding", err, ErrCorrupt)
			}
		}
	})
}
