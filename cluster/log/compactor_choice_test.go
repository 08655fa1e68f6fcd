package log

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCompactionWaitsForShrinkingDataOnlyIfThereIsMuchToCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 32 << 20
		for need, want := range map[int64]bool{0: false, reserveBytes - 1: false, 1 << 20: true} {
			r := compactor{l: &Log{cfg: Config{SegmentBytes: size}}}
			s := new(segment)
			s.liveness.fell = time.Now()
			from, to := r.choose([]candidate{{segment: s, size: size, need: need}})
			if waits := from == to; waits != want {
				t.Errorf("with %d live bytes, waits = %v, want %v", need, waits, want)
			}
		}
	})
}
