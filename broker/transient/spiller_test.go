package transient

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient/spill"
	"github.com/warrenmq/warren/internal/testtier"
)

// memDisk is a spill.Disk with injectable faults.
type memDisk struct {
	mu                          sync.Mutex
	files                       map[string][]byte
	written                     int
	writeErr, readErr, spaceErr error
	hang                        chan struct{} // if non-nil, each write blocks until this channel is closed
}

type memFile struct {
	d    *memDisk
	name string
}

func (d *memDisk) set(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

func (d *memDisk) Create(name string) (io.WriteCloser, error) {
	d.set(func() { d.files[name] = nil })
	return memFile{d, name}, nil
}

func (f memFile) Close() error { return nil }

func (f memFile) Write(p []byte) (n int, err error) {
	var hang chan struct{}
	f.d.set(func() { hang = f.d.hang })
	if hang != nil {
		<-hang
	}
	f.d.set(func() {
		if err = f.d.writeErr; err == nil {
			f.d.files[f.name] = append(f.d.files[f.name], p...)
			f.d.written += len(p)
			n = len(p)
		}
	})
	return n, err
}

func (d *memDisk) ReadAt(name string, p []byte, offset int64) (err error) {
	d.set(func() {
		file, ok := d.files[name]
		if err = d.readErr; !ok {
			err = fs.ErrNotExist
		} else if err == nil {
			_, err = bytes.NewReader(file).ReadAt(p, offset)
		}
	})
	return err
}

func (d *memDisk) Remove(name string) error {
	d.set(func() { delete(d.files, name) })
	return nil
}

func (d *memDisk) usage() (files, size int) {
	d.set(func() {
		for _, f := range d.files {
			files, size = files+1, size+len(f)
		}
	})
	return files, size
}

const spillLimit = 1 << 20

// spilling is a log with a running spiller.
type spilling struct {
	*writer
	disk     *memDisk
	spiller  *Spiller
	logged   bytes.Buffer
	answered int
	ended    chan struct{}
	err      error // returned by Run
}

func withSpiller(t *testing.T, test func(*testing.T, *spilling)) {
	synctest.Test(t, func(t *testing.T) {
		s := &spilling{writer: &writer{t: t, log: NewLog(spillLimit, func([]queue.ID) {})}, disk: &memDisk{files: map[string][]byte{}}, ended: make(chan struct{})}
		s.spiller = NewSpiller(s.log, SpillConfig{
			Disk: s.disk, Logger: slog.New(slog.NewTextHandler(&s.logged, nil)),
			CheckSpace: func() (err error) {
				s.disk.set(func() { err = s.disk.spaceErr })
				return err
			},
		})
		ctx, stop := context.WithCancel(t.Context())
		go func() {
			defer close(s.ended)
			s.err = s.spiller.Run(ctx)
		}()
		s.control(queue.Configure{Queue: q1}, queue.Configure{Queue: q2})
		test(t, s)
		stop()
		<-s.ended
		if files, _ := s.disk.usage(); files > 0 || s.err != nil {
			t.Errorf("Run returned %v and left %d files", s.err, files)
		}
	})
}

// send publishes one batch and waits until the spiller is idle.
func (s *spilling) send(to []queue.ID, bodies ...[]byte) {
	var b queue.Builder
	for _, body := range bodies {
		b.Add(to, &queue.Message{RoutingKey: "k", Body: body, TTL: queue.NoTTL})
	}
	s.seq++
	s.log.Propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, s.seq), func(_ []queue.Result, err error) {
		if err != nil {
			s.t.Error(err)
		}
		s.answered++
	})
	synctest.Wait()
}

// fill publishes messages 1 to n to q1.
func (s *spilling) fill(n uint64, size int) {
	for seq := range n {
		s.send([]queue.ID{q1}, numbered(seq+1, size))
	}
}

func numbered(seq uint64, size int) []byte {
	text := fmt.Appendf(nil, "%d;", seq)
	return bytes.Repeat(text, size/len(text)+1)[:size]
}

func (s *spilling) expect(q queue.ID, seq uint64, want []byte) {
	s.t.Helper()
	if got := s.body(q, seq); !bytes.Equal(got, want) {
		s.t.Fatalf("queue %d, message %d: %d bytes %.20q, want %d bytes %.20q", q, seq, len(got), got, len(want), want)
	}
}

