package group

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

func TestPausedGroupAppliesProposalsInOrderAfterResumeOrTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		proposals uint64
		then      func(*Pauses)
		want      time.Duration
	}{
		"resumed":                  {3, func(ps *Pauses) { ps.Resume(1) }, 0},
		"abandoned":                {3, func(*Pauses) {}, time.Second},
		"shared, but not extended": {3, func(ps *Pauses) { ps.PauseProposals(2, time.Hour); ps.Resume(1) }, time.Second},
		"leadership transfer":      {3, func(ps *Pauses) { ps.suspend()() }, 0},
		"too many proposals":       {maxProposals + 2, func(*Pauses) {}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				g := awaitLeading(t, newWorld(t).startThree()).group
				g.Pauses().PauseProposals(1, time.Second)
				began, done := time.Now(), make(chan time.Duration, c.proposals)
				for n := range c.proposals {
					g.Propose(numbered(n+1), func(answers []queue.Result, err error) {
						if err != nil || answers[0].Status != queue.Applied {
							t.Errorf("proposal %d: %v, %v", n+1, answers, err)
						}
						done <- time.Since(began)
					})
				}
				c.then(g.Pauses())
				if took := <-done; took < c.want || took > c.want+100*time.Millisecond {
					t.Errorf("the first proposal took %v, want %v", took, c.want)
				}
				for range c.proposals - 1 {
					<-done
				}
			})
		})
	}
}

func TestAFollowerNoticesThatAPauseHasEndedEarly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newWorld(t).startThree()
		leader := awaitLeading(t, ps)
		follower := without(ps, leader)[0].group
		catchUp := func() uint64 {
			index, err := leader.group.ReadIndex(t.Context(), true)
			if err = errors.Join(err, follower.AwaitApplied(t.Context(), index)); err != nil {
				t.Fatal(err)
			}
			return index
		}
		for n, want := range []error{nil, errChanged} {
			c := follower.StartCapture(nil)
			leader.group.Pauses().PauseProposals(1, time.Second)
			leader.group.Propose(numbered(uint64(n+1)), func([]queue.Result, error) {})
			catchUp()
			c.Mark(func(*queue.State) {})
			time.Sleep(time.Duration(n) * 2 * time.Second)
			index := catchUp()
			leader.group.Pauses().Resume(1)
			catchUp() // apply further entries; UnchangedThrough must ignore entries after index
			if err := c.UnchangedThrough(index); !errors.Is(err, want) {
				t.Errorf("after %d s: %v, want %v", 2*n, err, want)
			}
			c.Release()
		}
	})
}
