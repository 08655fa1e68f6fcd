package node

import (
	"context"
	"io"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/standby/unreplicated"
	"github.com/warrenmq/warren/internal/standby"
)

// unreplicatedCapture returns the function with which a fenced cluster captures the messages that its standby lacked.
func (b *builder) unreplicatedCapture(caller standby.Caller) management.UnreplicatedFunc {
	return func(ctx context.Context, queues []*topology.Queue) (management.Capture, time.Time, error) {
		ids := make([]queue.ID, len(queues))
		for i, q := range queues {
			ids[i] = q.ID
		}
		copied, err := unreplicated.Ask(ctx, b.cluster.Meta.Pair(), caller, ids)
		if err != nil {
			return nil, time.Time{}, err
		}
		c, err := b.captures.Capture(ctx, queues)
		if err != nil {
			return nil, time.Time{}, err
		}
		c.SkipCopied(copied.Positions)
		return c, copied.RecoveryPoint, nil
	}
}

// positionsHandler returns the handler of standby.CallPositions.
func (b *builder) positionsHandler(groups unreplicated.Groups) func(context.Context, io.Reader, standby.Response) error {
	return unreplicated.Server{Store: b.cluster.Meta.Pair(), Groups: groups, GroupIDs: b.queueGroupIDs}.Serve
}