func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestABacklogSpillsAndComesBackInOrder(t *testing.T) {
	for _, size := range []int{100, 10 << 10, 100 << 10, 3 * spillLimit} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			withSpiller(t, func(t *testing.T, s *spilling) {
				n := uint64(max(3*spillLimit/(size+entryBytes), 4))
				for seq := uint64(1); seq <= n; seq++ {
					s.send([]queue.ID{q1}, numbered(seq, size))
					if stats := s.spiller.Stats(); s.answered != int(seq) || stats.MemoryBytes > spillLimit/2 {
						t.Fatalf("after %d publishes, %d are answered: %+v", seq, s.answered, stats)
					}
				}
				for seq := uint64(1); seq <= n; seq++ {
					s.expect(q1, seq, numbered(seq, size))
					s.ack(q1, seq, seq)
				}
				settle(2 * checkEvery)
				if files, _ := s.disk.usage(); files > 0 || s.spiller.Stats().DiskBytes > 0 {
					t.Errorf("%d files are left of an empty queue: %+v", files, s.spiller.Stats())
				}
			})
		})
	}
}

func TestQueueWithoutBacklogNeverSpills(t *testing.T) {
	withSpiller(t, func(t *testing.T, s *spilling) {
		for seq := uint64(1); seq <= 1000; seq++ {
			s.send([]queue.ID{q1}, numbered(seq, 10<<10))
			if seq > 10 {
				s.ack(q1, seq-10, seq-10)
			}
		}
		if s.disk.written > 0 {
			t.Errorf("%d bytes were written for a backlog of 10 messages", s.disk.written)
		}
	})
}

func TestSpillFilesAreCompactedWhenMostOfTheirDataIsPurged(t *testing.T) {
	withSpiller(t, func(t *testing.T, s *spilling) {
		const n = 1000
		for seq := uint64(1); seq <= n; seq++ {
			s.send([]queue.ID{q1}, numbered(seq, 10<<10))
			s.send([]queue.ID{q2}, numbered(seq, 10))
		}
		s.control(queue.Purge{Queue: q1, Through: n})
		settle(10 * checkEvery)
		if _, size := s.disk.usage(); size > n*100 {
			t.Errorf("%d bytes on disk for %d messages of 10 bytes", size, n)
		}
		for seq := uint64(1); seq <= n; seq++ {
			s.expect(q2, seq, numbered(seq, 10))
		}
	})
}

func TestPublishersAreBlockedUntilSpillingToDiskWorksAgain(t *testing.T) {
	for name, fault := range map[string]func(*memDisk, error){
		"low on disk": func(d *memDisk, err error) { d.spaceErr = err },
		"write error": func(d *memDisk, err error) { d.writeErr = err },
	} {
		t.Run(name, func(t *testing.T) {
			withSpiller(t, func(t *testing.T, s *spilling) {
				const n, size = 64, 64 << 10
				s.disk.set(func() { fault(s.disk, syscall.ENOSPC) })
				s.fill(n, size)
				settle(time.Minute)
				files, _ := s.disk.usage()
				if stats := s.spiller.Stats(); s.answered == n || stats.MemoryBytes > spillLimit || !stats.Stalled || files > 0 {
					t.Fatalf("%d of %d publishes answered, %d files, %+v", s.answered, n, files, stats)
				}
				if got := strings.Count(s.logged.String(), syscall.ENOSPC.Error()); got != 1 {
					t.Errorf("the cause was logged %d times, want once:\n%s", got, &s.logged)
				}
				s.disk.set(func() { fault(s.disk, nil) })
				settle(2 * checkEvery)
				if stats := s.spiller.Stats(); s.answered != n || stats.Stalled {
					t.Fatalf("%d of %d publishes answered after the fault, %+v", s.answered, n, stats)
				}
				for seq := uint64(1); seq <= n; seq++ {
					s.expect(q1, seq, numbered(seq, size))
				}
			})
		})
	}
}

func TestOtherQueuesWorkDuringASlowWrite(t *testing.T) {
	withSpiller(t, func(t *testing.T, s *spilling) {
		hang := make(chan struct{})
		s.disk.set(func() { s.disk.hang = hang })
		s.fill(10, 64<<10)
		s.publish([]queue.ID{q2}, []byte("reply"))
		s.expect(q2, 1, []byte("reply"))
		s.expect(q1, 1, numbered(1, 64<<10))
		s.ack(q1, 1, 2) // settle two messages while the write of their spill file hangs
		close(hang)
		synctest.Wait()
		if s.disk.written == 0 {
			t.Fatal("nothing was spilled")
		}
		s.expect(q1, 3, numbered(3, 64<<10))
	})
}

