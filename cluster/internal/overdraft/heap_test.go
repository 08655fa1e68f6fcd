package overdraft

import (
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/budget"
)

func TestOnlyAHugeEntryWaitsForRoomInTheHeap(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(256 << 20))
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			budgetMiB, entryMiB int
			want                time.Duration
		}{{1024, 200, 0}, {64, 60, 0}, {64, 200, roomTimeout}} {
			began := time.Now()
			NewGate(budget.New(int64(tt.budgetMiB)<<20)).AwaitRoom(t.Context(), tt.entryMiB<<20)
			if got := time.Since(began); got != tt.want {
				t.Errorf("%+v: waited %v", tt, got)
			}
		}
	})
}
