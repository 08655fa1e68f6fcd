package meta

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

const (
	appendQueue    = 256 // maximum number of batches queued at the leader; further senders block
	entryBatches   = 64
	entryBytes     = 256 << 10
	enqueueTimeout = time.Second
)

// errNotLeader means that this node does not lead the meta group. A call that returns it has appended nothing.
var errNotLeader = errors.New("this node is not the meta group leader")

// appender builds log entries on the leader. While one entry is being committed, it collects new batches for the next entry. See gather.
type appender struct {
	self  string
	calls *calls
	queue chan appendRequest

	waiting atomic.Int64 // number of commands whose senders are waiting, including those being committed
}

type appendRequest struct {
	batch *pb.MetaBatch
	done  chan error // buffered
}

func newAppender(self string, c *calls) *appender {
	return &appender{self: self, calls: c, queue: make(chan appendRequest, appendQueue)}
}

// append returns nil once the batch is committed and applied on this node. If it returns errNotLeader, this call did not append the batch.
// After any other error the outcome is unknown.
func (a *appender) append(ctx context.Context, b *pb.MetaBatch) error {
	if err := checkBatch(b); err != nil {
		return err
	}
	a.waiting.Add(int64(len(b.GetCommands())))
	defer a.waiting.Add(-int64(len(b.GetCommands())))
	req := appendRequest{b, make(chan error, 1)}
	select {
	case a.queue <- req:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-req.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkBatch rejects a batch if replicas would be unable to apply it. Call checkBatch before appending the batch.
func checkBatch(b *pb.MetaBatch) error {
	if b.GetOrigin() == "" || len(b.GetCommands()) == 0 || len(b.GetCommands()) > maxBatchLength {
		return fmt.Errorf("invalid batch of %d commands from node %q", len(b.GetCommands()), b.GetOrigin())
	}
	for _, c := range b.GetCommands() {
		if c.GetBody() == nil {
			return fmt.Errorf("command %d from node %s has a type that this version of Warren does not support", c.GetNumber(), b.GetOrigin())
		}
	}
	return nil
}

func (a *appender) run(ctx context.Context, r *raft.Raft) {
	var expected forecast
	for {
		select {
		case first := <-a.queue:
			reqs := a.gather(first, expected)
			err := a.commit(r, reqs)
			expected = forecastAfter(int(a.waiting.Load()))
			for _, req := range reqs {
				req.done <- err
			}
		case <-ctx.Done():
			return
		}
	}
}

func (a *appender) commit(r *raft.Raft, reqs []appendRequest) error {
	e := &pb.MetaEntry{Proposer: a.self, Batches: xslices.Map(reqs, func(req appendRequest) *pb.MetaBatch { return req.batch })}
	data, err := encode(e)
	if err == nil {
		err = a.calls.do(func() raft.Future { return r.Apply(data, enqueueTimeout) })
	}
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) {
		return errNotLeader
	}
	return err
}

// Every log entry costs two fsyncs and several requests on every node, so commands should share entries. But clients that each send one
// command at a time drift apart, until every command gets its own entry. The leader therefore delays the next entry briefly, like
// PostgreSQL's commit_delay. If n commands were in flight during the last commit, the leader assumes n active clients and waits for n
// commands. It does not wait if n is less than gatherClients. A proposing node does the same for its own clients.
const (
	// The leader waits at most gatherPerCommand for each expected command, measured from the last commit, because many clients need longer
	// to come back than a few. That limit is at least gatherWindow and at most maxGatherWindow.
	gatherPerCommand = 400 * time.Microsecond
	gatherWindow     = 5 * time.Millisecond
	maxGatherWindow  = 20 * time.Millisecond
	// maxBatchWindow limits the wait of a proposing node. It is shorter than the leader's, so that the batch still joins the entry.
	maxBatchWindow = maxGatherWindow / 2
	// clientsGoneAfter is how long after its last commit a proposing node stops expecting the clients of that commit.
	clientsGoneAfter = 50 * time.Millisecond
	// gatherClients is the minimum number of concurrent commands for which the leader delays an entry to batch them.
	gatherClients = 4
)

// forecast says how many commands to wait for before appending the next entry, and until when. The zero value means no wait.
type forecast struct {
	commands int
	until    time.Time
}

// forecastAfter returns the forecast after a commit. The count includes the commands just committed and those that arrived meanwhile.
func forecastAfter(commands int) forecast {
	if commands < gatherClients {
		return forecast{}
	}
	return forecast{commands, time.Now().Add(min(max(gatherWindow, time.Duration(commands)*gatherPerCommand), maxGatherWindow))}
}

// gather collects the requests for one entry, starting with the first request and any queued requests. It then waits until the expected
// number of commands has arrived or the deadline has passed.
func (a *appender) gather(first appendRequest, expected forecast) (reqs []appendRequest) {
	commands, size := 0, 0
	batches := make(map[string]int) // number of batches from each node
	for next := first; ; {
		reqs = append(reqs, next)
		commands += len(next.batch.GetCommands())
		size += batchBytes(next.batch)
		if len(reqs) >= entryBatches || size >= entryBytes {
			return reqs
		}
		origin := next.batch.GetOrigin()
		batches[origin]++
		if batches[origin] >= maxSending || commands >= expected.commands {
			expected = forecast{} // stop waiting: enough commands have arrived, or this sender can send no more until the entry commits
		}
		var ok bool
		if next, ok = a.next(expected.until); !ok {
			return reqs
		}
	}
}

// next returns the next request. If the queue is empty, it waits until the deadline at most.
func (a *appender) next(deadline time.Time) (req appendRequest, ok bool) {
	if len(a.queue) > 0 { // the receive cannot block, because no other goroutine reads the queue
		return <-a.queue, true
	}
	if wait := time.Until(deadline); wait > 0 {
		select {
		case req = <-a.queue:
			return req, true
		case <-time.After(wait):
		}
	}
	return req, false
}

func batchBytes(b *pb.MetaBatch) (n int) {
	for _, c := range b.GetCommands() {
		n += len(c.GetTopology()) + len(c.GetMqtt()) + 32
	}
	return n
}

// gather waits briefly until the clients of this node's last commit have sent their next commands. Otherwise the first few commands would
// each take a request and a send slot, and all others would miss the entry.
func (p *proposals) gather() {
	window := p.batchWindow()
	if window == 0 {
		return
	}
	for deadline := time.After(window); p.batchWindow() > 0; {
		select {
		case <-p.wake:
		case <-deadline:
			return
		}
	}
}

// batchWindow returns how long the next batch may wait for more commands, or 0 if none are expected.
func (p *proposals) batchWindow() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.clients < gatherClients, time.Since(p.appliedAt) >= clientsGoneAfter:
		return 0
	case len(p.waiting) >= p.clients, len(p.unsent) == 0, len(p.unsent) >= maxBatchLength:
		return 0
	}
	return min(time.Duration(p.clients)*gatherPerCommand, maxBatchWindow)
}
