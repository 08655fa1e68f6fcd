//go:build !race || long

// The race detector makes scanning a long backlog too slow for the quick tiers.

package leader_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestDisjointFiltersReadEachMessageOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{})
		log := g.countReads()
		batch := colored(t, strings.Repeat("r b ", 500))
		for range backlog() / 1000 {
			g.send(batch...)
		}
		g.consumeFiltered(3, 1, "color = 'none'")
		if most := log.most.Load(); most == 0 || most > 5000 {
			t.Errorf("%d reads in one pass", most)
		}
		for i, color := range []string{"r", "b"} { // the "r" consumer finishes before the "b" consumer starts
			sub, last := uint64(i+1), uint64(backlog()-1+i)
			g.consumeFiltered(sub, 0, "color = '"+color+"'")
			for first := sub; first <= last; first += 2000 {
				g.do(leader.Credit{Sub: sub, Messages: 1000})
				if got := g.deliveries(); len(got) != 1000 || strings.Count(strings.Join(got, ""), color) != 1000 {
					t.Fatalf("%d deliveries from %d on, want 1000 of color %s", len(got), first, color)
				}
				g.number++
				g.do(leader.Settle{Sub: sub, Queue: q1, Number: g.number, Answer: leader.Ack, Spans: seqs(first, first+1999)})
			}
		}
		if left, reads := g.messages(), log.reads.Load(); left != 0 || reads > int64(backlog())*251/100 {
			t.Errorf("%d messages are left after %d reads of %d", left, reads, backlog())
		}
	})
}
