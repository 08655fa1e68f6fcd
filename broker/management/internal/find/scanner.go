package find

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// roundTime limits a node's work on one request. It leaves time to respond before the cluster-wide query times out after 2 s.
	roundTime = time.Second
	// turnPages is the number of pages that a queue gets at a time, so that a long queue does not keep the others from being searched.
	turnPages = 64
	// scanBytes is the memory reserved for the log entry that a scan is reading. A larger message is charged while it is examined.
	scanBytes = 512 << 10
)

// The types below are sent between nodes as JSON. Their field names must not change.

// scanRequest asks each node to continue the search in those of the queues that it leads.
type scanRequest struct {
	Query  removal.Query
	Queues []target
	Limit  int // a node stops when it has this many matches
}

// target is a queue and the position of the search in it.
type target struct {
	ID     queue.ID
	Group  uint64              `json:",omitempty"`
	Home   string              `json:",omitempty"` // the name of a transient queue's node
	Cursor leader.SearchCursor `json:",omitzero"`
}

// progress is a node's result for one queue that it leads.
type progress struct {
	ID      queue.ID
	Cursor  leader.SearchCursor `json:",omitzero"`
	Matches []match             `json:",omitempty"`
	Failure string              `json:",omitempty"` // why the queue cannot be searched any further
}

type match struct {
	leader.Located
	MessageID, CorrelationID string
	Exchange, RoutingKey     string
}

type scanResponse struct {
	Queues   []progress
	NoMemory bool // the memory budget did not allow a scan
}

// scanner searches the queues that this node leads. It runs one scan at a time, so searches use at most one CPU core.
type scanner struct {
	self    string
	engines func() map[uint64]*leader.Engine
	memory  *budget.Budget
	turn    chan struct{} // held during a scan
}

// scan works on a request for up to roundTime. The response lists each queue that this node leads, even if there was no time for it.
func (s *scanner) scan(ctx context.Context, req *scanRequest) (resp scanResponse) {
	ctx, cancel := context.WithTimeout(ctx, roundTime)
	defer cancel()
	account := s.memory.Account(budget.Delivering, "") // no virtual host, so that a queue whose consumers wait for memory can be searched
	defer account.Close()
	round := scanRound{matches: req.Query.Matcher().Match, account: account, left: min(req.Limit, maxResults+1)}
	engines := s.engines()
	var open []*queueScan
	for _, t := range req.Queues {
		if engine := engines[t.Group]; engine != nil && (t.Group != 0 || t.Home == s.self) {
			open = append(open, round.open(engine, t))
		}
	}
	if len(open) == 0 {
		return resp
	}
	select {
	case s.turn <- struct{}{}:
		resp.NoMemory = account.Acquire(ctx, scanBytes) != nil
		if !resp.NoMemory {
			round.pacer = newPacer(func() uint64 { return deliveries(engines) })
			round.run(ctx, open)
		}
		<-s.turn
	case <-ctx.Done():
	}
	for _, q := range open {
		if q.led || len(q.result.Matches) > 0 {
			q.result.Cursor = q.search.Cursor
			resp.Queues = append(resp.Queues, q.result)
		}
	}
	return resp
}

func deliveries(engines map[uint64]*leader.Engine) (sum uint64) {
	for _, engine := range engines {
		sum += engine.DeliveryEvents()
	}
	return sum
}

// scanRound is the state that the queues of one request share.
type scanRound struct {
	matches func(*queue.Message) bool
	account *budget.Account
	pacer   *pacer
	left    int // the number of matches that are still wanted
}

// queueScan is the search of one queue during a round.
type queueScan struct {
	search leader.Search
	result progress
	led    bool // false once this node turns out not to be the leader
}

func (r *scanRound) open(engine *leader.Engine, t target) *queueScan {
	q := &queueScan{result: progress{ID: t.ID}, led: true}
	q.search = leader.Search{Engine: engine, Queue: t.ID, Cursor: t.Cursor}
	q.search.Match = func(m *queue.Message) bool { return r.match(m, q.search.HeldBytes()) }
	q.search.Found = func(at *leader.Located, m *queue.Message) bool {
		id := removal.Identify(m)
		q.result.Matches = append(q.result.Matches, match{*at, id.MessageID, id.CorrelationID, id.Exchange, id.RoutingKey})
		r.left--
		return r.left > 0
	}
	return q
}

func (r *scanRound) match(m *queue.Message, heldBytes int) bool {
	if extra := int64(m.PayloadSize()+heldBytes) - scanBytes; extra > 0 {
		r.account.Charge(extra)
		defer r.account.Release(extra)
	}
	return r.matches(m)
}

// run gives the queues turns until all are finished, there are enough matches, or ctx ends.
func (r *scanRound) run(ctx context.Context, open []*queueScan) {
	for len(open) > 0 {
		var unfinished []*queueScan
		for _, q := range open {
			if r.left <= 0 || ctx.Err() != nil {
				return
			}
			if finished := r.takeTurn(ctx, q); !finished {
				unfinished = append(unfinished, q)
			}
		}
		open = unfinished
	}
}

func (r *scanRound) takeTurn(ctx context.Context, q *queueScan) (finished bool) {
	defer q.search.Release() // otherwise each stream of the request would keep a decompressed sub-batch
	for range turnPages {
		err := q.search.Engine.Explain(q.search.Queue, q.search.Step(ctx))
		switch {
		case errors.Is(err, leader.ErrNoQueue): // the queue was just declared or deleted, so it has no messages
			q.search.Cursor = leader.SearchCursor{Part: leader.SearchDone}
		case err != nil && ctx.Err() != nil: // the next round continues at the cursor
		case errors.Is(err, leader.ErrNotLeading), errors.Is(err, leader.ErrUnavailable), errors.Is(err, leader.ErrRelocated):
			q.led = false
		case err != nil:
			q.result.Failure = err.Error()
		}
		r.pacer.rest(ctx)
		if err != nil || q.search.Cursor.Part == leader.SearchDone || r.left <= 0 {
			return true
		}
	}
	return false
}

const (
	// restFactor is how many times longer a scan rests than it works while its node delivers messages.
	restFactor = 5
	// minRest is the shortest rest. Shorter rests are added up, because each one costs a timer and a wake-up.
	minRest = 2 * time.Millisecond
	// idleAfter is how long a node must deliver nothing before a scan runs at full speed again.
	idleAfter = 100 * time.Millisecond
)

// pacer leaves the CPU and the disk to consumers. While the node delivers messages, a scan works for a sixth of the time.
type pacer struct {
	deliveries func() uint64 // a counter that changes when the node delivers

	seen      uint64        // the counter's value at the last step
	busyUntil time.Time     // when the node counts as idle again
	resumed   time.Time     // when the current step began
	owed      time.Duration // rest that is still to be taken
}

func newPacer(deliveries func() uint64) *pacer {
	return &pacer{deliveries: deliveries, seen: deliveries(), resumed: time.Now()}
}

// rest is called after each step of a scan. It returns early if ctx ends.
func (p *pacer) rest(ctx context.Context) {
	now := time.Now()
	if count := p.deliveries(); count != p.seen {
		p.seen, p.busyUntil = count, now.Add(idleAfter)
	}
	if now.Before(p.busyUntil) {
		p.owed += restFactor * now.Sub(p.resumed)
	}
	if p.owed >= minRest {
		wait.Sleep(ctx, p.owed)
		p.owed = 0
	}
	p.resumed = time.Now()
}
