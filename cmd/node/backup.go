package node

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/capture"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/xslices"
)

// assembleCapture makes this node's replicas available to backups. It returns two functions for taking a backup from this node. The first
// may capture queues at different instants, and the second captures them all at the same instant.
func (b *builder) assembleCapture() (management.CaptureFunc, management.CutFunc) {
	service := capture.New(capture.Config{
		Self: b.cluster.Self.Node, Group: b.cluster.Host.Group, Conn: b.conns.Conn, NodeName: security.NodeName,
		Replicas: func(group uint64) []string {
			return slices.DeleteFunc(slices.Clone(b.view.Replicas(group)), func(id string) bool { return !b.view.Alive(id) && !b.conns.Up(id) })
		},
		DiskAlarm: func() bool { return b.view.HasDiskAlarm(b.cluster.Self.Node) },
		Groups:    b.queueGroupIDs,
		Defined:   b.isDefined,
	})
	service.Register(b.server)
	b.captures = service
	separately := func(ctx context.Context, queues []*topology.Queue) (management.Capture, error) {
		return asCapture(service.Capture(ctx, queues))
	}
	together := func(ctx context.Context, expected []*topology.Queue, view management.ViewFunc) (management.Capture, error) {
		return asCapture(service.Cut(ctx, expected, view))
	}
	return separately, together
}

// queueGroupIDs lists the groups that a backup waits for.
func (b *builder) queueGroupIDs() []uint64 {
	return xslices.Map(b.cluster.Meta.RequiredGroups(), func(g meta.GroupInfo) uint64 { return g.ID })
}

// asCapture converts c to a management.Capture, making sure that a nil pointer does not become a non-nil interface value.
func asCapture(c *capture.Capture, err error) (management.Capture, error) {
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (b *builder) restoreService() *restore.Service {
	return &restore.Service{
		Definitions: b.definitions, Queues: b.queues(), Groups: b.edge, Alarms: b.cluster.Alarms, MQTT: b.retained,
		Links:       &restore.Links{Definitions: b.definitions, Workers: b.cluster.Meta.Workers(), ClusterID: b.view.ClusterID},
		Converter:   convert.Converter{},
		DefaultUser: b.cfg.First.User, DefaultVHost: b.cfg.First.VHost, Limits: b.cfg.ClusterLimits,
	}
}
