package edge

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
)

func TestBatchesKeepWaitingOnlyIfWaitingHelps(t *testing.T) {
	const batches = 1000
	a, b := confirm.Receipt{Confirms: new(tally)}, confirm.Receipt{Confirms: new(tally)}
	type batch = []confirm.Receipt
	for name, c := range map[string]struct {
		confirmed, next batch
		waiting         int
		commit, wait    time.Duration
		delayed         int // batches that wait until the timeout
	}{
		"a single synchronous publisher": {batch{a}, batch{a}, 0, time.Second, 0, 0},
		"all publishers return":          {batch{a, b}, batch{b, a}, 0, time.Second, 0, 0},
		"a publisher does not return":    {batch{a, b}, batch{b}, 0, time.Second, maxLinger, 8},
		"a fast commit":                  {batch{a, b}, batch{b}, 0, time.Microsecond, time.Microsecond, 8},
		"a burst that awaits confirms":   {batch{a, a}, batch{a, a}, 2, time.Second, maxStreamingLinger, 8},
		"a reply overtakes the confirm":  {batch{a}, batch{a}, 1, time.Second, 0, 0},
		"a stream":                       {batch{a, a}, batch{a, a}, 1, time.Second, maxStreamingLinger, batches},
	} {
		synctest.Test(t, func(t *testing.T) {
			woken := make(chan struct{})
			l := linger{wake: func() { woken <- struct{}{} }}
			began, delayed := time.Now(), 0
			for range batches {
				l.begin(c.confirmed, c.next[:c.waiting], c.commit)
				for ; l.holds(len(c.next)); delayed++ {
					<-woken
				}
				l.end(c.next)
			}
			if took := time.Since(began); delayed != c.delayed || took != time.Duration(delayed)*c.wait {
				t.Errorf("%s: %d batches waited %v in total, want %d that wait %v each", name, delayed, took, c.delayed, c.wait)
			}
		})
	}
}
