package peer

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/tick"
)

// An idle leader repeats its commit index to each follower after every CommitTimeout, on a random timer per follower and group. Sent at
// once, each repetition would wake the follower, and its response would wake the leader again. A pipeline therefore postpones repetitions
// until the next batch of heartbeats, when both nodes are awake anyway. It cannot omit them, because that is how a follower that has
// restarted learns the commit index. A request with entries or with a new commit index is never postponed.

var errSuperseded = errors.New("a later request replaced the repetition of the commit index")

// emptyAppend describes a request without entries.
type emptyAppend struct {
	position    streamPosition
	commitIndex uint64
}

// repetitions recognizes the requests that an idle leader repeats.
type repetitions struct {
	latest emptyAppend
	at     time.Time
}

// observe reports whether e equals the previous empty request, and follows it after a pause. Requests in quick succession come from a
// leader that is waiting for something, as in a leadership transfer.
func (r *repetitions) observe(e emptyAppend, now time.Time) bool {
	repeated := e == r.latest && now.Sub(r.at) > beatInterval
	r.latest, r.at = e, now
	return repeated
}

// postpone schedules r for the next batch of heartbeats if r tells the follower nothing new. Otherwise it returns nil, and the caller must
// send r. The caller holds p.sending.
func (p *pipeline) postpone(r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) *appendFuture {
	if len(r.Entries) > 0 {
		return nil
	}
	now, at := time.Now(), streamPosition{leaderTerm: r.Term, index: r.PrevLogEntry, term: r.PrevLogTerm}
	if !p.repetitions.observe(emptyAppend{at, r.LeaderCommitIndex}, now) || !p.idleAt(at) {
		return nil
	}
	if p.closed.Err() != nil || !p.t.all.cfg.Conns.LinkStatus(string(p.id)).Healthy {
		return nil // Raft must learn of a failure at once
	}
	f := &appendFuture{start: now, request: new(*r), response: resp, done: make(chan struct{})}
	time.AfterFunc(tick.Until(beatInterval), func() { p.sendPostponed(f, at) })
	return f
}

// idleAt reports whether the follower has acknowledged every request, and the last one ended at the given position. The caller holds
// p.sending.
func (p *pipeline) idleAt(at streamPosition) bool {
	return p.position == at && p.unanswered.Load() == 0
}

// sendPostponed sends f unless the pipeline has been used or closed in the meantime. Raft does not wait for a request that is dropped,
// because it only sees the requests that p.ready delivers.
func (p *pipeline) sendPostponed(f *appendFuture, at streamPosition) {
	if !p.sending.TryLock() {
		f.complete(errSuperseded)
		return
	}
	defer p.sending.Unlock()
	if !p.idleAt(at) || p.closed.Err() != nil || p.t.stepDown.term.Load() == at.leaderTerm {
		f.complete(errSuperseded)
		return
	}
	sent := time.Now()
	err := p.transmit(f.request)
	if err == nil {
		err = p.awaitResponse(&appendPart{future: f, request: f.request, sent: sent, last: true})
	}
	if err != nil {
		f.complete(err)
		select {
		case p.ready <- f: // Raft takes it for a rejection, and leaves the pipeline
		default: // Raft's next request fails
		}
	}
}
