package node

import (
	"context"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/standby/roles"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/wait"
)

// pairedCluster implements roles.Cluster.
type pairedCluster struct {
	b      *builder
	groups round.Groups
}

func (c pairedCluster) ID() string     { return c.b.view.ClusterID() }
func (c pairedCluster) Name() string   { return c.b.view.ClusterName(c.b.cfg.ClusterName) }
func (c pairedCluster) Level() uint64  { return c.b.cluster.Meta.Level() }
func (c pairedCluster) Now() time.Time { return c.b.clock.Now() }
func (c pairedCluster) Leads() bool    { return c.b.cluster.Meta.MQTT().Leads() } // that store is in the meta group

func (c pairedCluster) ReplacedData(ctx context.Context, localUsers []string) (string, error) {
	return c.b.resetter.ReplacedData(ctx, localUsers)
}
func (c pairedCluster) AwaitSettled(ctx context.Context) error { return c.b.settler.Await(ctx) }

func (c pairedCluster) Loaded() bool {
	return wait.Closed(c.b.cluster.Meta.Ready())
}

func (c pairedCluster) Queues() (count int, lastID int64) {
	c.b.cluster.Meta.View(func(t *topology.Topology) { count, lastID = t.QueueCount(), int64(t.UsedIDs()) })
	return count, lastID
}

func (c pairedCluster) HasUser(name string) bool {
	_, exists := c.b.cluster.Meta.User(name)
	return exists
}

func (c pairedCluster) LastQueueID() (last int64) {
	c.b.cluster.Meta.View(func(t *topology.Topology) { last = int64(t.LastID()) })
	return last
}

func (c pairedCluster) PastQueueIDs() int64 {
	past := queue.ID(c.LastQueueID())
	groups := c.Groups() // a queue in a later group has a later ID
	c.b.cluster.Meta.View(func(t *topology.Topology) {
		for _, group := range groups {
			if queues := t.QueuesIn(group); len(queues) > 0 {
				past = min(past, queues[0].ID-1)
			}
		}
	})
	return int64(past)
}

func (c pairedCluster) Groups() []uint64 {
	return slices.DeleteFunc(c.b.queueGroupIDs(), groupUses{c.b.cluster.Meta}.empty)
}

func (c pairedCluster) Thawed(ctx context.Context, group, epoch uint64) (bool, error) {
	s, err := c.groups.Status(ctx, group, math.MaxUint64) // no queue has changed after that index
	return err == nil && !s.Frozen && s.Epoch >= epoch, err
}

// nonDurable implements roles.Checker.NonDurable.
func (c pairedCluster) nonDurable(ctx context.Context) (n roles.NonDurable) {
	var ids []queue.ID
	names := make(map[queue.ID][2]string)
	c.b.cluster.Meta.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, q := range t.Queues(vhost) {
				if !q.Copied() && !q.Exclusive && !topology.IsReplyQueue(q.Name) {
					ids, names[q.ID] = append(ids, q.ID), [2]string{vhost, q.Name}
				}
			}
		}
	})
	if len(ids) == 0 {
		return n
	}
	peers := nodequery.Client{Broadcast: c.b.roster.AskAll, Logger: c.b.cfg.Logger}
	responses := peers.Query(ctx, nodequery.Request{Kind: nodequery.Queues, Queues: ids})
	largest, most := ids[0], uint64(0)
	for _, response := range responses {
		for i := range response.Queues {
			q := &response.Queues[i]
			messages := q.Ready + q.Unacked + q.Scheduled
			if n.Messages += messages; messages > most {
				largest, most = q.Queue, messages
			}
		}
	}
	n.Queues, n.Partial, n.VHost, n.Name = len(ids), len(responses) < len(c.b.view.Names()), names[largest][0], names[largest][1]
	return n
}

// URLs returns a URL for each node that responds, which is that of its TLS listener if it has one.
func (c pairedCluster) URLs(ctx context.Context) (urls []string) {
	peers := nodequery.Client{Broadcast: c.b.roster.AskAll, Logger: c.b.cfg.Logger}
	for _, n := range nodequery.Collect[management.Node](ctx, peers, nodequery.Request{Kind: nodequery.Node}) {
		url := ""
		for _, l := range n.Listeners {
			if l.Protocol == "https" || (l.Protocol == "http" && url == "") {
				url = l.Protocol + "://" + net.JoinHostPort(c.hostOf(&l), strconv.Itoa(l.Port)) + c.b.cfg.Management.Front.Prefix
			}
		}
		if url != "" {
			urls = append(urls, url)
		}
	}
	return urls
}

// hostOf returns the host at which another cluster most likely reaches a listener.
func (c pairedCluster) hostOf(l *management.Listener) string {
	named := func(node string) string { return node[strings.LastIndex(node, "@")+1:] }
	if l.Protocol == "https" && c.b.endpoints.Management.HasCertificateFor(named(c.b.cfg.Name)) {
		return named(l.Node) // the other nodes' certificates presumably have their names too
	}
	if ip := net.ParseIP(l.IPAddress); l.IPAddress != "" && !ip.IsUnspecified() {
		return l.IPAddress
	}
	for _, m := range c.b.view.Members() {
		if host, _, err := net.SplitHostPort(m.GossipAddr); m.Name == l.Node && m.Alive && err == nil {
			return host
		}
	}
	return named(l.Node)
}
