// Package moves is an operator who moves queues between groups at random, and cancels some of the moves. It uses only the HTTP API, and
// checks nothing: the other clients of a campaign must see at most a leader change.
package moves

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/moveplan"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// atOnce is the number of moves that may overlap.
	atOnce = 2
	// meanPause is the mean time before each of them.
	meanPause = 600 * time.Millisecond
	// One in cancelOdds moves is canceled. The delay is spread over several orders of magnitude, so that it hits every step.
	cancelOdds     = 4
	maxCancelDelay = 400 * time.Millisecond
	// A node that has failed gets requestLimit, and the outcome of a move is read outcomePolls times, at doubling intervals.
	requestLimit = 2 * time.Second
	firstPoll    = 100 * time.Millisecond
	outcomePolls = 6
	// listLife is how long a list of the queues is used.
	listLife = 3 * time.Second
)

// Outcome is the last known state of a move.
type Outcome string

// The outcomes of a move.
const (
	Completed Outcome = "completed"
	Canceled  Outcome = "canceled" // by the operator or by the cluster
	Unknown   Outcome = "unknown"  // also if the request was refused
)

// Operator moves queues. Only VHost and Skip are optional.
type Operator struct {
	// Call sends a request to the node with the given index, and requires success. A result that is not nil receives the decoded response.
	Call  func(ctx context.Context, node int, method, path string, body, result any) error
	Nodes int
	Seed  uint64
	VHost string                  // limits the moves to one virtual host
	Skip  func(queue string) bool // selects the queues that must stay
	// Report is called concurrently, once for each request to move a queue.
	Report func(queue string, outcome Outcome, detail string)
}

// Run moves queues until ctx ends. Moves that are in progress then go on.
func (o Operator) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for i := range uint64(atOnce) {
		w := &worker{Operator: o, rng: rand.New(rand.NewPCG(o.Seed, i))}
		running.Go(func() {
			for wait.Sleep(ctx, time.Duration(w.rng.Int64N(int64(2*meanPause)))) == nil {
				w.moveOne(ctx)
			}
		})
	}
}

type listedQueue struct {
	VHost, Name, Type, Leader string
	Durable, Exclusive        bool
}

type worker struct {
	Operator
	rng    *rand.Rand
	nodes  []struct{ Name string }
	queues []listedQueue
	listed time.Time
}

func (w *worker) call(ctx context.Context, node int, method, path string, body, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	return w.Call(ctx, node%w.Nodes, method, path, body, result)
}

// list keeps the old lists if a fault prevents new ones, so that moves also begin during faults.
func (w *worker) list(ctx context.Context, node int) {
	var nodes []struct{ Name string }
	if len(w.nodes) < w.Nodes && w.call(ctx, node, http.MethodGet, "/api/nodes?columns=name", nil, &nodes) == nil {
		w.nodes = nodes
	}
	var queues []listedQueue
	w.listed = time.Now()
	if w.call(ctx, node, http.MethodGet, "/api/queues?disable_stats=true&columns=vhost,name,type,leader,durable,exclusive", nil, &queues) == nil {
		w.queues = slices.DeleteFunc(queues, func(q listedQueue) bool {
			return !q.Durable || q.Exclusive || q.Type == "stream" || (w.VHost != "" && q.VHost != w.VHost) || (w.Skip != nil && w.Skip(q.Name))
		})
	}
}

func (w *worker) moveOne(ctx context.Context) {
	node := w.rng.IntN(w.Nodes)
	if len(w.queues) == 0 || time.Since(w.listed) >= listLife {
		w.list(ctx, node)
	}
	if len(w.queues) == 0 || len(w.nodes) == 0 {
		return
	}
	q, i := &w.queues[w.rng.IntN(len(w.queues))], w.rng.IntN(len(w.nodes))
	if w.nodes[i].Name == q.Leader {
		i = (i + 1) % len(w.nodes)
	}
	q.Leader = w.nodes[i].Name
	outcome, detail := w.move(ctx, node, url.PathEscape(q.VHost)+"/"+url.PathEscape(q.Name), q.Leader)
	w.Report(q.Name, outcome, fmt.Sprintf("to %s through node %d: %s", q.Leader, node+1, detail))
}

// start returns the number of the move. It creates no group, because the campaigns expect a fixed number of them.
func (w *worker) start(ctx context.Context, node int, path, to string) (number uint64, err error) {
	var plan moveplan.Plan
	if err := w.call(ctx, node, http.MethodPut, path, moveplan.Request{Node: to, Separate: true, DryRun: true}, &plan); err != nil {
		return 0, err
	}
	if plan.To == 0 {
		return 0, errors.New("the node leads no other group")
	}
	if err := w.call(ctx, node, http.MethodPut, path, moveplan.Request{Node: to, Group: plan.To}, &plan); err != nil {
		return 0, err
	}
	if plan.Number == 0 {
		return 0, errors.New("the queue is already there")
	}
	return plan.Number, nil
}

func (w *worker) move(ctx context.Context, node int, queue, to string) (_ Outcome, detail string) {
	path := "/api/warren/queues/" + queue + "/move"
	number, err := w.start(ctx, node, path, to)
	if err != nil {
		return Unknown, err.Error()
	}
	detail = fmt.Sprint("move ", number)
	if w.rng.IntN(cancelOdds) == 0 && wait.Sleep(ctx, time.Duration(w.rng.Int64N(int64(maxCancelDelay))>>w.rng.IntN(7))) == nil {
		detail += fmt.Sprintf(", cancellation with the error %v", w.call(ctx, node, http.MethodDelete, path, nil, nil))
	}
	for poll := 0; poll < outcomePolls && wait.Sleep(ctx, firstPoll<<poll) == nil; poll++ {
		var q struct{ Move moveplan.Status }
		switch err := w.call(ctx, node+poll, http.MethodGet, "/api/queues/"+queue+"?disable_stats=true&columns=move", nil, &q); {
		case err != nil:
		case q.Move.Number != number:
			return Unknown, detail + " is not the latest"
		case q.Move.State == moveplan.Failed:
			return Canceled, detail + ": " + q.Move.Failure
		case q.Move.State == moveplan.Canceled:
			return Canceled, detail + ": " + moveplan.CanceledByOperator
		case q.Move.State == moveplan.Completed:
			return Completed, detail
		}
	}
	return Unknown, detail + " has no outcome yet"
}
