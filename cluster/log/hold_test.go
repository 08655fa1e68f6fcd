package log_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

func wantHeld(t *testing.T, h *log.Hold, es []*raft.Log) {
	t.Helper()
	for _, e := range es {
		if got, err := h.Payload(e.Index); err != nil || !bytes.Equal(got, e.Data) {
			t.Fatalf("entry %d: %d of %d bytes, error %v", e.Index, len(got), len(e.Data), err)
		}
	}
}

func TestPinnedEntriesAreNotCompactedUntilUnpinned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, cfg := memfs.New(1), small
		cfg.Thin = thin
		l, _, es := filled(t, disk, cfg, 1000)
		l.mustEnd(t)
		l = start(t, disk, dir, cfg) // with empty caches
		defer l.mustEnd(t)
		g := l.Group(1)
		h := g.Hold()
		h.Limit(300)
		g.SetLive(newLiveSet())
		must(t, g.DeleteRange(1, 999))
		time.Sleep(time.Minute)

		held, before := es[:300], l.Stats()
		wantHeld(t, h, held)
		rand.New(rand.NewPCG(1, 1)).Shuffle(len(held), func(i, j int) { held[i], held[j] = held[j], held[i] })
		wantHeld(t, h, held)
		if after := l.Stats(); after.CacheBytes != before.CacheBytes {
			t.Errorf("reading changed the caches from %d to %d bytes", before.CacheBytes, after.CacheBytes)
		}
		if _, err := h.Payload(600); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("an entry after the limit was not compacted: %v", err)
		}
		h.Release()
		time.Sleep(time.Minute)
		if _, _, err := g.Payload(150); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("an entry was not compacted after the release: %v", err)
		}
	})
}

// liveFunc is a log.Live that runs the function and then reports no live entries.
type liveFunc func()

func (f liveFunc) LiveEntries(uint64, uint64, func(uint64, []uint32) bool) { f() }

// The Hold is taken while the compactor is counting live entries or selecting the entries to copy.
func TestPinningEntriesProtectsThemFromARunningCompaction(t *testing.T) {
	for query := 1; query <= 2; query++ {
		synctest.Test(t, func(t *testing.T) {
			l, _, es := filled(t, memfs.New(1), small, 300)
			defer l.mustEnd(t)
			g, holds, queries := l.Group(1), make(chan *log.Hold, 1), 0
			must(t, g.DeleteRange(1, 299))
			g.SetLive(liveFunc(func() {
				if queries++; queries == query {
					holds <- g.Hold()
				}
			}))
			time.Sleep(time.Minute)
			wantHeld(t, <-holds, es)
		})
	}
}
