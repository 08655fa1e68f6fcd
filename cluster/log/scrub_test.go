package log_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

// The scrubber finds a flipped bit in an entry that nothing else reads. If the entry is no longer needed, no group is marked corrupt.
func TestScrubberFindsCorruptionInUnreadEntries(t *testing.T) {
	for _, tc := range []struct {
		name   string
		rate   int64
		needed bool
		spare  bool
		found  int
	}{
		{"needed", 1 << 20, true, true, 1},
		{"needed, other replicas unhealthy", 1 << 20, true, false, 0},
		{"settled", 1 << 20, false, true, 0},
		{"scrubbing disabled", -1, true, true, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := writeGroups(t, 150, 700)
				b := peek(t, w.disk, w.segments[0])
				at := int64(strings.Index(string(b), string(content(2, 9, 1, 700)))) + 500
				cfg := small
				cfg.ScrubBytes, cfg.ReclaimBytes = tc.rate, 1<<20
				found := make(chan uint64, 8)
				cfg.OnCorrupt = func(group uint64, err error) { found <- group }
				cfg.Spare = func(uint64) bool { return tc.spare }
				l := start(t, w.disk, dir, cfg)
				live := newLiveSet()
				for i := range uint64(149) { // all entries but one stay live
					if i+1 != 9 || tc.needed {
						live.set(i+1, 0)
					}
				}
				must(t, l.Group(2).DeleteRange(1, 140))
				l.Group(2).SetLive(live)
				flip(t, w.disk, w.segments[0], at, 0)
				time.Sleep(5 * time.Minute)
				if len(found) != tc.found || (tc.found > 0 && <-found != 2) {
					t.Errorf("%d groups were found corrupt, want %d", len(found), tc.found)
				}
				if s := l.Stats(); (s.Scrubbed > 0) != (tc.rate > 0) || s.Damages != uint64(tc.found) {
					t.Errorf("%d bytes were read, %d groups were corrupt", s.Scrubbed, s.Damages)
				}
				if !tc.spare {
					var e raft.Log
					if err := l.Group(2).GetLog(149, &e); err != nil {
						t.Errorf("intact entry: %v", err)
					}
					if _, _, err := l.Group(2).Payload(9); !errors.Is(err, log.ErrCorrupt) || len(found) != 1 {
						t.Errorf("corrupt entry: %v, reported %d times", err, len(found))
					}
				}
				l.mustEnd(t)
			})
		})
	}
}

// A segment is scrubbed once a day, within the rate limit.
func TestScrubbingIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writeGroups(t, 1500, 700)
		cfg := small
		cfg.ScrubBytes = 100 << 10
		l := start(t, w.disk, dir, cfg)
		read := func(during time.Duration) uint64 {
			before := l.Stats().Scrubbed
			time.Sleep(during)
			return l.Stats().Scrubbed - before
		}
		read(59 * time.Second)
		if n := read(10 * time.Second); n == 0 || n > 2<<20 {
			t.Errorf("%d bytes were read in ten seconds", n)
		}
		all := read(time.Hour) + 2<<20
		if n := read(12 * time.Hour); n > 0 {
			t.Errorf("%d bytes were read again", n)
		}
		if n := read(24 * time.Hour); n < all/2 || n > 2*all {
			t.Errorf("%d bytes were read the next day, about %d at first", n, all)
		}
		l.mustEnd(t)
	})
}
