package objectcache

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

const readBytes = 256 << 10

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// network adds latency to a store, and a bandwidth that all requests share.
type network struct {
	*memstore.Store
	latency, perMiB time.Duration
	breakOff        atomic.Bool
	downloaded      atomic.Int64

	mu     sync.Mutex
	freeAt time.Time
}

func (n *network) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	time.Sleep(n.latency)
	body, err := n.Store.Get(ctx, key, offset, length)
	return download{body, n}, err
}

type download struct {
	io.ReadCloser
	*network
}

func (d download) Read(p []byte) (int, error) {
	if d.breakOff.Load() {
		return 0, fmt.Errorf("%w: %w", &objectstore.Error{Op: objectstore.OpGet, Cause: objectstore.Unreachable}, io.EOF)
	}
	n, err := d.ReadCloser.Read(p[:min(len(p), 128<<10)])
	d.downloaded.Add(int64(n))
	d.mu.Lock()
	wait := max(time.Until(d.freeAt), 0) + d.perMiB*time.Duration(n)>>20
	d.freeAt = time.Now().Add(wait)
	d.mu.Unlock()
	time.Sleep(wait)
	return n, err
}

// rig is a stream in an object store. Each message's body begins with its sequence number, which is also its time.
type rig struct {
	testing.TB
	*Cache
	store  *network
	memory *budget.Budget
	disk   *streamfile.Store
	files  []File
	size   int64
}

func newRig(t testing.TB, memory int64) *rig {
	r := &rig{TB: t, store: &network{Store: new(memstore.Store), latency: 20 * time.Millisecond, perMiB: 5 * time.Millisecond}, memory: budget.New(memory)}
	var err error
	r.disk, err = streamfile.Open(memfs.New(1), "streams", streamfile.Config{})
	must(t, err)
	r.Cache = New(r.store, r.memory)
	t.Cleanup(func() {
		r.Close()
		if r.Bytes() != 0 || r.reserved != 0 || r.unfinished != 0 || r.scans != 0 || len(r.objects) != 0 {
			t.Errorf("the closed cache has %d bytes, %d reserved, %d unfinished, %d scans", r.Bytes(), r.reserved, r.unfinished, r.scans)
		}
	})
	return r
}

// upload adds files, alternating between the two formats.
func (r *rig) upload(files, messages, bodyBytes int) {
	body := make([]byte, bodyBytes)
	for range files {
		first := r.last() + 1
		w, err := r.disk.CreateFor(1, &queue.Segment{Queue: 7, First: first, Chunked: len(r.files)%2 == 0})
		must(r, err)
		for seq := first; seq < first+uint64(messages); seq++ {
			binary.BigEndian.PutUint64(body, seq)
			var b queue.Builder
			b.Add([]queue.ID{7}, &queue.Message{Body: body, TTL: queue.NoTTL})
			data, err := queue.EncodedMessage(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1), 0)
			must(r, err)
			must(r, w.Append(&queue.StreamChunk{First: seq, Count: 1, At: int64(seq), Data: data}))
		}
		segment, err := w.Finish()
		must(r, errors.Join(err, w.Close()))
		f := File{ID: streamfile.IDOf(1, &segment), Uploader: "cluster"}
		content := make([]byte, f.ID.Size)
		must(r, errors.Join(r.disk.ReadRaw(f.ID, content, 0), r.disk.Remove(f.ID)))
		r.store.SetContent(f.key(), content)
		r.files, r.size = append(r.files, f), r.size+int64(len(content))
	}
}

func (r *rig) last() uint64 {
	if len(r.files) == 0 {
		return 0
	}
	return r.files[len(r.files)-1].ID.Last
}

func (r *rig) fileAt(seq uint64) (File, bool) {
	i := slices.IndexFunc(r.files, func(f File) bool { return f.ID.Last >= seq })
	return r.files[max(i, 0)], i >= 0
}

func (r *rig) After(f File) (File, bool) { return r.fileAt(f.ID.Last + 1) }

// with repeats a read of the file that has a message until it is no longer pending.
func (r *rig) with(seq uint64, read func(streamfile.Copy) error) error {
	f, _ := r.fileAt(seq)
	for {
		object, err := r.Open(f, r)
		if err == nil {
			err = read(object)
		}
		pending, fetching := errors.AsType[*Pending](err)
		if !fetching {
			return err
		}
		pending.Wait(context.Background())
	}
}

