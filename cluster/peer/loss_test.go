package peer

import (
	"math"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/tcpsock"
)

func TestOnlyLastingLossIsReported(t *testing.T) {
	const takenBack = math.MaxUint32 - 9 // the receiver reported 10 duplicates
	for name, test := range map[string]struct {
		lost []uint32 // of 100 segments in each second
		want int64
	}{
		"lasting":                  {[]uint32{10, 10, 10, 10, 10}, 10},
		"slight":                   {[]uint32{1, 1, 1, 1, 1}, 0},
		"one outage":               {[]uint32{0, 90, 90, 0, 0}, 0},
		"spurious retransmissions": {[]uint32{10, takenBack, 10, takenBack, 10, takenBack, 10, takenBack}, 0},
	} {
		var m lossMeter
		now := time.Now()
		for _, lost := range test.lost {
			now = now.Add(time.Second)
			m.add(now, tcpsock.Counters{Sent: 100, Lost: lost})
		}
		if got, later := m.percent(now), m.percent(now.Add(lossSeconds*time.Second)); got != test.want || later != 0 {
			t.Errorf("%s: %d%%, and later %d%%; want %d%% and 0%%", name, got, later, test.want)
		}
	}
}
