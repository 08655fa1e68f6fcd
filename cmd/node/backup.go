package node

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/capture"
	"github.com/warrenmq/warren/cluster/security"
)

// assembleCapture serves this node's replicas to backups, and returns the functions by which it takes its own.
func (n *Node) assembleCapture() (management.CaptureFunc, management.CutFunc) {
	service := capture.New(capture.Config{
		Self: n.self.Node, Group: n.host.Group, Conn: n.conns.Conn, NodeName: security.NodeName,
		Replicas: func(group uint64) []string {
			return slices.DeleteFunc(slices.Clone(n.replicas(group)), func(id string) bool { return !n.alive(id) && !n.conns.Up(id) })
		},
		DiskAlarm: func() bool { return n.alarms.Short(n.self.Node)&alarm.Disk != 0 },
		Groups: func() (ids []uint64) {
			for _, g := range n.meta.Groups() {
				ids = append(ids, g.ID)
			}
			return ids
		},
		Defined: func(id queue.ID) (defined bool) {
			n.definitions.View(func(t *topology.Topology) { defined = t.QueueByID(id) != nil })
			return defined
		},
	})
	service.Register(n.server)
	separately := func(ctx context.Context, queues []*topology.Queue) (management.Capture, error) {
		return asCapture(service.Capture(ctx, queues))
	}
	together := func(ctx context.Context, expected []*topology.Queue, view management.ViewFunc) (management.Capture, error) {
		return asCapture(service.Cut(ctx, expected, view))
	}
	return separately, together
}

// asCapture keeps a nil pointer from becoming a non-nil interface.
func asCapture(c *capture.Capture, err error) (management.Capture, error) {
	if err != nil {
		return nil, err
	}
	return c, nil
}
