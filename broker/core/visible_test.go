package core_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
)

// aheadOfPeers is a valid lease on a node whose peers never catch up with its definitions.
type aheadOfPeers struct{}

func (aheadOfPeers) Covers(time.Time) bool                               { return true }
func (aheadOfPeers) Await(context.Context, time.Time) error              { return nil }
func (aheadOfPeers) AwaitUnlessOffline(context.Context, time.Time) error { return nil }
func (aheadOfPeers) AwaitVisible(context.Context) error                  { return context.DeadlineExceeded }

func TestExistingObjectsAreReportedOnlyWhenEveryNodeHasThem(t *testing.T) {
	b, ctx := coretest.New(t), t.Context()
	if _, err := b.Apply(ctx, topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Direct}}); err != nil {
		t.Fatal(err)
	}
	cfg := b.Config()
	cfg.Lease = aheadOfPeers{}
	request := core.Request{Identity: auth.Trusted("operator", func(string) bool { return true }), VHost: "/"}
	s, err := request.Session(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Bindings(ctx, topology.Binding{Source: "amq.direct", Destination: "x", ToExchange: true}); !errors.Is(err, leader.ErrUnavailable) {
		t.Errorf("listing bindings: %v", err)
	}
	spec := core.SuperStreamSpec{Name: "x", Partitions: []string{"x-0"}, BindingKeys: []string{"0"}}
	if err := (core.SuperStreams{Session: s, MaxPartitions: 1}).Create(ctx, spec); !errors.Is(err, leader.ErrUnavailable) {
		t.Errorf("creating a super stream again: %v", err)
	}
}
