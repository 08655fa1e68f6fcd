package pair

import (
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
)

var errIncomplete = remedy.With(errors.New("the first copy is not complete, so this standby has no recovery point; "+
	"wait until standby_status shows one. If the primary is lost, promote --force --allow-incomplete opens this cluster with what it has"),
	remedy.Run(remedy.OtherClusterLost, "promote --force --allow-incomplete"))

// CheckStandby returns an error unless the cluster is a standby, which is where a switchover is run.
func (s *State) CheckStandby() error {
	switch s.Role {
	case Standby:
		return nil
	case None:
		return errors.New("this cluster is not a standby; run follow first")
	}
	return fmt.Errorf("this cluster's role is %s; run the command on the standby", s.Role)
}

// BeginSwitchover starts an attempt on a standby, unless one is active.
func (s *State) BeginSwitchover(deadline time.Time) error {
	switch err := s.CheckStandby(); {
	case err != nil:
		return err
	case s.Switchover.Active:
		return nil
	case s.Progress.NeedsOperator():
		return remedy.With(fmt.Errorf("a switchover is not possible: %s", s.Progress.Problem()), s.Remedy(s.Progress.Problem())...)
	case !s.Progress.Copied():
		return errIncomplete
	}
	s.Switchover = Switchover{Attempt: s.Switchover.Attempt + 1, Active: true, Deadline: deadline}
	return nil
}

// AbortSwitchover ends the given attempt on a standby, and reports whether it was active.
func (s *State) AbortSwitchover(attempt uint64) bool {
	if s.Role != Standby || !s.Switchover.Active || s.Switchover.Attempt != attempt {
		return false
	}
	s.Switchover, s.Peer.Generation = Switchover{Attempt: attempt}, 0 // the peer's role is unknown until it reports again, because it may reopen
	return true
}

// Freeze freezes a cluster that has closed for a switchover, and reports whether the state has changed.
func (s *State) Freeze() bool {
	if s.Role != Fenced || s.Frozen {
		return false
	}
	s.Frozen = true
	s.Epoch++
	return true
}

// CompleteSwitchover promotes a standby that has copied the frozen primary for the active attempt, and reports whether it did.
func (s *State) CompleteSwitchover(now time.Time) bool {
	if s.Role != Standby || !s.Switchover.Active || s.Progress.Final != s.Switchover.Attempt || s.Progress.NeedsOperator() {
		return false
	}
	point := s.Progress.Point
	s.promote(Promotion{At: now, FromStandby: true, RecoveryPoint: point})
	s.Progress.Point = point
	return true
}

// ForcePromotion promotes a standby or a fenced cluster without its peer.
func (s *State) ForcePromotion(now time.Time) error {
	p := Promotion{At: now, Forced: true}
	switch {
	case s.Role == None:
		return errors.New("this cluster is not a standby, so there is nothing to promote")
	case s.Role == Primary:
		return errors.New("this cluster is already the primary")
	case s.Role == Standby && !s.Progress.Copied():
		return errIncomplete
	case s.Role == Standby:
		p.FromStandby, p.RecoveryPoint, p.GivenUp, p.History = true, s.Progress.Point, s.Progress.GivenUp, s.Progress.History
		p.Held, p.RetainedIndex, p.RetainedEntry = s.Progress.Behind.Held, s.Progress.RetainedIndex, s.Progress.RetainedEntry
	case s.Switchover.Active:
		p.RecoveryPoint = s.ClosedAt // see PromotedCopy
	}
	s.promote(p)
	s.ForcedEpoch = s.Epoch
	return nil
}

// promote thaws the cluster as the primary of its next generation. A cluster that is fenced for a switchover is still in a generation of
// its own, so it skips the one that its standby may have reached.
func (s *State) promote(p Promotion) {
	s.Generation++
	if !s.ownsGeneration() {
		s.Generation++
	}
	s.Role, s.Frozen, s.Promotion, s.MaxLagSuspended = Primary, false, p, false
	s.Epoch++
	s.Switchover = Switchover{Attempt: s.Switchover.Attempt}
	s.Progress = Progress{Since: p.At, Reported: p.At}
}

// Open admits clients to a primary whose queue groups have thawed in the given epoch, and reports whether the state has changed.
func (s *State) Open(epoch uint64) bool {
	if s.Role != Primary || !s.Closed || s.Epoch != epoch {
		return false
	}
	s.Closed, s.ClosedAt = false, time.Time{}
	return true
}