// read checks the messages of one read, and returns the next sequence number.
func (r *rig) read(from uint64) (next uint64, err error) {
	var into queue.StreamBuffer
	err = r.with(from, func(c streamfile.Copy) error { return c.Read(from, &into, readBytes) })
	var cursor queue.StreamCursor
	for i := range into.Chunks {
		for cursor.Reset(&into.Chunks[i]); cursor.Advance(); from++ {
			if m := cursor.Message(new(queue.Message)); cursor.Seq != from || binary.BigEndian.Uint64(m.Body) != from {
				return from, fmt.Errorf("got message %d, or another body, instead of %d", cursor.Seq, from)
			}
		}
	}
	return from, err
}

func (r *rig) replay(from, last uint64) (err error) {
	for from <= last && err == nil {
		from, err = r.read(from)
	}
	return err
}

// together runs n readers, and returns the most memory that the cache has held.
func (r *rig) together(n int, reader func(i int) error) (peak int64) {
	var done atomic.Int64
	for i := range n {
		go func() {
			defer done.Add(1)
			if err := reader(i); err != nil {
				r.Error(err)
			}
		}()
	}
	for began := time.Now(); done.Load() < int64(n); time.Sleep(5 * time.Millisecond) {
		if peak = max(peak, r.Bytes()); time.Since(began) > 5*time.Minute {
			r.Fatal("the readers make no progress")
		}
	}
	return peak
}

func (r *rig) gets() int { return r.store.Requests(objectstore.OpGet) }

func (r *rig) wantDownloaded(most int64) {
	r.Helper()
	if got := r.store.downloaded.Load(); got > most {
		r.Errorf("downloaded %d bytes, want at most %d", got, most)
	}
}

func TestAReplayKeepsUpWithAPlainDownload(t *testing.T) {
	for _, shape := range []struct{ files, messages, bodyBytes int }{{3, 2000, 16 << 10}, {96, 64, 16 << 10}, {3, 30, 1 << 20}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 1<<30)
			r.upload(shape.files, shape.messages, shape.bodyBytes)
			began := time.Now()
			r.together(3, func(int) error { return r.replay(1, r.last()) })
			plain := r.store.latency + r.store.perMiB*time.Duration(r.size)>>20
			if took := time.Since(began); took*70/100 > plain {
				t.Errorf("%+v: the replay took %v with %d requests, and one download takes %v", shape, took, r.gets(), plain)
			}
			r.wantDownloaded(r.size)
			if charged := r.memory.Status().Uses[budget.Caches].Bytes; charged != r.Bytes() || charged == 0 {
				t.Errorf("the cache holds %d bytes, and the budget counts %d", r.Bytes(), charged)
			}
			time.Sleep(idleTime + 2*sweepInterval)
			if r.Bytes() != 0 || r.sweeper != nil {
				t.Errorf("the idle cache holds %d bytes, or still has a timer", r.Bytes())
			}
		})
	}
}

func TestALookupFetchesLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1<<30)
		r.upload(2, 4000, 1000)
		must(t, r.with(2000, func(c streamfile.Copy) error {
			entry, err := r.disk.EntryOf(c, 2000)
			if err == nil && (entry.First != 2000 || entry.At != 2000) {
				t.Errorf("got message %d at %d", entry.First, entry.At)
			}
			return err
		}))
		must(t, r.with(6000, func(c streamfile.Copy) error {
			seq, found, err := c.Seek(0, 6000)
			if err == nil && (seq != 6000 || !found) {
				t.Errorf("Seek = %d, %v", seq, found)
			}
			return err
		}))
		time.Sleep(time.Second)
		r.wantDownloaded(2 * (minExtent + 8<<10))
	})
}

func TestASlowReaderDownloadsEachByteOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1<<30)
		r.upload(1, 1000, 16<<10)
		for next := uint64(1); next <= r.last(); time.Sleep(time.Second) {
			var err error
			next, err = r.read(next)
			must(t, err)
		}
		r.wantDownloaded(r.size)
	})
}

