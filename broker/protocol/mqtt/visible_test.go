package mqtt

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// laggingPeers is a valid lease on a node whose peers need some time to catch up with its definitions.
type laggingPeers struct{ lag atomic.Int64 }

func (*laggingPeers) Covers(time.Time) bool                               { return true }
func (*laggingPeers) Await(context.Context, time.Time) error              { return nil }
func (*laggingPeers) AwaitUnlessOffline(context.Context, time.Time) error { return nil }
func (l *laggingPeers) AwaitVisible(context.Context) error {
	time.Sleep(time.Duration(l.lag.Swap(0)))
	return nil
}

func TestFiltersThatChangeNothingAreAcknowledgedOnlyWhenEveryNodeRoutesByThem(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		peers := new(laggingPeers)
		r.coreCfg.Lease = peers
		c := r.subscriber(packet.V5, packet.Connect{ClientID: "c"}, "a", 1)
		for name, request := range map[string]func(){
			"SUBACK":   func() { c.subscribe("a", 1) },
			"UNSUBACK": func() { c.send(mc.Unsubscribe("b")).expect("UNSUBACK #1 0x11") },
		} {
			peers.lag.Store(int64(time.Second))
			began := time.Now()
			request()
			if time.Since(began) < time.Second {
				t.Errorf("%s arrived before the other nodes had caught up", name)
			}
		}
	})
}
