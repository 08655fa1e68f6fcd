package collect

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// lagTimeout limits the wait for busy queue groups, so that they cannot make a scrape fail.
const lagTimeout = 2 * time.Second

// Streams collects the totals of the streams that a node leads. That takes a pass over the node's queues, so it first checks whether the
// cluster has a stream at all.
type Streams struct {
	Meta     *meta.Meta
	Recorder *observe.Recorder
	Lags     func() []leader.ConsumerLag

	checked atomic.Bool // exist is up to date
	exist   atomic.Bool
}

// Changed must be called with every change of the definitions.
func (s *Streams) Changed(changes []topology.Change) {
	if slices.ContainsFunc(changes, func(c topology.Change) bool { return c.Kind == topology.Reset || (c.Queue != nil && c.Queue.Stream()) }) {
		s.checked.Store(false)
	}
}

// Totals returns the metrics.
func (s *Streams) Totals() (sum metrics.Streams) {
	if !s.checked.Swap(true) {
		s.Meta.View(func(t *topology.Topology) {
			s.exist.Store(slices.ContainsFunc(t.VHosts(), func(vhost string) bool { return slices.ContainsFunc(t.Queues(vhost), (*topology.Queue).Stream) }))
		})
	}
	if !s.exist.Load() {
		return sum
	}
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	for _, v := range s.Recorder.Values(ctx, false, func(_ uint64, f *leader.Figures) float64 { return float64(f.Unread) }) {
		sum.MaxLag = max(sum.MaxLag, uint64(v.Value))
	}
	for _, v := range s.Recorder.Values(ctx, false, streamMessages) {
		sum.Messages += uint64(v.Value)
	}
	for _, l := range s.Lags() {
		sum.NamedConsumers++
		sum.MaxNamedLag, sum.MaxNamedMissed = max(sum.MaxNamedLag, l.Lag), max(sum.MaxNamedMissed, l.Missed)
	}
	return sum
}

func streamMessages(_ uint64, f *leader.Figures) float64 {
	if !f.IsStream {
		return 0
	}
	return float64(f.Ready)
}
