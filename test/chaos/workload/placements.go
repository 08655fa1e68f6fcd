package workload

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/test/chaos/history"
)

// listedQueue is a queue's location according to one node.
type listedQueue struct {
	Name  string
	Group uint64
	Move  moveplan.Status
}

// stay is the latest observation of a queue.
type stay struct {
	listedQueue
	number int           // as in history.Placement
	seen   time.Duration // when the observation began
}

// Placements returns the group of each queue of the round, without the nodes. It asks all nodes except the one that is down, if any, because
// each of them may lag behind a move. It omits a queue about which they disagree, or whose move the missing node may have seen end.
func (r *RevertRound) Placements(ctx context.Context, down int) (map[string]history.Placement, error) {
	began, views := r.c.rec.Now(), map[string][]listedQueue{}
	for node := 1; node <= len(r.c.hosts); node++ {
		if node == down {
			continue
		}
		var queues []listedQueue
		if err := r.c.callJSON(ctx, node, http.MethodGet, "/api/queues?disable_stats=true&columns=name,group,move", nil, &queues); err != nil {
			return nil, fmt.Errorf("list the queues through n%d: %w", node, err)
		}
		for _, q := range queues {
			if strings.HasPrefix(q.Name, r.prefix) {
				views[q.Name] = append(views[q.Name], q)
			}
		}
	}
	placed := map[string]history.Placement{}
	for queue, all := range views {
		latest := slices.MaxFunc(all, func(a, b listedQueue) int { return cmp.Compare(a.Move.Number, b.Move.Number) })
		uncertain := func(q listedQueue) bool {
			return q.Group != latest.Group || (down != 0 && q.Move.State == moveplan.Active)
		}
		if !slices.ContainsFunc(all, uncertain) {
			placed[queue] = history.Placement{Group: latest.Group, Stay: r.moves.observe(latest, began)}
		}
	}
	return placed, nil
}

// Targets returns the groups to which a queue may have moved since Placements last listed it.
func (r *RevertRound) Targets(queue string) []uint64 {
	r.moves.mu.Lock()
	defer r.moves.mu.Unlock()
	last := r.moves.stays[queue]
	groups := r.moves.requestedSince(queue, last.seen)
	if last.Move.State == moveplan.Active {
		groups = append(groups, last.Move.To)
	}
	return groups
}

// stays reports whether the operator must leave a queue in its group for now.
func (r *RevertRound) stays(queue string) bool {
	if !strings.HasSuffix(queue, seldomSuffix) {
		return !strings.HasSuffix(queue, movingSuffix)
	}
	r.moves.mu.Lock()
	defer r.moves.mu.Unlock()
	return len(r.moves.requestedSince(queue, r.c.rec.Now()-seldomPause)) > 0
}

// moveTracker combines the requests to move each queue with the observations of its location.
type moveTracker struct {
	mu       sync.Mutex
	requests map[string][]*moveRequest
	stays    map[string]stay
}

type moveRequest struct {
	group uint64
	ended time.Duration // 0 while the request is in progress
}

// observe returns the number of a queue's stay. A queue that is in the same group again may have been away. Its latest move is then the
// completed return, or it took at least two new moves.
func (m *moveTracker) observe(q listedQueue, began time.Duration) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.stays[q.Name]
	mayHaveReturned := q.Move.State == moveplan.Completed || len(m.requestedSince(q.Name, last.seen)) > 1
	if q.Group != last.Group || (q.Move.Number != last.Move.Number && mayHaveReturned) {
		last.number++
	}
	m.stays[q.Name] = stay{q, last.number, began}
	return last.number
}

// requestedSince returns the target of each request that has been in progress at any time since the given one. The caller holds m.mu.
func (m *moveTracker) requestedSince(queue string, since time.Duration) (groups []uint64) {
	for _, request := range m.requests[queue] {
		if request.ended == 0 || request.ended >= since {
			groups = append(groups, request.group)
		}
	}
	return groups
}

// trackMoves is a moves.Operator's Call that also updates r.moves.
func (r *RevertRound) trackMoves(ctx context.Context, node int, method, target string, body, result any) error {
	if move, ok := body.(moveplan.Request); ok && !move.DryRun {
		queue, request := path.Base(path.Dir(target)), &moveRequest{group: move.Group}
		r.moves.mu.Lock()
		r.moves.requests[queue] = append(r.moves.requests[queue], request)
		r.moves.mu.Unlock()
		defer func() {
			r.moves.mu.Lock()
			defer r.moves.mu.Unlock()
			request.ended = r.c.rec.Now()
		}()
	}
	return r.c.callJSON(ctx, node+1, method, target, body, result)
}
