package meta

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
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

// bind returns once the node has joined an existing cluster or formed a new one.
func (m *Meta) bind(ctx context.Context) error {
	var reported time.Time
	m.began = time.Now()
	for m.bootstrap.clusterID() == "" {
		if err := ctx.Err(); err != nil {
			return err
		}
		seen := m.survey(ctx)
		if time.Since(reported) >= waitReport {
			if m.cfg.Expect == 0 {
				m.log.Info("waiting for an existing cluster to join; set --expect to form a new cluster", "visible_nodes", len(seen)+1)
			} else {
				m.log.Info("waiting for other nodes to form or join a cluster", "visible_nodes", len(seen)+1,
					"expected_nodes", m.cfg.Expect, "bootstrap_candidate", m.bootstrap.promisedTo())
			}
			reported = time.Now()
		}
		done, err := m.bindOnce(ctx, seen)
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
func (m *Meta) bindOnce(ctx context.Context, seen []*pb.MetaStatusResponse) (bool, error) {
	if id, err := formedCluster(seen); id != "" || err != nil {
		if err != nil {
			m.log.Error("cannot join a cluster", "error", err)
			return false, nil
		}
		m.log.Info("joining the cluster", "cluster", id)
		return true, m.bootstrap.join(id)
	}
	for _, s := range seen {
		if err := m.bootstrap.release(s); err != nil {
			return false, err
		}
	}
	others, ok := m.candidacy(seen)
	if !ok {
		return false, nil
	}
	attempt, ok := m.bootstrap.try()
	if !ok {
		return false, nil
	}
	if !m.promised(ctx, others, attempt) {
		m.bootstrap.stop()
		return false, nil
	}
	if err := m.bootstrap.form(newClusterID()); err != nil {
		return false, err
	}
	m.log.Info("formed a cluster", "cluster", m.bootstrap.clusterID(), "nodes", len(others)+1)
	return true, nil
}

// survey requests the bootstrap status of every other live member.
func (m *Meta) survey(ctx context.Context) []*pb.MetaStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, bootstrapCallTimeout)
	defer cancel()
	var (
		asks sync.WaitGroup
		mu   sync.Mutex
		seen []*pb.MetaStatusResponse
	)
	for _, id := range m.liveOthers() {
		asks.Go(func() {
			conn, err := m.cfg.Conns.Conn(id)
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

func (m *Meta) liveOthers() (ids []string) {
	for _, mem := range m.cfg.Members() {
		if mem.Alive && mem.ID != m.cfg.Self.ID {
			ids = append(ids, mem.ID)
		}
	}
	return ids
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
func (m *Meta) candidacy(seen []*pb.MetaStatusResponse) ([]string, bool) {
	expect, late := m.cfg.Expect, false
	if expect == 1 && m.cfg.Seeded {
		if time.Since(m.began) < discoveryTime {
			return nil, false
		}
		expect, late = len(seen)+1, time.Since(m.began) >= 2*discoveryTime
	}
	if expect == 0 || len(seen)+1 < expect {
		return nil, false
	}
	slices.SortFunc(seen, func(a, b *pb.MetaStatusResponse) int {
		return cmp.Or(strings.Compare(a.GetName(), b.GetName()), strings.Compare(a.GetServerId(), b.GetServerId()))
	})
	var others []string
	for _, s := range seen[:expect-1] {
		if s.GetName() < m.cfg.Self.Name && !late { // defer to a node with a smaller name, but only for a while: it may be configured never to form a cluster
			return nil, false
		}
		others = append(others, s.GetServerId())
	}
	return others, true
}

// promised asks the other nodes to promise that they will let only this node form the cluster. It reports whether all agreed.
func (m *Meta) promised(ctx context.Context, others []string, attempt *pb.MetaAttempt) bool {
	ctx, cancel := context.WithTimeout(ctx, bootstrapCallTimeout)
	defer cancel()
	req := &pb.MetaPromiseRequest{Candidate: m.cfg.Self.ID, Attempt: attempt}
	granted := make(chan bool, len(others))
	for _, id := range others {
		go func() {
			conn, err := m.cfg.Conns.Conn(id)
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
