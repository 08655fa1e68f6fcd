package operator

import (
	"cmp"
	"net"
	"net/netip"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/control"
)

// Status returns the same status as the control socket.
func (r *Replication) Status() any { return r.Outline() }

// Outline returns this node's view of the cluster. It omits the queue list, so its cost does not depend on the number of queues.
func (r *Replication) Outline() control.Status {
	m := r.Meta.Status()
	s := control.Status{
		Name: r.Name, ID: r.View.Self().Node, Epoch: r.View.Self().Epoch, Version: r.Version, ClusterID: m.ClusterID,
		Level: m.Level, Known: level.Known,
		Ready: r.Serving(), AMQP: r.AMQPAddr(),
		Meta: control.Meta{Leader: m.Leader, Term: m.Term, Applied: m.Applied, Voters: m.Voters, NonVoters: m.NonVoters},
	}
	alive := make(map[string]bool)
	for _, member := range r.Members.Members() {
		alive[member.ID] = member.Alive
	}
	for _, node := range r.Meta.Nodes() {
		gossiped, _ := r.Members.Member(node.ID)
		address := reachable(node.AMQPAddr, gossiped.PeerAddr, node.PeerAddr)
		if node.ID == r.View.Self().Node {
			s.AMQP = reachable(s.AMQP, gossiped.PeerAddr, node.PeerAddr)
		}
		s.Nodes = append(s.Nodes, control.Member{
			ID: node.ID, Name: node.Name, AMQP: address, Zone: node.Zone, Alive: alive[node.ID], Drained: node.Drained, Level: node.Level,
		})
	}
	corrupt, remote := r.Host.CorruptReplicas(), r.View.RemoteLeaders()
	for _, g := range r.Meta.Groups() {
		status := control.Group{ID: g.ID, Replicas: g.Replicas, Target: g.Target, Preferred: g.Preferred, Size: g.Size}
		if replica, ok := r.Host.Group(g.ID); ok {
			here := replica.Status()
			status.Leader, status.Term, status.Last, status.Applied = here.Leader, here.Term, here.Last, here.Applied
			status.Level = here.Level
		}
		status.Leader = cmp.Or(remote[g.ID], status.Leader)
		if cause := corrupt[g.ID]; cause != nil {
			status.Damaged = cause.Error()
		}
		s.Groups = append(s.Groups, status)
	}
	return s
}

// reachable replaces a wildcard host in a listener's address. It uses the first non-wildcard host among the node's other addresses. If
// there is no such host, it returns the address unchanged.
func reachable(listener string, others ...string) string {
	_, port, err := net.SplitHostPort(listener)
	if err != nil {
		return listener
	}
	for _, address := range append([]string{listener}, others...) {
		host, _, _ := net.SplitHostPort(address) // "" if the address is unknown
		if ip, err := netip.ParseAddr(host); host != "" && (err != nil || !ip.IsUnspecified()) {
			return net.JoinHostPort(host, port)
		}
	}
	return listener
}

// WithQueues returns this node's view of the cluster, including the leader of each queue.
func (r *Replication) WithQueues() control.Status {
	s := r.Outline()
	leaders := make(map[uint64]string)
	for _, g := range s.Groups {
		leaders[g.ID] = g.Leader
	}
	r.Meta.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, q := range t.Queues(vhost) {
				status := control.Queue{VHost: q.VHost, Name: q.Name, ID: uint64(q.ID), Group: q.Group, Home: q.Home, Leader: q.Home}
				if q.Group != 0 {
					status.Leader = leaders[q.Group]
				}
				s.Queues = append(s.Queues, status)
			}
		}
	})
	return s
}

// Digests returns a checksum of each local replica's state, for comparison with other nodes. It is slow.
func (r *Replication) Digests() []group.Digest {
	digests := []group.Digest{}
	for _, g := range r.Host.Groups() {
		digests = append(digests, g.Digest())
	}
	return digests
}
