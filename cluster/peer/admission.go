package peer

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/revert"
)

// Refused reports whether err is another node's refusal to admit this node. Possible causes include a wrong cluster, a wrong certificate
// and a duplicate node name.
func Refused(err error) bool { return status.Code(err) == codes.PermissionDenied }

func refusal(format string, args ...any) error {
	return status.Errorf(codes.PermissionDenied, format, args...)
}

// admission decides which nodes may call this node.
type admission struct {
	self      Identity
	checkPeer func(state tls.ConnectionState, serverID string) error // nil without TLS
	openCall  func(method string) bool                               // reports whether a method may be called without a cluster ID
	conns     *Conns                                                 // this node's outgoing connections; nil if the server has no Raft transports
	reverts   *revert.Record

	mu     sync.Mutex
	byName map[string]*holder // owner of each node name; needs no size limit, because only nodes with the cluster secret are added
}

// holder is the process that currently owns a node name. A second live node cannot take the name.
type holder struct {
	serverID string
	epoch    uint64
	process  string
	conns    map[*inbound]struct{} // open connections over which the process has made calls
}

// admit checks the caller's identity for one RPC. The first admitted RPC on a connection binds the connection to that caller.
func (a *admission) admit(ctx context.Context, method string) (Caller, error) {
	c, ok := claimed(ctx)
	if !ok {
		return Caller{}, refusal("the request has no node identity; the caller may not be a Warren node")
	}
	caller := Caller{ServerID: c.node, Epoch: c.epoch}
	if c.to != a.self.ServerID {
		return caller, refusal("this is node %s, not %s", a.self.ServerID, c.to)
	}
	own := a.self.ClusterID()
	switch {
	case own != "" && c.cluster != "" && own != c.cluster:
		return caller, refusal("node %s belongs to cluster %s, but node %s belongs to cluster %s", c.node, c.cluster, a.self.ServerID, own)
	case (own == "" || c.cluster == "") && !a.openCall(method):
		return caller, status.Errorf(codes.FailedPrecondition, "nodes %s and %s have not both joined the cluster yet", c.node, a.self.ServerID)
	}
	in := inboundOf(ctx)
	if in == nil {
		return caller, refusal("unknown connection type")
	}
	if in.state != nil && a.checkPeer != nil {
		if err := a.checkPeer(*in.state, c.node); err != nil {
			return caller, refusal("%v", err)
		}
	}
	earlier := a.accepted(c.node).epoch
	replaced, err := a.bind(in, caller, c.process)
	if err != nil {
		return caller, err
	}
	if replaced && 0 < c.previous && c.previous < earlier {
		a.reverts.Note(nodeReverted(c.node))
	}
	if replaced && a.conns != nil {
		a.conns.dropOlder(caller.ServerID, caller.Epoch)
	}
	return caller, a.checkCallee(c)
}

// accepted returns the process that this node currently accepts as serverID, or the zero value if there is none.
func (a *admission) accepted(serverID string) accepted {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.byName[security.NodeName(serverID)]
	if h == nil || h.serverID != serverID {
		return accepted{}
	}
	return accepted{epoch: h.epoch, process: h.process, connected: len(h.conns) > 0}
}

// bind assigns the connection to the calling peer, unless another node holds the peer's name. If the peer replaces an earlier
// process, bind closes the earlier process's connections and returns true.
func (a *admission) bind(in *inbound, caller Caller, process string) (replaced bool, err error) {
	var stale []*inbound
	defer func() { // close the stale connections only after the mutex is released
		for _, old := range stale {
			old.raw.Close()
		}
	}()
	a.mu.Lock()
	defer a.mu.Unlock()
	if in.caller != caller && in.caller != (Caller{}) {
		return false, refusal("the connection belongs to node %s and cannot be used by node %s", in.caller.ServerID, caller.ServerID)
	}
	name := security.NodeName(caller.ServerID)
	if err := a.clash(name, caller, process); err != nil || in.caller == caller {
		return false, err
	}
	h := a.byName[name]
	if replaced = h == nil || h.serverID != caller.ServerID || h.epoch != caller.Epoch || h.process != process; replaced {
		if h != nil {
			stale = slices.Collect(maps.Keys(h.conns))
		}
		h = &holder{serverID: caller.ServerID, epoch: caller.Epoch, process: process, conns: make(map[*inbound]struct{})}
		a.byName[name] = h
	}
	in.caller = caller
	if !in.closed {
		in.holder = h
		h.conns[in] = struct{}{}
	}
	return replaced, nil
}

// clash returns an error if the caller's node name is in use by another process.
func (a *admission) clash(name string, caller Caller, process string) error {
	self := a.self
	if caller == (Caller{self.ServerID, self.Epoch}) && process != self.processText() {
		return fencing("a second process is running as node %s; check whether a copy of its data directory is in use", self.ServerID)
	}
	if name == security.NodeName(self.ServerID) && (caller.ServerID != self.ServerID || caller.Epoch != self.Epoch) {
		return refusal("duplicate node name %q: %s is already running, so %s is refused", name, self.ServerID, caller.ServerID)
	}
	h := a.byName[name]
	switch {
	case h == nil:
		return nil
	case h.serverID != caller.ServerID && len(h.conns) > 0:
		return refusal("duplicate node name %q: %s is already connected, so %s is refused", name, h.serverID, caller.ServerID)
	case h.serverID == caller.ServerID && caller.Epoch == h.epoch && process != h.process && len(h.conns) > 0:
		return fencing("a second process is running as node %s; check whether a copy of its data directory is in use", h.serverID)
	case h.serverID == caller.ServerID && caller.Epoch < h.epoch:
		return fencing("node %s has restarted, so the process with epoch %d is stale", caller.ServerID, caller.Epoch)
	}
	return nil
}

// inboundOf finds the connection a call came over.
func inboundOf(ctx context.Context) *inbound {
	p, ok := grpcpeer.FromContext(ctx)
	if !ok {
		return nil
	}
	info, _ := p.AuthInfo.(*authInfo)
	if info == nil {
		return nil
	}
	return info.in
}

// describe formats a caller for log messages. It omits the port, which differs for each connection.
func describe(ctx context.Context, c Caller) string {
	from := "an unknown address"
	if p, ok := grpcpeer.FromContext(ctx); ok && p.Addr != nil {
		from = hostOf(p.Addr)
	}
	if c.ServerID == "" {
		return from
	}
	return c.ServerID + " at " + from
}

func hostOf(addr net.Addr) string {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return host
}
