package peer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// When a node's disk stalls, Raft's main loop blocks in a write, but heartbeats continue. Raft can then neither transfer leadership nor
// notice a new leader, so the transport takes over both tasks.
//
// To step down, the transport revokes the lease and stops sending heartbeats and entries for the rest of the term. It then asks the most
// up-to-date follower to start an election. If that request is lost or refused, the followers time out and start an election anyway. Raft
// itself steps down once the disk responds again.

const (
	stepDownInterval = 100 * time.Millisecond // how often to look for groups whose leadership can be transferred
	// followerSilence is the time without a response after which a follower is no longer expected to vote.
	followerSilence = 2*beatInterval + 200*time.Millisecond
	// electionRequests is the maximum number of attempts to make a follower start an election.
	electionRequests = 3
)

var errSteppedDown = errors.New("this node gave up leadership because its disk stalled")

// stepDown holds the state with which a transport gives up leadership and tracks the new leader while a disk stall blocks Raft.
type stepDown struct {
	stalled  atomic.Bool
	term     atomic.Uint64 // the latest term in which this node stepped down
	listener atomic.Pointer[func(term uint64)]
	latest   atomic.Pointer[termLeader] // the leader with the highest term that has contacted this replica
}

type termLeader struct {
	term uint64
	id   string
}

// OnStepDown sets a function to call when the transport steps down on behalf of a blocked Raft instance. The function
// receives the term and must not block.
func (t *Transport) OnStepDown(f func(term uint64)) { t.stepDown.listener.Store(&f) }

// Leader returns the ServerID of the group's leader, or "" if the leader is unknown. The result stays current even while Raft's main loop
// is blocked.
func (t *Transport) Leader() string {
	r := t.raft.Load()
	if r == nil {
		return ""
	}
	_, id := r.LeaderWithID()
	term, latest := r.CurrentTerm(), t.stepDown.latest.Load()
	switch {
	case latest != nil && (latest.term > term || (latest.term == term && id == "" && t.stepDown.stalled.Load())):
		return latest.id
	case t.stepDown.term.Load() == term:
		return ""
	}
	return string(id)
}

// noteLeader records the sender of a heartbeat or an append request.
func (t *Transport) noteLeader(id string, term uint64) {
	t.noteJoined(term)
	for {
		latest := t.stepDown.latest.Load()
		if latest != nil && latest.term >= term {
			return
		}
		if t.stepDown.latest.CompareAndSwap(latest, &termLeader{term, id}) {
			return
		}
	}
}

// checkLeading returns an error if a disk stall made the transport give up leadership in the given term. It blocks until Raft has stepped
// down too, because a Raft instance that still leads would retry immediately and log every failure.
func (t *Transport) checkLeading(term uint64) error {
	if term == 0 || t.stepDown.term.Load() != term {
		return nil
	}
	for r := t.raft.Load(); r.State() == raft.Leader && r.CurrentTerm() == term && t.ctx.Err() == nil; {
		wait.Sleep(t.ctx, absentCheck)
	}
	return errSteppedDown
}

// StepDown gives up group leaderships during a local disk stall. Cancel ctx when the stall ends. The node steps down in a group only if the
// other voters can elect a leader on their own. The remaining groups keep their leader and wait for the disk. The callback reports whether
// a peer's disk is known to be stalled too.
func (ts *Transports) StepDown(ctx context.Context, stalled func(serverID string) bool) {
	var elections sync.WaitGroup
	defer elections.Wait()
	for ; ctx.Err() == nil; wait.Sleep(ctx, stepDownInterval) {
		for _, t := range ts.list() {
			t.stepDown.stalled.Store(true)
			if term, successors := t.successors(stalled); successors != nil {
				t.giveUpLeadership(term)
				elections.Go(func() { t.requestElection(term, successors) })
			}
		}
	}
	for _, t := range ts.list() {
		t.stepDown.stalled.Store(false)
	}
}

func (ts *Transports) list() []*Transport {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return slices.Collect(maps.Values(ts.groups))
}

// successors returns the healthy voters that could take over from this leader. It returns nil if they do not form a majority by themselves,
// or if this node does not lead.
func (t *Transport) successors(stalled func(serverID string) bool) (term uint64, healthy []string) {
	r := t.raft.Load()
	if r == nil {
		return 0, nil
	}
	term = r.CurrentTerm()
	if r.State() != raft.Leader || r.CurrentTerm() != term || t.stepDown.term.Load() == term {
		return 0, nil
	}
	voters := t.voters(r)
	healthy = xslices.Filter(voters, func(id string) bool {
		return id != t.all.cfg.Identity.ServerID && !stalled(id) && time.Since(t.Progress(id).At) < followerSilence
	})
	if len(healthy) <= len(voters)/2 {
		return 0, nil
	}
	first := t.group % uint64(len(healthy)) // rotate the list by group ID, so that groups pick different successors when the logs are equally long
	return term, slices.Concat(healthy[first:], healthy[:first])
}

func (t *Transport) giveUpLeadership(term uint64) {
	t.stepDown.term.Store(term)
	t.lease.revoke(4 * t.all.cfg.Lease)
	if f := t.stepDown.listener.Load(); f != nil {
		(*f)(term)
	}
}

// requestElection tells the successor with the longest log to start an election. If no leader appears, it compares the logs again and
// retries, a few times at most. Entries that were still in flight may have put another successor ahead.
func (t *Transport) requestElection(term uint64, successors []string) {
	for attempt := range electionRequests {
		replicas := t.replicasByLog(successors)
		if attempt > 0 { // on a retry, skip unresponsive successors: they may be busy winning the election
			replicas = slices.DeleteFunc(replicas, func(r namedReplica) bool { return r.State == "" })
		}
		if slices.ContainsFunc(replicas, func(r namedReplica) bool { return r.State == "leader" }) {
			return
		}
		for _, r := range replicas {
			if r.State == "candidate" && r.Term > term {
				break // this successor is already running an election
			}
			err := t.TimeoutNow(raft.ServerID(r.id), "", nil, new(raft.TimeoutNowResponse))
			if err == nil {
				t.all.cfg.Logger.Info("transferring leadership", "group", t.group, "to", r.id, "reason", "disk stalled")
				break
			}
			t.all.cfg.Logger.Debug("leadership transfer failed", "group", t.group, "to", r.id, "error", err)
		}
		wait.Sleep(t.ctx, electionStagger)
		if latest := t.stepDown.latest.Load(); latest != nil && latest.term > term {
			return
		}
	}
}

type namedReplica struct {
	Replica
	id string
}

// replicasByLog returns the replicas, sorted with the most up-to-date log first. Unresponsive replicas come last and have only their id
// set.
func (t *Transport) replicasByLog(ids []string) []namedReplica {
	ctx, cancel := context.WithTimeout(t.ctx, positionTimeout)
	defer cancel()
	replicas := make([]namedReplica, len(ids))
	var requests sync.WaitGroup
	for i, id := range ids {
		replicas[i].id = id
		requests.Go(func() {
			if r, err := t.all.Replica(ctx, id, t.group); err == nil {
				replicas[i].Replica = r
			}
		})
	}
	requests.Wait()
	slices.SortStableFunc(replicas, func(a, b namedReplica) int {
		return cmp.Or(cmp.Compare(b.LastTerm, a.LastTerm), cmp.Compare(b.Last, a.Last))
	})
	return replicas
}