func TestAnUnreadableMessageStopsTheSpiller(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*memDisk)
		fatal error
	}{
		"flipped bit": {func(d *memDisk) {
			for _, f := range d.files {
				f[100] ^= 1
			}
		}, spill.ErrCorrupt},
		"removed file":        {func(d *memDisk) { clear(d.files) }, fs.ErrNotExist},
		"I/O error":           {func(d *memDisk) { d.readErr = syscall.EIO }, syscall.EIO},
		"no file descriptors": {func(d *memDisk) { d.readErr = syscall.EMFILE }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withSpiller(t, func(t *testing.T, s *spilling) {
				s.fill(100, 10<<10)
				s.disk.set(func() { c.fault(s.disk) })
				var first queue.Item
				s.log.Locked(func(state *queue.State) { first, _ = state.Queue(q1).Lookup(1) })
				if m, _, err := s.log.Message(first.Ref); err == nil {
					t.Fatalf("Message returned %.20q", m.Body)
				}
				synctest.Wait()
				if !errors.Is(s.err, c.fatal) {
					t.Errorf("Run returned %v, want %v", s.err, c.fatal)
				}
				if s.err = nil; c.fatal == nil {
					s.disk.set(func() { s.disk.readErr = nil })
					s.expect(q1, 1, numbered(1, 10<<10))
				}
			})
		})
	}
}

func TestPendingDeadLettersAreSpilledAndKept(t *testing.T) {
	withSpiller(t, func(t *testing.T, s *spilling) {
		const n, size = 200, 10 << 10
		s.control(queue.Configure{Queue: q1, Settings: queue.Settings{DeadLetters: true}})
		s.fill(n, size)
		s.control(queue.Settle{Queue: q1, Kind: queue.Reject, Ranges: []queue.Range{{First: 1, Last: n}}, Bytes: queue.UnknownBytes})
		settle(10 * checkEvery)
		var letters []queue.DeadLetter
		s.log.Locked(func(state *queue.State) { letters = state.Queue(q1).DeadLetters(0, n) })
		if len(letters) != n {
			t.Fatalf("%d dead letters, want %d", len(letters), n)
		}
		for i, letter := range letters {
			if m, _, err := s.log.Message(letter.Ref); err != nil || !bytes.Equal(m.Body, numbered(uint64(i+1), size)) {
				t.Fatalf("dead letter %d: %.20q, %v", i+1, m.Body, err)
			}
		}
	})
}

// After any sequence of publishes, settlements and injected faults, every live message reads back unchanged.
func TestSpillingKeepsEveryLiveMessage(t *testing.T) {
	type key struct {
		q   queue.ID
		seq uint64
	}
	for seed := range testtier.Size[uint64](2, 5) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withSpiller(t, func(t *testing.T, s *spilling) {
				rng := rand.New(rand.NewPCG(seed, 0))
				var live []key
				bodies, next := map[key][]byte{}, map[queue.ID]uint64{}
				for step := range uint64(600) {
					switch rng.IntN(10) {
					default:
						to := [][]queue.ID{{q1}, {q2}, {q1, q2}}[rng.IntN(3)]
						batch := make([][]byte, 1+rng.IntN(8))
						for i := range batch {
							batch[i] = numbered(step*10+uint64(i), rng.IntN(1<<rng.IntN(18)))
							for _, q := range to {
								next[q]++
								live, bodies[key{q, next[q]}] = append(live, key{q, next[q]}), batch[i]
							}
						}
						for s.send(to, batch...); s.answered < int(s.seq); settle(checkEvery) {
							s.disk.set(func() { s.disk.writeErr = nil })
						}
					case 0, 1, 2:
						for range min(rng.IntN(18), len(live)) {
							i := rng.IntN(len(live))
							s.expect(live[i].q, live[i].seq, bodies[live[i]])
							s.ack(live[i].q, live[i].seq, live[i].seq)
							live[i], live = live[len(live)-1], live[:len(live)-1]
						}
					case 3:
						s.disk.set(func() { s.disk.writeErr = []error{nil, nil, syscall.EIO}[rng.IntN(3)] })
						settle(checkEvery)
					}
				}
				if _, size := s.disk.usage(); size == 0 || uint64(size) != s.spiller.Stats().DiskBytes {
					t.Errorf("%d bytes on disk, %+v", size, s.spiller.Stats())
				}
				for _, k := range live {
					s.expect(k.q, k.seq, bodies[k])
				}
			})
		})
	}
}

func TestMessagesInMemoryAreCounted(t *testing.T) {
	withSpiller(t, func(t *testing.T, s *spilling) {
		s.fill(200, 10<<10)
		_, inMemory := s.kept()
		s.log.Locked(func(state *queue.State) {
			if got := state.Queue(q1).MessagesAfter(s.log.SpilledThrough()); got != uint64(inMemory) || got == 0 || got == 200 {
				t.Errorf("MessagesAfter = %d, and %d of 200 messages are in memory", got, inMemory)
			}
		})
	})
}
