package node

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/capture"
	"github.com/warrenmq/warren/cluster/security"
)

// assembleCapture serves this node's replicas to backups, and returns the function by which it takes its own.
func (n *Node) assembleCapture() management.CaptureFunc {
	service := capture.New(capture.Config{
		Self: n.self.Node, Group: n.host.Group, Conn: n.conns.Conn, NodeName: security.NodeName,
		Replicas: func(group uint64) []string {
			return slices.DeleteFunc(slices.Clone(n.replicas(group)), func(id string) bool { return !n.alive(id) && !n.conns.Up(id) })
		},
		DiskAlarm: func() bool { return n.alarms.Short(n.self.Node)&alarm.Disk != 0 },
	})
	service.Register(n.server)
	return func(ctx context.Context, queues []*topology.Queue) (management.Capture, error) {
		c, err := service.Capture(ctx, queues)
		if err != nil {
			return nil, err
		}
		return c, nil
	}
}
