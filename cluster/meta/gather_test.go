package meta

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/warrenmq/warren/proto"
)

func TestProposalsAreDelayedForBatchingOnlyUnderConcurrentLoad(t *testing.T) {
	request := func(origin rune) appendRequest {
		return appendRequest{batch: &pb.MetaBatch{Origin: string(origin), Commands: []*pb.MetaCommand{{}}}}
	}
	for _, c := range []struct {
		name              string
		committed, queued int           // number of batches in the previous commit, and number queued during it
		idle              time.Duration // time since the previous commit
		arrivals          string        // origin nodes of the later batches, one letter each; batches arrive 1 ms apart
		want              int
		wait              time.Duration
	}{
		{name: "one client does not wait", committed: 1, arrivals: "b", want: 1},
		{name: "three clients do not wait", committed: 2, queued: 1, arrivals: "bc", want: 1},
		{name: "four clients share an entry", committed: 2, queued: 2, arrivals: "bcab", want: 4, wait: 3 * time.Millisecond},
		{name: "the window bounds the wait", committed: 6, arrivals: "b", want: 2, wait: gatherWindow},
		{name: "the window grows with the clients", committed: 30, arrivals: "b", want: 2, wait: 30 * gatherPerCommand},
		{name: "the window has a maximum", committed: 1000, arrivals: "b", want: 2, wait: maxGatherWindow},
		{name: "the window starts at the commit", committed: 6, idle: gatherWindow, arrivals: "b", want: 1},
		{name: "an origin at its limit ends the wait", committed: 100, arrivals: "aaab", want: maxSending, wait: 3 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newAppender("a", nil)
				expected := forecastAfter(c.committed + c.queued)
				time.Sleep(c.idle)
				for i, origin := range c.arrivals {
					defer time.AfterFunc(time.Duration(i+1)*time.Millisecond, func() { a.queue <- request(origin) }).Stop()
				}
				start := time.Now()
				if got := len(a.gather(request('a'), expected)); got != c.want || time.Since(start) != c.wait {
					t.Errorf("gathered %d batches in %v of virtual time, want %d in %v", got, time.Since(start), c.want, c.wait)
				}
			})
		})
	}
}

func TestManyClientsShareEntriesAndALaterClientDoesNotWait(t *testing.T) {
	const clients, rounds = 64, 8
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		m := c.follower().running()
		before := m.Status().Applied
		c.setLatency(time.Millisecond)
		var running sync.WaitGroup
		for client := range clients {
			running.Go(func() {
				for round := range rounds {
					if _, err := m.Apply(t.Context(), declare(fmt.Sprint(client, "-", round))); err != nil {
						t.Error(err)
					}
					time.Sleep(time.Duration(client) * 100 * time.Microsecond)
				}
			})
		}
		running.Wait()
		if entries := m.Status().Applied - before; entries > 3*rounds {
			t.Errorf("%d rounds took %d entries, want at most %d", rounds, entries, 3*rounds)
		}
		c.setLatency(0)
		time.Sleep(clientsGoneAfter)
		m.proposer.proposals.mu.Lock()
		m.proposer.proposals.clients = clients // as if all of them had shared the last entry
		m.proposer.proposals.mu.Unlock()
		began := time.Now()
		if _, err := m.Apply(t.Context(), declare("alone")); err != nil || time.Since(began) >= maxBatchWindow {
			t.Errorf("a single declare returned %v after %v", err, time.Since(began))
		}
	})
}