func TestManyReadersProgressInASmallCache(t *testing.T) {
	for _, othersHold := range []int64{0, 64 << 20} {
		synctest.Test(t, func(t *testing.T) {
			const readers, each = 200, 20
			r := newRig(t, 64<<20)
			r.upload(40, readers*each/40, 10<<10)
			r.memory.Account(budget.Delivering, "").Charge(othersHold)
			peak := r.together(readers, func(i int) error { return r.replay(uint64(i*each+1), uint64(i*each+each)) })
			if most := max((64<<20-othersHold)/8, minLimit) + 64<<10; peak > most {
				t.Errorf("the cache held %d bytes, want at most %d", peak, most)
			}
			r.wantDownloaded(2 * r.size)
		})
	}
}

func TestTheCacheShrinksWhenMemoryIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 64<<20)
		r.upload(1, 500, 16<<10)
		must(t, r.replay(1, r.last()))
		before := r.Bytes()
		r.memory.Account(budget.Delivering, "").Charge(64 << 20)
		time.Sleep(2 * sweepInterval)
		if before < 4<<20 || r.Bytes() > minLimit+64<<10 {
			t.Errorf("the cache went from %d to %d bytes", before, r.Bytes())
		}
	})
}

func TestMessagesLargerThanTheCacheAreFetchedOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 9 << 20
		r := newRig(t, 64<<20)
		r.upload(2, 2, size)
		if peak := r.together(4, func(i int) error { return r.replay(uint64(i+1), uint64(i+1)) }); peak > size+1<<20 {
			t.Errorf("the cache held %d bytes", peak)
		}
		r.wantDownloaded(r.size)
		into := queue.StreamBuffer{Whole: true}
		must(t, r.with(1, func(c streamfile.Copy) error { return c.Read(1, &into, 1) }))
		if into.Allocated() != 0 || len(into.Chunks[0].Data) < size {
			t.Errorf("the read has allocated %d bytes for a message of %d", into.Allocated(), len(into.Chunks[0].Data))
		}
	})
}

func TestAReaderThatWaitsForMemoryHoldsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 64<<20)
		r.upload(1, 10, 1000)
		into := queue.StreamBuffer{Whole: true}
		into.Reserve = func(int) error {
			time.Sleep(idleTime + 2*sweepInterval)
			if into.Reserve = nil; r.Bytes() != 0 {
				t.Errorf("the cache holds %d bytes", r.Bytes())
			}
			return nil
		}
		must(t, r.with(1, func(c streamfile.Copy) error { return c.Read(1, &into, readBytes) }))
		if n := len(into.Chunks); n == 0 || into.Chunks[n-1].Next() != 11 {
			t.Errorf("got %d chunks", n)
		}
	})
}

func hang(ctx context.Context, _ objectstore.Op, _ string) (objectstore.Cause, bool) {
	<-ctx.Done()
	return "", false
}

func TestAStoreThatHangsOnlyOnReadsIsReportedAsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1<<30)
		r.upload(1, 10, 100)
		monitor := objectstore.NewMonitor(r.store, slog.New(slog.DiscardHandler))
		r.Cache.store = monitor
		r.store.SetFault(hang)
		if _, err := r.read(1); err == nil {
			t.Fatal("the read succeeded")
		}
		time.Sleep(abortTime + time.Second)
		if status := monitor.Status(); status.Cause != objectstore.Slow {
			t.Errorf("the store's status is %+v", status)
		}
	})
}

