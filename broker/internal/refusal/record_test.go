package refusal

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestASeriesEndsAfterAQuietWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Record
		k := Key{Kind: Publish, Reason: QueueFull, VHost: "/", Queue: "q"}
		for range 3 {
			r.Add(k, 2, "", Client{})
			time.Sleep(Window - time.Second)
		}
		if got := r.Recent(); len(got) != 1 || got[0].Count != 6 || got[0].Age != Window-time.Second || got[0].Began != 3*got[0].Age {
			t.Errorf("got %+v", got)
		}
		time.Sleep(time.Second)
		r.Add(k, 1, "", Client{})
		if got := r.Recent(); len(got) != 1 || got[0].Count != 1 {
			t.Errorf("after a pause: %+v", got)
		}
		time.Sleep(Window)
		totals := map[Reason]uint64{}
		r.Totals(Publish, func(reason Reason, n uint64) { totals[reason] = n })
		if got := r.Recent(); len(got)+len(r.causes) != 0 || totals[QueueFull] != 7 || len(totals) != len(usualReasons[Publish]) {
			t.Errorf("got %+v and the totals %v", got, totals)
		}
	})
}

func TestAnAckTimeoutIsKeptLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Record
		r.Add(Key{Kind: Request, Reason: AckTimeout}, 1, "", Client{})
		for _, want := range []int{1, 0} {
			time.Sleep(ackTimeoutWindow / 2)
			if got := r.Recent(); len(got) != want {
				t.Errorf("got %+v, want %d entries", got, want)
			}
		}
	})
}

func TestAFloodIsCountedWithinTheLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Record
		long := strings.Repeat("x", 10*maxText)
		for i := range 1000 {
			r.Add(Key{Kind: Request, Reason: LoginFailed, User: fmt.Sprint(i, long)}, 1, long, Client{Name: long, Host: fmt.Sprint(i)})
		}
		r.Add(Key{Kind: Publish, Reason: NotFound, VHost: "v", Exchange: "x"}, 1, "", Client{})
		var sum uint64
		named := false
		for _, e := range r.Recent() {
			sum, named = sum+e.Count, named || e.Exchange == "x"
			if len(e.User) > maxText || len(e.Detail) > maxText || len(e.Clients) > maxClients {
				t.Fatalf("unbounded entry: %+v", e)
			}
		}
		if sum != 1001 || !named || len(r.recent) != maxPerCause+2 {
			t.Errorf("%d refusals in %d entries; the other cause has its name: %t", sum, len(r.recent), named)
		}
		r.Forget("v")
		if len(r.Recent()) != maxPerCause+1 {
			t.Error("the virtual host's entry remains")
		}
	})
}
