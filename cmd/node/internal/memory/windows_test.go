package memory

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func windowsOf(jobs uint64, sizes ...uint64) *windows {
	w := &windows{sizes: sizes, other: jobs}
	for _, size := range sizes {
		w.total += size
	}
	return w
}

func TestTheLargestWindowsGiveWay(t *testing.T) {
	const small, huge = 2 * 80_000 * queue.IDBytes, 1 << 40 // the small budget has room for 80,000 IDs
	for name, c := range map[string]struct {
		group, node   *windows
		budget        int64
		current, want uint64
	}{
		"enough room":           {windowsOf(0, 50_000), windowsOf(0, 50_000, 30_000), small, 0, 0},
		"one large window":      {windowsOf(0, 1000, 90_000), windowsOf(0, 90_000, 1000, 9000), small, 0, 60_000},
		"in another group":      {windowsOf(0, 1000), windowsOf(0, 50_000, 50_000, 1000), small, 0, 34_500},
		"after the trimming":    {windowsOf(0, 60_000), windowsOf(0, 60_000, 10_000), small, 60_000, 60_000},
		"after most IDs expire": {windowsOf(0, 50_000), windowsOf(0, 50_000), small, 60_000, 0},
		"many small windows":    {windowsOf(0, 200), windowsOf(0, slices.Repeat([]uint64{200}, 1000)...), small, 0, minWindow},
		"a full group":          {windowsOf(0, slices.Repeat([]uint64{200_000}, 100)...), windowsOf(0), huge, 0, 153_125},
		"beside unique jobs":    {windowsOf(13_500_000, 5_000_000), windowsOf(0), huge, 0, 3_500_000},
	} {
		got := lowerLimit(c.group.limit(c.group.groupAllowance(), c.current), c.node.limit(nodeAllowance(c.budget), c.current))
		if got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}
