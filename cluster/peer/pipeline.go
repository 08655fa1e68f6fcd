package peer

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// pipeline replicates to one follower with several requests in flight.
type pipeline struct {
	t      *Transport
	id     raft.ServerID
	stream appendStream
	cancel context.CancelFunc
	closed context.Context // canceled when the pipeline or the transport is closed
	sent   chan *appendPart
	ready  chan raft.AppendFuture

	unanswered atomic.Int32 // number of sent requests whose responses have not been read yet
	broken     atomic.Bool  // set once a request has failed with its stream

	sending     sync.Mutex     // held while sending; guards the fields below
	position    streamPosition // zero before the first request
	latestBytes int            // upper bound for the size of the latest request
	early       []*appendPart  // consecutive requests that were sent before the leader stored their entries, and that Raft has not issued itself yet
	repetitions repetitions
}

// streamPosition is the log position at the end of a pipeline's latest request.
type streamPosition struct {
	leaderTerm  uint64
	index, term uint64 // last entry of the request, or PrevLogEntry and PrevLogTerm if the request was empty
}

// appendPart is one request on the wire. A request from Raft may be sent as several parts, and completes when the last one is answered.
type appendPart struct {
	future  *appendFuture
	request *raft.AppendEntriesRequest
	sent    time.Time
	last    bool
}

// pipelineLag is how many entries a follower may lag and still start a pipeline. A follower that lags more must first catch up without
// pipelining. The value equals every group's MaxAppendEntries, so the pipeline's first request closes the gap.
const pipelineLag = 64

// AppendEntriesPipeline opens a replication pipeline to a follower. The follower must have caught up (see pipelineLag).
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	if r := t.raft.Load(); r != nil && t.Progress(string(id)).LastIndex+pipelineLag < r.LastIndex() {
		t.prompt()
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	stream, cancel, err := t.openAppend(id)
	if err != nil {
		return nil, fmt.Errorf("open pipeline to %s: %w", id, err)
	}
	p := &pipeline{
		t: t, id: id, stream: stream, cancel: cancel, closed: stream.Context(),
		// This channel limits the requests in flight to InFlight. Two of them are outside the channel: the one whose response p.receive is
		// waiting for, and the one that a blocked sender has already transmitted.
		sent:  make(chan *appendPart, max(t.all.cfg.InFlight-2, 0)),
		ready: make(chan raft.AppendFuture, t.all.cfg.InFlight),
	}
	t.pipelines.add(p)
	go p.receive() // the goroutine exits when the stream ends
	return p, nil
}

// AppendEntries sends r, and then sends extra requests for any entries that did not fit in r. It blocks while too many requests are in
// flight.
//
// However many entries were appended while the previous call was blocked, Raft makes only one request for them. Without the extra requests,
// the entries that do not fit would wait for the next proposal or for CommitTimeout, which would delay publisher confirms.
func (p *pipeline) AppendEntries(r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.t.checkLeading(r.Term); err != nil {
		return nil, err
	}
	if err := p.t.checkTerm(r); err != nil {
		return nil, err
	}
	p.sending.Lock()
	defer p.sending.Unlock()
	if f := p.postpone(r, resp); f != nil {
		return f, nil
	}
	var end uint64 // last index to send in this call; Raft itself sends entries appended after this point
	if t := p.t.raft.Load(); t != nil && len(r.Entries) >= pipelineLag {
		end = t.LastIndex()
	}
	f, err := p.send(new(*r), resp)
	if err != nil {
		return nil, err
	}
	for next := p.t.following(r, end); next != nil; next = p.t.following(r, end) {
		if _, err := p.send(next, new(raft.AppendEntriesResponse)); err != nil {
			return nil, err
		}
		r.Entries = next.Entries // tell Raft how far this call got: its next request starts after the last entry in r.Entries
	}
	return f, nil
}

// following builds the request after r. It adds about requestBytes of entries, and never goes past index end. It returns nil if no entries
// remain, or if this node is no longer the leader.
func (t *Transport) following(r *raft.AppendEntriesRequest, end uint64) *raft.AppendEntriesRequest {
	if len(r.Entries) == 0 {
		return nil
	}
	last := r.Entries[len(r.Entries)-1]
	end = min(end, last.Index+pipelineLag)
	if end <= last.Index {
		return nil
	}
	leader := t.raft.Load()
	next := new(*r)
	next.LeaderCommitIndex, next.PrevLogEntry, next.PrevLogTerm = leader.CommitIndex(), last.Index, last.Term
	next.Entries = make([]*raft.Log, 0, end-last.Index)
	for i, size := last.Index+1, 0; i <= end && size < requestBytes; i++ {
		e := new(raft.Log)
		if err := t.entries.GetLog(i, e); err != nil {
			return nil // Raft will hit the same error and handle it
		}
		next.Entries = append(next.Entries, e)
		size += len(e.Data)
	}
	if leader.CurrentTerm() != r.Term || leader.State() != raft.Leader {
		return nil // a new leader may have overwritten the entries just read
	}
	return next
}

