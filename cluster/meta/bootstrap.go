package meta

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	pollInterval         = 250 * time.Millisecond
	bootstrapCallTimeout = time.Second
	discoveryTime        = 5 * time.Second // time allowed for gossip to find other nodes through the seeds
)

// bootstrapper finds an existing cluster for a new node, or forms one.
type bootstrapper struct {
	cfg       *Config
	log       *slog.Logger
	bootstrap *bootstrapState
	began     time.Time     // when the node began to look for a cluster
	formed    chan struct{} // closed when the node belongs to a cluster
}

// bind returns once the node has joined an existing cluster or formed a new one.
func (bs *bootstrapper) bind(ctx context.Context) error {
	var reported time.Time
	bs.began = time.Now()
	for bs.bootstrap.clusterID() == "" {
		if err := ctx.Err(); err != nil {
			return err
		}
		seen := survey(ctx, bs.cfg)
		if time.Since(reported) >= waitReport {
			if bs.cfg.Expect == 0 {
				bs.log.Info("waiting for an existing cluster to join; set --expect to form a new cluster", "visible_nodes", len(seen)+1)
			} else {
				bs.log.Info("waiting for other nodes to form or join a cluster", "visible_nodes", len(seen)+1,
					"expected_nodes", bs.cfg.Expect, "bootstrap_candidate", bs.bootstrap.promisedTo())
			}
			reported = time.Now()
		}
		done, err := bs.bindOnce(ctx, seen)
		if err != nil {
			return err
		}
		if !done {
			// Pause for a random time, so that two nodes trying to form the cluster do not keep blocking each other.
			wait.Sleep(ctx, pollInterval+mathrand.N(pollInterval))
		}
	}
	return nil
}

func newClusterID() string {
	var id [16]byte
	rand.Read(id[:]) // crypto/rand.Read never fails
	return hex.EncodeToString(id[:])
}

// bindOnce makes one attempt to join or form a cluster. If any discovered node (seen) belongs to a cluster, this node joins it. If none
// does, and this node is the one chosen to form the cluster (see candidacy), it tries to form one.
func (bs *bootstrapper) bindOnce(ctx context.Context, seen []*pb.MetaStatusResponse) (bool, error) {
	if id, err := formedCluster(seen); id != "" || err != nil {
		if err != nil {
			bs.log.Error("cannot join a cluster", "error", err)
			return false, nil
		}
		bs.log.Info("joining the cluster", "cluster", id)
		return true, bs.bootstrap.join(id)
	}
	for _, s := range seen {
		if err := bs.bootstrap.release(s); err != nil {
			return false, err
		}
	}
	others, ok := bs.candidacy(seen)
	if !ok {
		return false, nil
	}
	attempt, ok := bs.bootstrap.try()
	if !ok {
		return false, nil
	}
	if !bs.promised(ctx, others, attempt) {
		bs.bootstrap.stop()
		return false, nil
	}
	if err := bs.bootstrap.form(newClusterID()); err != nil {
		return false, err
	}
	bs.log.Info("formed a cluster", "cluster", bs.bootstrap.clusterID(), "nodes", len(others)+1)
	return true, nil
}

// survey requests the bootstrap status of every other live member.
func survey(ctx context.Context, cfg *Config) []*pb.MetaStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, bootstrapCallTimeout)
	defer cancel()
	var (
		asks sync.WaitGroup
		mu   sync.Mutex
		seen []*pb.MetaStatusResponse
	)
	for _, id := range cfg.liveOthers() {
		asks.Go(func() {
			conn, err := cfg.Conns.Conn(id)
			if err != nil {
				return
			}
			s, err := pb.NewBootstrapClient(conn).Status(ctx, &pb.MetaStatusRequest{})
			if err != nil || s.GetServerId() != id {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, s)
		})
	}
	asks.Wait()
	return seen
}

func formedCluster(seen []*pb.MetaStatusResponse) (string, error) {
	id := ""
	for _, s := range seen {
		if other := s.GetClusterId(); other != "" && id != "" && other != id {
			return "", fmt.Errorf("the discovered nodes belong to two different clusters, %s and %s; check --seeds", id, other)
		}
		id = cmp.Or(s.GetClusterId(), id)
	}
	return id, nil
}

// candidacy reports whether this node is the bootstrap candidate, which forms the cluster. The candidate is the node with the smallest name
// among the expected new nodes. candidacy also returns the ServerIDs of the other expected nodes.
func (bs *bootstrapper) candidacy(seen []*pb.MetaStatusResponse) ([]string, bool) {
	expect, late := bs.cfg.Expect, false
	if expect == 1 && bs.cfg.Seeded {
		if time.Since(bs.began) < discoveryTime {
			return nil, false
		}
		expect, late = len(seen)+1, time.Since(bs.began) >= 2*discoveryTime
	}
	if expect == 0 || len(seen)+1 < expect {
		return nil, false
	}
	slices.SortFunc(seen, func(a, b *pb.MetaStatusResponse) int {
		return cmp.Or(strings.Compare(a.GetName(), b.GetName()), strings.Compare(a.GetServerId(), b.GetServerId()))
	})
	var others []string
	for _, s := range seen[:expect-1] {
		if s.GetName() < bs.cfg.Self.Name && !late { // defer to a node with a smaller name, but only for a while: it may be configured never to form a cluster
			return nil, false
		}
		others = append(others, s.GetServerId())
	}
	return others, true
}

// promised asks the other nodes to promise that they will let only this node form the cluster. It reports whether all agreed.
func (bs *bootstrapper) promised(ctx context.Context, others []string, attempt *pb.MetaAttempt) bool {
	ctx, cancel := context.WithTimeout(ctx, bootstrapCallTimeout)
	defer cancel()
	req := &pb.MetaPromiseRequest{Candidate: bs.cfg.Self.ID, Attempt: attempt}
	granted := make(chan bool, len(others))
	for _, id := range others {
		go func() {
			conn, err := bs.cfg.Conns.Conn(id)
			if err != nil {
				granted <- false
				return
			}
			resp, err := pb.NewBootstrapClient(conn).Promise(ctx, req)
			granted <- err == nil && resp.GetGranted()
		}()
	}
	all := true
	for range others {
		all = <-granted && all
	}
	return all
}

// ClusterID returns the ID of the node's cluster, or "" if it has none yet.
func (bs *bootstrapper) ClusterID() string { return bs.bootstrap.clusterID() }

// Formed returns a channel that is closed once the node belongs to a cluster.
func (bs *bootstrapper) Formed() <-chan struct{} { return bs.formed }
