package observe_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

func TestVHostWithoutLocalClientsIsSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, t.Context(), 1)
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine { return map[uint64]*leader.Engine{1: g.engine} },
		})
		go r.Run(t.Context())
		time.Sleep(stats.RateWindow * time.Second)
		g.publish(1, 10)
		time.Sleep(2 * time.Second)
		got := r.Totals(t.Context(), &stats.Ranges{}).VHosts
		if len(got) != 1 || got[0].Lengths.Now[0] != 10 || got[0].Lengths.Rate(stats.LengthSchema, 0) != 2 {
			t.Errorf("got %+v, want ten messages that have just come", got)
		}
	})
}

func TestStreamsAreNotPartOfTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, t.Context(), 1)
		if err := g.engine.Configure(t.Context(), 2, queue.Settings{VHost: "/", Name: "s", Stream: true}); err != nil {
			t.Fatal(err)
		}
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine { return map[uint64]*leader.Engine{1: g.engine} },
		})
		go r.Run(t.Context())
		time.Sleep(stats.RateWindow * time.Second)
		g.publish(1, 10)
		g.publish(2, 90)
		time.Sleep(2 * time.Second)
		v := r.Totals(t.Context(), &stats.Ranges{stats.Lengths: {Last: time.Now().Unix() - 1, Step: 4, Count: 2}}).VHosts[0]
		if !slices.Equal(v.Lengths.Now, []uint64{100, 100, 0}) || len(v.Lengths.Samples) != len(stats.LengthSchema) {
			t.Errorf("the lengths are %+v, want all 100 messages, in the columns that older nodes expect", v.Lengths)
		}
		if b := v.Backlog; b.Now[0] != 10 || b.Rate(observe.BacklogSchema, 0) != 2 || !slices.Equal(b.Samples[0], []uint64{10, 0}) {
			t.Errorf("the backlog is %+v, want the queue's 10 new messages", b)
		}
	})
}
