package alarm

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestHeadroomKeepsAWriteAboveTheDiskLimit(t *testing.T) {
	g := &gauge{total: 1 << 30, free: DefaultDiskFreeLimit.Bytes + 1000}
	run(t, g, func(t *testing.T, a *Alarms, _ *[]Kind) {
		expect := func(when string, fits int64) {
			t.Helper()
			if exact, more := a.CheckHeadroom(fits), a.CheckHeadroom(fits+1); exact != nil || more == nil {
				t.Errorf("%s: %d bytes returned %v, and one more returned %v", when, fits, exact, more)
			}
		}
		expect("at the start", 1000)
		g.set(0, DefaultDiskFreeLimit.Bytes+10)
		expect("before the next poll", 10)
		a.SetDiskFreeLimit(Limit{Bytes: DefaultDiskFreeLimit.Bytes - 5})
		synctest.Wait()
		expect("with a lower limit", 15)
		if kind := a.PeerAlarms("self"); kind != None {
			t.Errorf("a refused write raised the alarm %v", kind)
		}
		g.mu.Lock()
		g.err = errors.New("cannot measure")
		g.mu.Unlock()
		if err := a.CheckHeadroom(1 << 40); err != nil {
			t.Errorf("a disk that cannot be measured returned %v", err)
		}
	})
}
