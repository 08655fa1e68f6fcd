package meta

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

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

// appender builds log entries on the leader. While one entry is being committed, it collects new batches for the next entry. See gather.go.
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
	e := &pb.MetaEntry{Proposer: a.self}
	for _, req := range reqs {
		e.Batches = append(e.Batches, req.batch)
	}
	data, err := encode(e)
	if err == nil {
		err = a.calls.do(func() raft.Future { return r.Apply(data, enqueueTimeout) })
	}
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) {
		return errNotLeader
	}
	return err
}