func (p *pipeline) send(r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (*appendFuture, error) {
	f := &appendFuture{start: time.Now(), request: r, response: resp, done: make(chan struct{})}
	if complete, err := p.claimEarly(f); complete || err != nil {
		return f, err
	}
	parts := splitAppend(r)
	for i, part := range parts {
		sent := time.Now()
		if err := p.transmit(part); err != nil {
			return nil, err
		}
		if err := p.awaitResponse(&appendPart{future: f, request: part, sent: sent, last: i == len(parts)-1}); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// transmit writes one request to the stream. The caller holds p.sending.
func (p *pipeline) transmit(r *raft.AppendEntriesRequest) error {
	p.unanswered.Add(1)
	if err := p.t.sendAppend(p.stream, r); err != nil {
		p.broken.Store(true)
		return fmt.Errorf("append to %s: %w", p.id, err)
	}
	p.latestBytes = maxEncodedSize(r.Entries)
	p.position = streamPosition{leaderTerm: r.Term, index: r.PrevLogEntry, term: r.PrevLogTerm}
	if n := len(r.Entries); n > 0 {
		p.position.index, p.position.term = r.Entries[n-1].Index, r.Entries[n-1].Term
	}
	return nil
}

// awaitResponse queues a sent request for the receive goroutine. It blocks while too many requests are in flight.
func (p *pipeline) awaitResponse(part *appendPart) error {
	select {
	case p.sent <- part:
		return nil
	case <-p.closed.Done():
		return fmt.Errorf("append to %s: %w", p.id, p.closed.Err())
	}
}

// receive reads the follower's responses and completes the requests in order. It reports a failed request as a rejection, which makes
// hashicorp/raft leave pipeline mode.
func (p *pipeline) receive() {
	defer p.t.pipelines.remove(p)
	defer p.cancel()
	for {
		var part *appendPart
		select {
		case part = <-p.sent:
		case <-p.closed.Done():
			return
		}
		answer, err := p.stream.Recv()
		if status.Code(err) == codes.Unavailable {
			p.broken.Store(true)
			p.promptIfBroken() // Raft may notice the failure only when it sends again
		}
		if err == nil {
			err = p.t.recordResponse(p.id, part.request, part.sent, answer, part.future.response)
		}
		if err == nil && part.future.response.Success {
			p.unanswered.Add(-1)
		}
		if err == nil && part.future.response.Success && !part.last {
			continue
		}
		if err != nil { // an earlier part may have set Success; clear it, because Raft checks only that flag and not the error
			part.future.response.Success = false
		}
		part.future.complete(err)
		select {
		case p.ready <- part.future:
		case <-p.closed.Done():
			return
		}
		if !part.future.response.Success {
			return // Raft abandons the pipeline after a failure; returning unblocks any waiting sender
		}
	}
}

// Consumer returns a channel that delivers completed requests in order.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.ready }

// Close ends the stream.
func (p *pipeline) Close() error {
	p.cancel()
	p.promptIfBroken()
	return nil
}

// promptIfBroken makes Raft resend the entries that were lost with the stream. Publishers that wait for those entries propose no others,
// so Raft would otherwise wait for CommitTimeout.
func (p *pipeline) promptIfBroken() {
	if r := p.t.raft.Load(); r != nil && p.broken.Load() && p.t.ctx.Err() == nil && p.t.Progress(string(p.id)).LastIndex < r.LastIndex() {
		p.t.prompt()
	}
}

// appendFuture is a raft.AppendFuture.
type appendFuture struct {
	start    time.Time
	request  *raft.AppendEntriesRequest
	response *raft.AppendEntriesResponse
	done     chan struct{}
	err      error
}

func (f *appendFuture) complete(err error) {
	f.err = err
	close(f.done)
}

func (f *appendFuture) Error() error {
	<-f.done
	return f.err
}

func (f *appendFuture) Start() time.Time                      { return f.start }
func (f *appendFuture) Request() *raft.AppendEntriesRequest   { return f.request }
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.response }
