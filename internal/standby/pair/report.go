package pair

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/internal/lineage"
)

// ErrNoSuchPair means that a report comes from a cluster that is not this cluster's peer.
var ErrNoSuchPair = errors.New("the cluster at this address is not paired with the caller: it is new, is another cluster, " +
	"or has run forget_standby; check the address")

// Report is what the clusters of a pair tell each other. It may be lost, repeated or arbitrarily late.
type Report struct {
	ID         string `json:"id"`
	ClusterID  string `json:"cluster_id"`
	Generation uint64 `json:"generation"`
	Role       Role   `json:"role"`
	Attempt    uint64 `json:"attempt"`
	Active     bool   `json:"active"`
	Forced     bool   `json:"forced"` // the sender's latest promotion was forced
	Shift      int64  `json:"shift"`
}

// maxNumber limits the numbers that a peer may send, so that counting on from them cannot overflow.
const maxNumber = 1 << 53

// maxID is maxNumber for queue IDs. They skip to the clock in microseconds, and each new copy can add that much to the shift.
const maxID = 1 << 61

// Report returns the report of the cluster with the given ID.
func (s *State) Report(clusterID string) Report {
	return Report{
		ID: s.ID, ClusterID: clusterID, Generation: s.Generation, Role: s.Role,
		Attempt: s.Switchover.Attempt, Active: s.Switchover.Active, Forced: s.Promotion.Forced, Shift: s.Shift,
	}
}

func (r *Report) check() error {
	known := r.Role == None || r.Role == Primary || r.Role == Standby || r.Role == Fenced
	if !known || r.ClusterID == "" || max(r.Generation, r.Attempt) > maxNumber || r.Shift > maxID || r.Shift < -maxID {
		return errors.New("the other cluster's report is malformed; check that both clusters run the same release")
	}
	return nil
}

// Reconcile applies the peer's report to the cluster with the given ID, and returns whether the state has changed. Generations and
// attempts only advance, so a stale report changes no role.
//
// The pair's ID identifies the peer, because a forced recovery changes a cluster's ID. Cluster IDs have no order, so a late report of the
// same generation can bring back the earlier one until the next exchange.
func (s *State) Reconcile(r Report, clusterID string, now time.Time) (changed bool, err error) {
	if err := r.check(); err != nil {
		return false, err
	}
	if s.Role == None || r.Role == None || r.ID != s.ID || r.ClusterID == clusterID {
		return false, ErrNoSuchPair
	}
	if r.Generation >= s.Peer.Generation && (r.Generation != s.Peer.Generation || r.Role != s.Peer.Role || r.ClusterID != s.Peer.ClusterID) {
		s.Peer.Role, s.Peer.Generation, s.Peer.ClusterID, changed = r.Role, r.Generation, r.ClusterID, true
	}
	switch {
	case r.Generation > s.Generation:
		s.supersede(r, now)
		return true, nil
	case r.Generation == s.Generation && r.Role == Standby:
		changed = changed || s.Shift != -r.Shift
		s.Shift = -r.Shift
		return s.followAttempt(r, now) || changed, nil
	}
	return changed, nil
}

// supersede reacts to the peer's promotion.
func (s *State) supersede(r Report, now time.Time) {
	switchedOver := s.Role == Fenced && s.Frozen && s.Switchover.Active &&
		r.Role == Primary && !r.Forced && r.Generation == s.Generation+1 && r.Attempt == s.Switchover.Attempt
	// The shift is taken again, because the last report of the standby may have been a late one about an earlier copy.
	s.Generation, s.Shift = r.Generation, -r.Shift
	forgotAttempt := s.Switchover.Attempt < r.Attempt
	s.Switchover = Switchover{Attempt: max(s.Switchover.Attempt, r.Attempt)}
	if switchedOver {
		s.Role, s.Promotion = Standby, Promotion{}
		s.Progress = Progress{Since: now, Reported: now, Point: s.ClosedAt, RecoveryEpochs: s.Progress.RecoveryEpochs}
		return
	}
	// A stopped standby can have messages that its primary has lost. One that has forgotten its own promotion or switchover can have
	// served clients.
	if s.Role == Standby && !s.Progress.NeedsOperator() && !s.ownsGeneration() && !forgotAttempt {
		s.Promotion = copyOnly()
	}
	// Even a frozen cluster needs a new epoch, because its queue groups can have thawed if the meta group has gone back in time.
	s.Epoch = max(s.Epoch+1, lineage.Floor(now.UnixNano()))
	if !s.Closed {
		s.ClosedAt = now
	}
	s.Role, s.Closed, s.Frozen = Fenced, true, true
}

// followAttempt makes a primary step down for its standby's switchover, or resume after it. The order of the standby's reports is
// (n, active) < (n, ended) < (n+1, active).
func (s *State) followAttempt(r Report, now time.Time) (changed bool) {
	own := s.Switchover
	newer := r.Attempt > own.Attempt || (r.Attempt == own.Attempt && own.Active && !r.Active)
	steppedDown := s.Role == Fenced && own.Active
	if !newer || (s.Role != Primary && !steppedDown) {
		return false
	}
	if steppedDown && !r.Active && !s.Frozen {
		// Only a freeze makes auto-delete queues forget the consumers that the closing has disconnected. The standby repeats its report.
		return false
	}
	s.Switchover = Switchover{Attempt: r.Attempt, Active: r.Active}
	switch {
	case r.Active && !steppedDown:
		s.Role, s.Closed, s.ClosedAt = Fenced, true, now
	case !r.Active && steppedDown:
		s.Role, s.Frozen = Primary, false
		s.Epoch++
	}
	return true
}
