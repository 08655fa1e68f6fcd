package pair

import (
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
)

// copyOnly is the Promotion of a cluster that was fenced as a standby. It uses only fields that release 0.4.0 preserves.
func copyOnly() Promotion { return Promotion{FromStandby: true} }

// NeverServed reports whether a fenced cluster was a standby when its primary was promoted by force, which happens after an interrupted
// switchover. All its data is then a copy of the primary's, but it can be the last one if the primary has lost messages since the last round.
func (s *State) NeverServed() bool {
	return s.Role == Fenced && s.Promotion.FromStandby && s.Promotion.At.IsZero()
}

// NoPrimary reports whether neither cluster is the primary outside a switchover, according to the peer's last report. One cluster's state
// has then gone back past its promotion.
func (s *State) NoPrimary() bool {
	return s.Role != Primary && !s.Switchover.Active && s.Peer.Generation == s.Generation && (s.Peer.Role == Standby || s.Peer.Role == Fenced)
}

// HasNewerData reports whether this cluster is the one to promote in a pair without a primary.
func (s *State) HasNewerData() bool {
	return (s.Role == Standby && s.Progress.Copied()) || (s.Role == Fenced && s.Peer.Role == Fenced && !s.ownsGeneration())
}

// ownsGeneration reports whether the current generation began with a promotion of this cluster.
func (s *State) ownsGeneration() bool { return s.Odd == (s.Generation%2 == 1) }

// NoPrimaryAdvice returns the remedy for a pair without a primary. here is the result of HasNewerData.
func NoPrimaryAdvice(here bool) (string, []remedy.Command) {
	newer, older := "here", "on the other cluster"
	if !here {
		newer, older = older, newer
	}
	return fmt.Sprintf("If standby_status shows no primary on either cluster, run warrenctl promote --force %s, and then warrenctl failback %s.", newer, older),
		[]remedy.Command{remedy.Run(remedy.Lasts, "promote --force").OnOther(!here), remedy.Run(remedy.Lasts, "failback --yes").OnOther(here)}
}

// SwitchedOver reports whether the cluster last became the primary in a planned switchover.
func (s *State) SwitchedOver() bool { return !s.Promotion.Forced && !s.Promotion.At.IsZero() }

// CheckFenced returns an error unless a forced promotion has fenced the cluster.
func (s *State) CheckFenced() error {
	switch {
	case s.Role != Fenced:
		return errors.New("only a fenced cluster has unreplicated messages, and this one is not fenced; " +
			"run the command on the old primary once standby_status shows it as fenced")
	case s.Switchover.Active:
		return errors.New("this cluster is fenced only for a switchover, which loses no messages; " +
			"if the standby is lost, run promote --force here")
	}
	return nil
}

// SameFencing reports whether the cluster has stayed fenced since it had the earlier state, so that its data is still the same.
func (s *State) SameFencing(earlier *State) bool {
	return s.CheckFenced() == nil && s.ID == earlier.ID && s.Generation == earlier.Generation && s.Epoch == earlier.Epoch
}

// HasFenced reports whether this cluster is the primary of the given pair and generation, and its peer does not follow it. The cluster may
// have forgotten that pair since.
func (s *State) HasFenced(id string, generation uint64) bool {
	if id == "" || s.Role == Standby || s.Role == Fenced {
		return false
	}
	peerFollows := s.Peer.Role == Standby && s.Peer.Generation == s.Generation
	return (id == s.ID && generation == s.Generation && !peerFollows) || (id == s.Forgotten.ID && generation == s.Forgotten.Generation)
}

// ReopenedInSwitchover reports whether this cluster has fenced its peer, as in HasFenced, by reopening during a switchover. Otherwise a peer
// that takes itself for a standby has forgotten its own promotion. A forgotten pair does not count, because its reports name no attempt.
func (s *State) ReopenedInSwitchover(id string, generation uint64) bool {
	return id == s.ID && s.HasFenced(id, generation) && !s.Promotion.FromStandby && !s.Promotion.RecoveryPoint.IsZero()
}

// ForceIncomplete is like ForcePromotion, but also promotes a standby without a recovery point, with whatever it has copied.
func (s *State) ForceIncomplete(now time.Time) error {
	if s.Role != Standby || s.Progress.Copied() {
		return s.ForcePromotion(now)
	}
	s.promote(Promotion{At: now, Forced: true, FromStandby: true})
	s.ForcedEpoch = s.Epoch
	return nil
}
