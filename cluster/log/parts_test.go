package log_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

func randomPayload(size int) []byte {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(size)}).Read(b)
	return b
}

func openParts(t *testing.T, l *running, index uint64) *log.Parts {
	t.Helper()
	l.EmptyCaches()
	_, parts, fromDisk, err := l.Group(1).OpenPayload(index)
	if err != nil || parts == nil || !fromDisk {
		t.Fatalf("entry %d cannot be read in parts: %v", index, err)
	}
	return parts
}

func wantRange(t *testing.T, parts *log.Parts, payload []byte, from, to int) {
	t.Helper()
	b, pinned, err := parts.ReadRange(from, to)
	if err != nil || len(b) < to-from || pinned < len(b) || !bytes.HasPrefix(payload[from:], b) || parts.Size() != len(payload) {
		t.Fatalf("range from %d to %d of %d: %d bytes, %v", from, to, len(payload), len(b), err)
	}
}

func TestRangesMatchThePayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, cfg := memfs.New(1), log.Config{SegmentBytes: 1 << 20, CacheBytes: 1 << 20}
		l := start(t, disk, dir, cfg)
		sizes := []int{8 << 10, 8<<10 + 1, 100_003, 512 << 10, 600_001}
		for i, size := range sizes {
			must(t, l.Group(1).StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: randomPayload(size)}))
		}
		l.mustEnd(t)
		l = start(t, disk, dir, cfg)
		defer l.mustEnd(t)
		rng := rand.New(rand.NewPCG(1, 1))
		for i, size := range sizes {
			parts, payload := openParts(t, l, uint64(i+1)), randomPayload(size)
			for range 200 {
				from := rng.IntN(size)
				wantRange(t, parts, payload, from, min(size, from+1+rng.IntN(5000)))
			}
			wantRange(t, parts, payload, 0, size)
			if cached := l.Stats().CacheBytes; cached > cfg.CacheBytes/8 {
				t.Errorf("one entry takes %d bytes of the cache", cached)
			}
		}
	})
}

// withLargeEntry stores one large entry, and returns the name of its file and its payload's offset there.
func withLargeEntry(t *testing.T, disk *memfs.FS, payload []byte) (l *running, name string, offset int64) {
	l = start(t, disk, dir, log.Config{SegmentBytes: 1 << 20, RepairRecords: true})
	must(t, l.Group(1).StoreLog(&raft.Log{Index: 1, Term: 1, Data: payload}))
	must(t, l.Group(1).StoreLog(&raft.Log{Index: 2, Term: 1, Data: make([]byte, 5000)}))
	name = path.Join(dir, "0000000000000001.seg")
	return l, name, int64(bytes.Index(peek(t, disk, name), payload))
}

func TestBadBlockIsNeverServed(t *testing.T) {
	payload := randomPayload(40_000)
	for _, c := range []struct {
		at         int
		unreadable bool
	}{{0, false}, {20_000, false}, {39_999, false}, {20_000, true}} {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.New(1)
			l, name, offset := withLargeEntry(t, disk, payload)
			defer l.mustEnd(t)
			if c.unreadable {
				must(t, disk.Spoil(name, offset+int64(c.at)))
			} else {
				must(t, disk.Poke(name, []byte{payload[c.at] ^ 1}, offset+int64(c.at)))
			}
			parts := openParts(t, l, 1)
			wantRange(t, parts, payload, 10_000, 11_000)
			if _, _, err := parts.ReadRange(c.at, c.at+1); err == nil {
				t.Errorf("%+v: the block was served", c)
			}
			if _, _, err := l.Group(1).Payload(1); !errors.Is(err, log.ErrCorruptRecord) {
				t.Errorf("%+v: Payload: %v", c, err)
			}
		})
	}
}

func TestEntryWithCorruptBlockChecksumsIsReadWhole(t *testing.T) {
	payload := randomPayload(40_000)
	for _, at := range []int64{10, 56 + 20} { // in the head and in the body of the record that follows the payload
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.New(1)
			l, name, offset := withLargeEntry(t, disk, payload)
			at += offset + int64(len(payload))
			must(t, disk.Poke(name, []byte{peek(t, disk, name)[at] ^ 1}, at))
			for range 2 {
				l.EmptyCaches()
				whole, parts, _, err := l.Group(1).OpenPayload(1)
				if last, _ := l.Group(1).LastIndex(); err != nil || last != 2 || (parts == nil && !bytes.Equal(whole, payload)) {
					t.Fatalf("read %d bytes; last index %d; %v", len(whole), last, err)
				}
				if parts != nil { // the restart has corrected the head
					wantRange(t, parts, payload, 0, len(payload))
				}
				l.mustEnd(t)
				l = start(t, disk, dir, log.Config{SegmentBytes: 1 << 20, RepairRecords: true})
			}
			l.mustEnd(t)
		})
	}
}

func TestPartsFollowTruncationAndIngestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := start(t, memfs.New(1), dir, log.Config{SegmentBytes: 1 << 20, CacheBytes: 100_000})
		defer l.mustEnd(t)
		g := l.Group(1)
		want := func(payload []byte) {
			t.Helper()
			_, parts, _, err := g.OpenPayload(2)
			if err != nil || parts == nil {
				t.Fatalf("no parts: %v", err)
			}
			wantRange(t, parts, payload, 5000, 6000)
		}
		store(t, l.Log, 1, entries(1, 1, 1, 1, 10))
		must(t, g.StoreLog(&raft.Log{Index: 2, Term: 1, Data: randomPayload(80_001)}))
		want(randomPayload(80_001))
		must(t, g.DeleteRange(2, 2))
		must(t, g.StoreLog(&raft.Log{Index: 2, Term: 2, Data: randomPayload(80_002)}))
		want(randomPayload(80_002))
		must(t, g.Adopt(2, 3, randomPayload(80_003)))
		must(t, g.SyncAdopted())
		want(randomPayload(80_003))
	})
}

func TestCompactionWritesBlockChecksums(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := start(t, memfs.New(1), dir, log.Config{SegmentBytes: 1 << 20})
		defer l.mustEnd(t)
		l.Group(1).SetLive(newLiveSet())
		l.Group(2).SetLive(newLiveSet())
		payload := randomPayload(40_000)
		must(t, l.Group(1).StoreLog(&raft.Log{Index: 1, Term: 1, Data: payload}))
		before := openParts(t, l, 1)
		for i := range uint64(6) {
			store(t, l.Log, 2, entries(2, i+1, i+1, 1, 300<<10))
		}
		must(t, l.Group(2).DeleteRange(1, 5))
		time.Sleep(10 * time.Minute)
		if _, _, err := before.ReadRange(20_000, 21_000); err == nil {
			t.Error("a range was read from a segment that compaction should have replaced")
		}
		wantRange(t, openParts(t, l, 1), payload, 20_000, 21_000)
	})
}
