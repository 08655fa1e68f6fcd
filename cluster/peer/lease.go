package peer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
)

// lease tracks how long this node may act as leader without contacting its followers. After responding to a request, a follower does not
// vote for another node for a fixed period. The leader measures that period from the request's send time. A suspended leader's lease still
// expires on time, because the monotonic clock keeps running.
type lease struct {
	mu    sync.Mutex
	term  uint64
	acked map[string]time.Time // send time of the latest request acknowledged by each voter
	until time.Time
	after time.Time // requests sent before this time cannot extend the lease; set by a leadership transfer
	wait  leaseWait

	revocations uint64
}

// leaseStep is the minimum amount by which a lease is extended. Each extension reads the voter list, and that is too expensive to do for
// thousands of responses per second.
const leaseStep = 5 * time.Millisecond

// acknowledge records that a follower responded to a request sent at the given time. It reports whether the response is new enough to
// justify recomputing the lease.
func (l *lease) acknowledge(term uint64, peer string, sent time.Time, length time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term < l.term {
		return false
	}
	if term > l.term || l.acked == nil {
		l.term, l.acked, l.until, l.after = term, make(map[string]time.Time), time.Time{}, time.Time{}
		l.wait.ends = sent.Add(length)
	}
	if sent.Before(l.after) || !sent.After(l.acked[peer]) {
		return false
	}
	l.acked[peer] = sent
	return sent.Add(length).Sub(l.until) >= leaseStep
}

// acknowledgedIn reports whether a follower has responded in the given term.
func (l *lease) acknowledgedIn(term uint64, peer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term == term && !l.acked[peer].IsZero()
}

// extend makes the lease last for "length" from the send time of the latest request that a majority has acknowledged.
func (l *lease) extend(term uint64, voters []string, self string, length time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term == l.term {
		l.until = l.quorum(voters, self).Add(length)
	}
}

// quorum returns the latest send time acknowledged by a majority. This node counts toward the majority, so a group of n voters needs n/2
// other voters. The result is the oldest of the n/2 newest times in l.acked.
func (l *lease) quorum(voters []string, self string) time.Time {
	if !slices.Contains(voters, self) {
		return time.Time{}
	}
	times := make([]time.Time, 0, 8)
	for _, v := range voters {
		if at, ok := l.acked[v]; ok && v != self {
			times = append(times, at)
		}
	}
	need := len(voters) / 2
	if need == 0 || len(times) < need {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[need-1]
}

// revoke ends the lease. Requests sent before d has elapsed cannot start a new lease. If the reason turns out not to apply, undo cancels
// that delay. It leaves the delays of other revocations in place.
func (l *lease) revoke(d time.Duration) (undo func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.revocations++
	number, earlier := l.revocations, l.after
	l.until, l.after = time.Time{}, time.Now().Add(d)
	clear(l.acked)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.revocations == number {
			l.after = earlier
		}
	}
}

// read returns the lease's term and expiry time. The time is zero while a previous leader's lease may still be valid.
func (l *lease) read() (term uint64, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting() {
		return l.term, time.Time{}
	}
	return l.term, l.until
}

// Lease returns the time until which this node may act as the group's leader without contacting its followers. Without
// a lease, the time is zero or in the past.
func (t *Transport) Lease() time.Time {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return time.Time{}
	}
	now := time.Now()
	term, until := t.lease.read()
	if term == r.CurrentTerm() && until.After(now) {
		return until
	}
	if voters := t.voters(r); len(voters) == 1 && voters[0] == t.all.cfg.Identity.ServerID {
		return now.Add(t.all.cfg.Lease)
	}
	return time.Time{}
}

// Lease returns the lease of a group's transport, or zero if the group is not open.
func (ts *Transports) Lease(group uint64) time.Time {
	t, err := ts.find(group)
	if err != nil {
		return time.Time{}
	}
	return t.Lease()
}

// voters returns the ServerIDs of the voters in the latest configuration.
func (t *Transport) voters(r *raft.Raft) []string {
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	var voters []string
	for _, s := range f.Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, string(s.ID))
		}
	}
	return voters
}

// acknowledged records a successful response from a follower.
func (t *Transport) acknowledged(term uint64, peer raft.ServerID, sent time.Time, lastLog uint64) {
	t.noteJoined(term)
	t.checkFollower(term, string(peer), sent, lastLog)
	t.progress.note(string(peer), lastLog, sent)
	r := t.raft.Load()
	if r == nil {
		return
	}
	if t.lease.acknowledge(term, string(peer), sent, t.all.cfg.Lease) {
		t.lease.extend(term, t.voters(r), t.all.cfg.Identity.ServerID, t.all.cfg.Lease)
	}
}

// Progress is a follower's last reported log position.
type Progress struct {
	LastIndex uint64
	At        time.Time // send time of the acknowledged request
}

type progress struct {
	mu    sync.Mutex
	peers map[string]response
}

type response struct {
	Progress
	received time.Time
}

func (p *progress) note(peer string, lastIndex uint64, sent time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !sent.Before(p.peers[peer].At) {
		p.peers[peer] = response{Progress{LastIndex: lastIndex, At: sent}, time.Now()}
	}
}

// Progress returns the last log position reported by a follower of this node.
func (t *Transport) Progress(serverID string) Progress { return t.progress.latest(serverID).Progress }

func (p *progress) latest(peer string) response {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.peers[peer]
}

// voteDelay keeps a follower from voting while the leader's lease may still rely on the follower's acknowledgement. Raft enforces this rule
// only for requests that it has processed. voteDelay covers the other cases: heartbeats acknowledged while Raft's main loop was busy, and
// requests acknowledged before the replica was reopened. A leadership transfer is not delayed.
//
// A heartbeat can safely race with a vote, because Raft raises its term before the vote checks the delay. A heartbeat that arrives after
// the term change is not acknowledged. One that arrives earlier has already extended the delay when the vote checks it.
type voteDelay struct {
	mu    sync.Mutex
	until time.Time
}

// extendIf delays votes for d from now if following returns true, and returns that result. The check and the update are atomic.
func (v *voteDelay) extendIf(d time.Duration, following func() bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !following() {
		return false
	}
	v.until = time.Now().Add(d)
	return true
}

// wait blocks until this node may grant or request a vote.
func (v *voteDelay) wait(ctx context.Context) error {
	v.mu.Lock()
	left := time.Until(v.until)
	v.mu.Unlock()
	if left > 0 {
		wait.Sleep(ctx, left)
	}
	return ctx.Err()
}
