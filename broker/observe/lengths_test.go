package observe_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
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
