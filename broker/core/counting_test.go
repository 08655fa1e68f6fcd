package core_test

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/stats"
)

func TestChannelHistoryBeginsAtZeroWhenTheChannelOpens(t *testing.T) {
	withQueue(t, nil, func(f *fixture) {
		f.session.Count(stats.Classic, stats.Deliver, 3)
		ch := f.broker.Channels("")[0]
		opened := ch.OpenedAt.Unix()
		f.broker.Sample(opened, stats.Shortest)
		got := ch.History.Figures(stats.MessageSchema, ch.Messages.Row(), opened, &stats.Ranges{stats.Rates: {Last: opened, Step: 1, Count: 3}})
		delivered := got.Samples[slices.IndexFunc(stats.MessageSchema, func(c stats.Column) bool { return c.Name == "deliver" })]
		if !slices.Equal(delivered[:2], []uint64{3, 0}) || got.Gaps.Has(stats.Rates, 1) || !got.Gaps.Has(stats.Rates, 2) {
			f.Errorf("samples %v with gaps %v, want 3, 0 and a gap", delivered, got.Gaps)
		}
	})
}
