package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/peer"
	pb "github.com/warrenmq/warren/proto"
)

// A group whose majority is lost for good can elect no leader, whatever its replicas shall be: only a leader
// changes them. An operator begins it again with what is left (Renew). By itself that is done for a group alone of
// which nothing can come back, nor is anything left: all servers that had it are forgotten.

// ErrNotLost says that a group needs nobody's help.
var ErrNotLost = errors.New("the queue group still has a majority of its replicas")

// extentTimeout bounds the question to one replica.
const extentTimeout = 2 * time.Second

// Remains is what is left of a group that has lost the majority of its replicas.
type Remains struct {
	Group   uint64
	Missing []string // servers that have replicas, and do not run or cannot open theirs
	Heir    string   // of those that answer, the one that has most; "": none has anything

	life uint64
}

// Lost lists what is left of the groups that have lost their majority, as far as this node sees.
func (m *Meta) Lost(ctx context.Context) (lost []Remains, err error) {
	groups := m.Groups()
	all, errs := make([]Remains, len(groups)), make([]error, len(groups))
	var asking sync.WaitGroup
	for i, g := range groups {
		asking.Go(func() { all[i], errs[i] = m.remains(ctx, g) })
	}
	asking.Wait()
	for i, err := range errs {
		if err == nil {
			lost = append(lost, all[i])
		}
		if errors.Is(err, ErrNotLost) {
			errs[i] = nil
		}
	}
	return lost, errors.Join(errs...)
}

// Renew begins a group again that has lost its majority, with the longest log that is left: what only the missing
// replicas had is lost for good, though they come back.
func (m *Meta) Renew(ctx context.Context, group uint64) (Remains, error) {
	g, err := m.existing(group)
	if err != nil {
		return Remains{}, err
	}
	r, err := m.remains(ctx, g)
	if err != nil {
		return r, err
	}
	return r, m.renew(ctx, r)
}

func (m *Meta) renew(ctx context.Context, r Remains) error {
	heir := cmp.Or(r.Heir, m.cfg.Self.ID)
	err := m.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Renew{Renew: &pb.MetaRenew{
		Group: r.Group, Life: r.life + 1, Heir: heir, Empty: r.Heir == ""}}})
	if err != nil {
		return fmt.Errorf("force recovery of queue group %d: %w", r.Group, err)
	}
	if now, _ := m.Group(r.Group); now.Life != r.life+1 || now.Heir != heir {
		return errChanged
	}
	return nil
}

// remains finds out what is left of a group; ErrNotLost says that it has a leader, or will elect one.
func (m *Meta) remains(ctx context.Context, g GroupInfo) (Remains, error) {
	r := Remains{Group: g.ID, life: g.Life}
	var most peer.Replica
	for id, e := range m.extents(ctx, g) {
		gone := errors.Is(e.err, ErrNotRunning) || status.Code(e.err) == codes.NotFound
		switch {
		case e.err != nil && !gone:
			return r, fmt.Errorf("node %s is running but did not report the state of its replica of queue group %d: %w", id, g.ID, e.err)
		case gone && slices.Contains(g.Replicas, id):
			r.Missing = append(r.Missing, id)
		case e.State == "leader":
			return r, ErrNotLost
		case longer(e.Replica, most):
			most, r.Heir = e.Replica, id
		}
	}
	if len(r.Missing) < (len(g.Replicas)+1)/2 {
		return r, ErrNotLost
	}
	return r, nil
}

func longer(a, b peer.Replica) bool {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.Last, b.Last)) > 0
}

// extent is how much a server has of a group.
type extent struct {
	peer.Replica
	err error // ErrNotRunning, or codes.NotFound where no replica is open
}

// extents asks all servers, of which some may not have given up yet what they had of a group, and gives their
// answers by ServerID.
func (m *Meta) extents(ctx context.Context, g GroupInfo) iter.Seq2[string, extent] {
	ctx, cancel := context.WithTimeout(ctx, extentTimeout)
	defer cancel()
	alive := m.living()
	hosts := slices.Clone(g.Replicas)
	for _, n := range m.Nodes() {
		hosts = append(hosts, n.ID)
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	answers := make([]extent, len(hosts))
	var asking sync.WaitGroup
	for i, id := range hosts {
		if !alive[id] {
			answers[i].err = ErrNotRunning
			continue
		}
		asking.Go(func() { answers[i].Replica, answers[i].err = m.cfg.Replica(ctx, id, g.ID) })
	}
	asking.Wait()
	return func(yield func(string, extent) bool) {
		for i, id := range hosts {
			if !yield(id, answers[i]) {
				return
			}
		}
	}
}

// renew is the state machine's part of Renew.
func (s *state) renew(c *pb.MetaRenew) error {
	g, known := s.groups[c.GetGroup()]
	switch {
	case !known:
		return fmt.Errorf("queue group %d: %w", c.GetGroup(), ErrNotFound)
	case c.GetLife() != g.Life+1:
		return nil // it has begun again already
	}
	heir := []string{c.GetHeir()}
	if err := s.checkReplicas(heir); err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(g.Target), func(id string) bool { return id == c.GetHeir() || s.checkReplicas([]string{id}) != nil })
	g.Target = append(heir, others[:min(len(others), MaxReplicas-1)]...)
	if !slices.Contains(g.Target, g.Preferred) {
		g.Preferred, g.Chosen = c.GetHeir(), false
	}
	g.Life, g.Heir, g.Empty = c.GetLife(), c.GetHeir(), c.GetEmpty()
	g.Initial, g.Replicas = nil, []string{c.GetHeir()}
	g.Term, g.Index = peer.FirstTerm(g.Life), 0 // what leaders of an earlier life report is late
	s.groups[g.ID] = g
	return nil
}

// renewals begins the groups again of which nothing can come back, and nothing is left: all that was in them went
// with servers that are forgotten.
func (t *tenure) renewals(ctx context.Context, v view) error {
	if slices.ContainsFunc(v.nodes, func(n Node) bool { return !v.alive[n.ID] }) {
		return nil // it may have been given something of which nobody has heard yet
	}
	var errs error
	for _, g := range v.groups {
		if slices.ContainsFunc(g.Replicas, func(id string) bool { return !slices.Contains(v.forgotten, id) }) {
			continue
		}
		r, err := t.m.remains(ctx, g)
		if errors.Is(err, ErrNotLost) || r.Heir != "" { // an operator may begin with what had not been taken over yet
			continue
		}
		if err == nil {
			err = t.m.renew(ctx, r)
		}
		if err == nil {
			t.m.log.Error("queue group re-created empty and its messages are lost: every node that had a replica was removed from the cluster", "queue_group", g.ID, "lost_replicas", g.Replicas)
			t.m.log.Info("audit", "who", "cluster", "what", "group.renewed", "id", g.ID, "lost", g.Replicas)
		}
		errs = errors.Join(errs, err)
	}
	return errs
}
