package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/cluster"
)

const requestLimit = 5 * time.Second

func (n *Node) control() *cluster.Node {
	return &cluster.Node{Name: nodeName(n.ID), Dir: n.Disk.DataDir()}
}

// Digests returns the digests of the node's replicas.
func (n *Node) Digests(ctx context.Context) ([]cluster.Digest, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	return n.control().Digests(ctx)
}

// Status returns the node's view of the cluster.
func (n *Node) Status(ctx context.Context) (cluster.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	return n.control().Status(ctx)
}

// Ready returns nil if the readiness probe succeeds.
func (n *Node) Ready(ctx context.Context) error {
	_, err := n.get(ctx, metricsPort, "/healthz/ready")
	return err
}

var (
	corruptionLine   = regexp.MustCompile(`(?m)^.*(damaged|corrupt|reopening replica after recovery or reset).*`)
	corruptionMetric = regexp.MustCompile(`(?m)^warren_(log_damages_total|replicas_rebuilt_total|replicas_damaged)(\{.*\})? [1-9].*`)
)

// Log returns everything that the node's processes have logged.
func (n *Node) Log() ([]byte, error) { return os.ReadFile(n.log) }

// CorruptionReport returns a log line or a metric with which the node has reported corrupt data, or "" if there is none.
func (n *Node) CorruptionReport(ctx context.Context) (string, error) {
	log, logErr := n.Log()
	metrics, err := n.get(ctx, metricsPort, "/metrics")
	return cmp.Or(string(corruptionLine.Find(log)), string(corruptionMetric.Find(metrics))), errors.Join(logErr, err)
}

func (n *Node) get(ctx context.Context, port, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://guest:guest@"+Host(n.ID)+":"+port+path, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("n%d answers %s with %s: %.300s", n.ID, path, resp.Status, body)
	}
	return body, err
}

// Healthy returns nil if the cluster can tolerate another fault. All nodes must be ready and able to reach each other. Every group must
// have a leader and all its replicas, and no node may be quorum-critical.
func (t *Testbed) Healthy(ctx context.Context) error {
	if _, err := t.replicated(ctx, func(control.Group) int { return replicas }); err != nil {
		return err
	}
	for _, n := range t.Nodes {
		if _, err := n.get(ctx, managementPort, "/api/health/checks/node-is-quorum-critical"); err != nil {
			return err
		}
	}
	return nil
}

// Settled is like Healthy for a cluster with groups of any size, which need not tolerate a fault. It returns each node's view.
func (t *Testbed) Settled(ctx context.Context) ([]cluster.Status, error) {
	return t.replicated(ctx, func(g control.Group) int { return min(max(g.Size, len(g.Target)), len(t.Nodes)) })
}

// replicated returns each node's view, if all nodes are ready and each group has the wanted number of replicas.
func (t *Testbed) replicated(ctx context.Context, wanted func(control.Group) int) (views []cluster.Status, _ error) {
	var ids []string
	for _, n := range t.Nodes {
		if err := n.Ready(ctx); err != nil {
			return nil, err
		}
		s, err := n.Status(ctx)
		if err != nil {
			return nil, err
		}
		views, ids = append(views, s), append(ids, s.ID)
	}
	for _, s := range views {
		if err := fullyReplicated(s, ids, wanted); err != nil {
			return nil, fmt.Errorf("%s reports: %w", s.Name, err)
		}
	}
	return views, nil
}

// MetaLeader returns the number of the node that leads the meta group.
func (t *Testbed) MetaLeader(ctx context.Context) (int, error) {
	for _, n := range t.Nodes {
		s, err := n.Status(ctx)
		if err != nil {
			return 0, err
		}
		if s.Meta.Leader == s.ID {
			return n.ID, nil
		}
	}
	return 0, errors.New("the meta group has no leader")
}

// Balanced returns nil if every queue group is led by its preferred node.
func (t *Testbed) Balanced(ctx context.Context) error {
	for _, n := range t.Nodes {
		s, err := n.Status(ctx)
		if err != nil {
			return err
		}
		for _, g := range s.Groups {
			if g.Leader != g.Preferred && slices.Contains(g.Replicas, s.ID) {
				return fmt.Errorf("%s reports that group %d is led by %q instead of %s", s.Name, g.ID, g.Leader, g.Preferred)
			}
		}
	}
	return nil
}

func fullyReplicated(s cluster.Status, ids []string, wanted func(control.Group) int) error {
	complete := func(members []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(members)), slices.Sorted(slices.Values(ids)))
	}
	var alive []string
	for _, n := range s.Nodes {
		if n.Alive {
			alive = append(alive, n.ID)
		}
	}
	switch {
	case !complete(alive):
		return fmt.Errorf("the live nodes are %v", alive)
	case s.Meta.Leader == "" || !complete(s.Meta.Voters):
		return fmt.Errorf("the meta group has leader %q and voters %v", s.Meta.Leader, s.Meta.Voters)
	case len(s.Groups) < len(ids):
		return fmt.Errorf("there are %d queue groups", len(s.Groups))
	}
	for _, g := range s.Groups {
		placed := len(g.Replicas) == wanted(g) && !slices.ContainsFunc(g.Replicas, func(id string) bool { return !slices.Contains(ids, id) })
		if !placed || (g.Leader == "" && slices.Contains(g.Replicas, s.ID)) {
			return fmt.Errorf("group %d has leader %q and replicas %v", g.ID, g.Leader, g.Replicas)
		}
	}
	return nil
}
