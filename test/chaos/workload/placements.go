package workload

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/test/chaos/history"
)

// Placements returns the group and the latest move of each queue of the round, without the nodes. It omits a queue that is moving, or about
// which the nodes disagree. It asks all nodes, because any of them may lag behind a move.
func (r *RevertRound) Placements(ctx context.Context) (agreed map[string]history.Placement, err error) {
	for node := 1; node <= len(r.c.hosts); node++ {
		var queues []struct {
			Name  string
			Group uint64
			Move  moveplan.Status
		}
		if err := r.c.callJSON(ctx, node, http.MethodGet, "/api/queues?disable_stats=true&columns=name,group,move", nil, &queues); err != nil {
			return nil, fmt.Errorf("list the queues through n%d: %w", node, err)
		}
		listed := map[string]history.Placement{}
		for _, q := range queues {
			if strings.HasPrefix(q.Name, r.prefix) && q.Move.State != moveplan.Active {
				listed[q.Name] = history.Placement{Group: q.Group, Move: q.Move.Number}
			}
		}
		if node == 1 {
			agreed = listed
		}
		maps.DeleteFunc(agreed, func(queue string, p history.Placement) bool { return listed[queue] != p })
	}
	return agreed, nil
}

// MoveRequested reports whether a request to move a queue has been in progress at any time since the given one.
func (r *RevertRound) MoveRequested(queue string, since time.Duration) bool {
	r.requests.mu.Lock()
	defer r.requests.mu.Unlock()
	return r.requests.open[queue] > 0 || r.requests.ended[queue] >= since
}

// moveRequests tracks the requests to move each queue.
type moveRequests struct {
	mu    sync.Mutex
	open  map[string]int
	ended map[string]time.Duration
}

// trackMoves returns a moves.Operator's Call that also updates r.requests.
func (r *RevertRound) trackMoves() func(ctx context.Context, node int, method, target string, body, result any) error {
	return func(ctx context.Context, node int, method, target string, body, result any) error {
		if method == http.MethodPut {
			queue := path.Base(path.Dir(target))
			r.requests.count(queue, 1, r.c.rec.Now())
			defer func() { r.requests.count(queue, -1, r.c.rec.Now()) }()
		}
		return r.c.callJSON(ctx, node+1, method, target, body, result)
	}
}

func (m *moveRequests) count(queue string, change int, now time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open[queue] += change
	m.ended[queue] = max(m.ended[queue], now)
}
