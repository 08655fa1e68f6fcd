package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/control"
)

// outline returns the status without queues, so its cost does not depend on their number.
func (n *Node) outline() control.Status {
	m := n.meta.Status()
	s := control.Status{
		Name: n.cfg.Name, ID: n.self.Node, Epoch: n.self.Epoch, Version: n.cfg.Version, ClusterID: m.ClusterID,
		Level: m.Level, Known: level.Known,
		Ready: n.ready.Load(), AMQP: n.clients.Addr().String(),
		Meta: control.Meta{Leader: m.Leader, Term: m.Term, Applied: m.Applied, Voters: m.Voters, NonVoters: m.NonVoters},
	}
	alive := make(map[string]bool)
	for _, member := range n.members.Members() {
		alive[member.ID] = member.Alive
	}
	for _, node := range n.meta.Nodes() {
		gossiped, _ := n.members.Member(node.ID)
		address := reachable(node.AMQPAddr, gossiped.PeerAddr, node.PeerAddr)
		if node.ID == n.self.Node {
			s.AMQP = reachable(s.AMQP, gossiped.PeerAddr, node.PeerAddr)
		}
		s.Nodes = append(s.Nodes, control.Member{ID: node.ID, Name: node.Name, AMQP: address, Zone: node.Zone, Alive: alive[node.ID], Drained: node.Drained, Level: node.Level})
	}
	damaged, remote := n.host.Damaged(), n.remoteLeaders()
	for _, g := range n.meta.Groups() {
		status := control.Group{ID: g.ID, Replicas: g.Replicas, Target: g.Target, Preferred: g.Preferred, Size: g.Size}
		if r, ok := n.host.Group(g.ID); ok {
			here := r.Status()
			status.Leader, status.Term, status.Last, status.Applied = here.Leader, here.Term, here.Last, here.Applied
			status.Level = here.Level
		}
		status.Leader = cmp.Or(remote[g.ID], status.Leader)
		if cause := damaged[g.ID]; cause != nil {
			status.Damaged = cause.Error()
		}
		s.Groups = append(s.Groups, status)
	}
	return s
}

// reachable replaces the wildcard host of a listener's address with the first specific host among the node's
// other addresses. It returns the address unchanged if there is none.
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

// Status returns this node's view of the cluster, including the leader of each queue.
func (n *Node) Status() control.Status {
	s := n.outline()
	leaders := make(map[uint64]string)
	for _, g := range s.Groups {
		leaders[g.ID] = g.Leader
	}
	n.meta.View(func(t *topology.Topology) {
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

// openControl opens the control socket: HTTP for whoever may open the data directory.
func (n *Node) openControl() (func(context.Context) error, error) {
	ln, err := control.Listen(n.cfg.DataDir)
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, r *http.Request) {
		status := n.outline
		if r.URL.Query().Get("queues") == "true" {
			status = n.Status
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(status()); err != nil {
			n.logger.Debug("cannot send the status response", "error", err)
		}
	})
	mux.HandleFunc("GET /self", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(control.Self{Name: n.cfg.Name, Ready: n.ready.Load(), PID: os.Getpid()}); err != nil {
			n.logger.Debug("cannot send the node identity response", "error", err)
		}
	})
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) {
		if err := n.Readiness(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	// Checksums of the groups' states, for comparing replicas. Computing them is slow.
	mux.HandleFunc("GET /digests", func(w http.ResponseWriter, _ *http.Request) {
		digests := []group.Digest{}
		for _, g := range n.host.Groups() {
			digests = append(digests, g.Digest())
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(digests); err != nil {
			n.logger.Debug("cannot send the response with replica checksums", "error", err)
		}
	})
	// Profiles, for whoever may open the data directory: go tool pprof over the socket.
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	n.adminCommands(mux)
	server := &http.Server{Handler: n.control(mux), ReadHeaderTimeout: 5 * time.Second}
	return func(ctx context.Context) error {
		stop := context.AfterFunc(ctx, func() { server.Close() })
		defer stop()
		if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	}, nil
}

// API returns the HTTP API with full permissions and no authentication.
func (n *Node) API() http.Handler { return n.management.Operator() }

// control sends requests under /api to the HTTP API and all others to mux. The API bypasses mux, which would not
// preserve escaped slashes.
func (n *Node) control(mux http.Handler) http.Handler {
	management := n.API()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.EscapedPath(), "/api/") {
			management.ServeHTTP(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})
}