func TestAnOutageIsNotDamageAndCausesFewRequests(t *testing.T) {
	outages := map[string]func(*network){
		"denied":    func(n *network) { n.SetFault(memstore.Failing(objectstore.Denied)) },
		"no bucket": func(n *network) { n.SetFault(memstore.Failing(objectstore.NoBucket)) },
		"hanging":   func(n *network) { n.SetFault(hang) },
		"broken":    func(n *network) { n.breakOff.Store(true) },
	}
	for name, begin := range outages {
		synctest.Test(t, func(t *testing.T) {
			const readers, outage = 50, 20 * time.Second
			r := newRig(t, 1<<30)
			r.upload(readers, 20, 1000)
			must(t, r.with(1, func(streamfile.Copy) error { return nil })) // one reader already has its index
			begin(r.store)
			began := time.Now()
			time.AfterFunc(outage, func() {
				if most := readers + int(outage/minRetryPause) + 3; r.gets() > most {
					t.Errorf("%s: %d requests, want at most %d", name, r.gets(), most)
				}
				r.store.SetFault(nil)
				r.store.breakOff.Store(false)
			})
			r.together(readers, func(i int) error {
				for tries := 0; ; tries++ {
					_, err := r.read(r.files[i].ID.First)
					switch {
					case err == nil:
						return nil
					case !errors.Is(err, ErrUnavailable) || streamfile.IsCorruptOrMissing(err) || objectstore.CauseOf(err) == "":
						return fmt.Errorf("%s: %w", name, err)
					case tries == 0 && time.Since(began) > stallTime+MaxWait:
						return fmt.Errorf("%s: the first error came after %v", name, time.Since(began))
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
			if took := time.Since(began); took < outage || took > outage+abortTime {
				t.Errorf("%s: the readers finished after %v", name, took)
			}
		})
	}
}

// The reader gets each range from another replica, and must not wait for this node's store again before each one.
func TestAStoreThatHangsInTheMiddleOfAFileDelaysAReaderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1<<30)
		r.upload(1, 500, 16<<10)
		must(t, r.with(1, func(streamfile.Copy) error { return nil }))
		r.store.SetFault(hang)
		began := time.Now()
		for seq := uint64(1); seq <= r.last(); seq += 20 {
			if _, err := r.read(seq); objectstore.CauseOf(err) != objectstore.Slow {
				t.Fatalf("got %v for message %d", err, seq)
			}
		}
		if took := time.Since(began); took > stallTime+MaxWait {
			t.Errorf("the reader has waited for %v", took)
		}
		r.store.SetFault(nil)
		time.Sleep(abortTime + maxRetryPause)
		must(t, r.replay(1, r.last()))
	})
}

func TestOneFailingObjectDoesNotHoldUpOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1<<30)
		r.upload(2, 500, 16<<10)
		r.store.SetFault(func(_ context.Context, _ objectstore.Op, key string) (objectstore.Cause, bool) {
			if key == r.files[0].key() {
				return objectstore.Denied, false
			}
			return "", false
		})
		for next := r.files[1].ID.First; next <= r.last(); {
			_, err := r.read(1)
			if objectstore.CauseOf(err) != objectstore.Denied {
				t.Fatalf("got %v from the failing object", err)
			}
			next, err = r.read(next)
			must(t, err)
		}
	})
}

func TestADamagedObjectIsReportedAndFetchedAgain(t *testing.T) {
	flip := func(at func(size int) int) func([]byte) []byte {
		return func(b []byte) []byte { b[at(len(b))]++; return b }
	}
	for name, test := range map[string]struct {
		damage func([]byte) []byte
		want   error
	}{
		"missing": {func([]byte) []byte { return nil }, streamfile.ErrMissing},
		"short":   {func(b []byte) []byte { return b[:len(b)-1] }, streamfile.ErrCorrupt},
		"header":  {flip(func(int) int { return 20 }), streamfile.ErrCorrupt},
		"index":   {flip(func(size int) int { return size - 1 }), streamfile.ErrCorrupt},
		"block":   {flip(func(size int) int { return size / 2 }), streamfile.ErrCorrupt},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 1<<30)
			r.upload(2, 500, 1000)
			for _, f := range r.files {
				intact := r.store.Content(f.key())
				r.store.SetContent(f.key(), test.damage(bytes.Clone(intact)))
				time.Sleep(2 * idleTime)
				before := r.gets()
				for range 50 {
					if err := r.replay(f.ID.First, f.ID.Last); !errors.Is(err, test.want) || errors.Is(err, ErrUnavailable) {
						t.Fatalf("%s: got %v, want %v", name, err, test.want)
					}
				}
				if name == "block" {
					must(t, r.replay(f.ID.Last-100, f.ID.Last))
				}
				if n := r.gets() - before; n > 12 {
					t.Errorf("%s: %d requests", name, n)
				}
				r.store.SetContent(f.key(), intact)
				time.Sleep(maxRetryPause)
				must(t, r.replay(f.ID.First, f.ID.Last))
			}
		})
	}
}

func TestCloseDoesNotWaitForTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1<<30)
		r.upload(2*maxRequests, 1, 8)
		r.store.latency = 0
		r.store.SetFault(hang)
		began := time.Now()
		time.AfterFunc(time.Millisecond, r.Close)
		r.together(len(r.files), func(i int) error {
			if _, err := r.read(uint64(i + 1)); !errors.Is(err, errClosed) {
				return fmt.Errorf("a read during Close returned %w", err)
			}
			return nil
		})
		if took := time.Since(began); took >= MaxWait {
			t.Errorf("the readers ended after %v", took)
		}
	})
}
