package find

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestScanRestsOnlyWhileTheNodeDelivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steps, step = 1000, 100 * time.Microsecond
		var count uint64
		p := newPacer(func() uint64 { return count })
		scan := func(deliveriesPerStep uint64) time.Duration {
			began := time.Now()
			for range steps {
				time.Sleep(step)
				count += deliveriesPerStep
				p.rest(t.Context())
			}
			return time.Since(began)
		}
		if took := scan(0); took != steps*step {
			t.Errorf("a scan on an idle node took %v, want %v", took, steps*step)
		}
		want := (1 + restFactor) * steps * step
		if took := scan(1); took > want || took < want-minRest {
			t.Errorf("a scan beside a consumer took %v, want %v", took, want)
		}
		scan(0)
		if took := scan(0); took != steps*step {
			t.Errorf("a scan after the last delivery took %v, want %v", took, steps*step)
		}
	})
}
