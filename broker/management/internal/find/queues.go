package find

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// leaderRetries is the number of further rounds for queues that no node has searched. With retryDelay before each, they cover a
	// leadership transfer, and most elections.
	leaderRetries = 3
	retryDelay    = 300 * time.Millisecond
)

// searchedQueue is the state of the search in one queue.
type searchedQueue struct {
	*topology.Queue
	cursor   leader.SearchCursor
	matches  []match
	failure  string
	led      bool // a leader responded for the queue in the latest complete round
	finished bool
}

// queueSearch searches queues in rounds. In each round, every node continues in the queues that it leads. The cursors are kept here, so
// the search survives a change of leader, and the nodes keep nothing between rounds.
type queueSearch struct {
	peers    nodequery.Client
	view     func(func(*topology.Topology))
	query    removal.Query
	queues   []*searchedQueue
	found    int
	noMemory map[string]bool // the nodes that had no memory for the latest round
}

// run returns when all queues are finished or have no leader, when there are more than maxResults matches, or when ctx ends.
func (s *queueSearch) run(ctx context.Context) {
	for retries := 0; ctx.Err() == nil && s.found <= maxResults; {
		open := s.unfinished()
		if len(open) == 0 {
			return
		}
		s.round(ctx, open)
		open = s.unfinished()
		if len(open) == 0 || slices.ContainsFunc(slices.Collect(maps.Values(open)), func(q *searchedQueue) bool { return q.led }) {
			continue
		}
		if retries == leaderRetries {
			return
		}
		retries++
		wait.Sleep(ctx, retryDelay)
		s.followMoves(open)
	}
}

// followMoves looks up the groups of queues again. A cursor stays valid in another group.
func (s *queueSearch) followMoves(open map[queue.ID]*searchedQueue) {
	s.view(func(t *topology.Topology) {
		for id, q := range open {
			q.Queue = cmp.Or(t.QueueByID(id), q.Queue)
		}
	})
}

func (s *queueSearch) unfinished() map[queue.ID]*searchedQueue {
	open := make(map[queue.ID]*searchedQueue)
	for _, q := range s.queues {
		if !q.finished {
			open[q.ID] = q
		}
	}
	return open
}

func (s *queueSearch) round(ctx context.Context, open map[queue.ID]*searchedQueue) {
	req := scanRequest{Query: s.query, Limit: maxResults + 1 - s.found}
	for _, q := range s.queues {
		if !q.finished {
			req.Queues = append(req.Queues, target{ID: q.ID, Group: q.Group, Home: nodeName(q.Home), Cursor: q.cursor})
		}
	}
	responses := query[scanResponse](ctx, s.peers, ScanQueues, &req)
	if ctx.Err() == nil { // a round that was cut short says nothing about the nodes that did not respond
		for _, q := range open {
			q.led = false
		}
	}
	s.noMemory = make(map[string]bool)
	for node, resp := range responses {
		if resp.NoMemory {
			s.noMemory[node] = true
		}
		for _, p := range resp.Queues {
			q := open[p.ID]
			if q == nil {
				continue
			}
			delete(open, p.ID) // if the leader changed during the round, two nodes respond from the same cursor; use one of them
			q.led, q.cursor, q.failure = true, p.Cursor, p.Failure
			q.finished = p.Failure != "" || p.Cursor.Part >= leader.SearchDone
			q.matches = append(q.matches, p.Matches...)
			s.found += len(p.Matches)
		}
	}
}

// holders lists the consumers that hold a match.
func (s *queueSearch) holders() (list []Holder) {
	for _, q := range s.queues {
		for i := range q.matches {
			if h := q.holder(&q.matches[i]); h.Tag != "" && !slices.Contains(list, h) {
				list = append(list, h)
			}
		}
	}
	return list
}

func (q *searchedQueue) holder(m *match) Holder {
	return Holder{Node: nodeName(m.Edge), Queue: q.Name, Tag: m.Consumer}
}
