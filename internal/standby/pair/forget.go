package pair

import (
	"errors"
	"fmt"
)

// Forgotten describes the last pair that was forgotten while it was diverged. Its other cluster may return and act as a primary.
type Forgotten struct {
	ID         string    `json:"id"`
	Generation uint64    `json:"generation"`
	Shift      int64     `json:"shift"`
	Epoch      uint64    `json:"epoch"`
	Promotion  Promotion `json:"promotion"`
}

// Former describes the standby that a primary has forgotten. It needs cluster level 6.
//
// That standby cannot fence the cluster. A promotion is the only way to put a forgotten standby to another use, and its data can be of any
// age, so fencing would let a stale copy close the live cluster. The cluster only reports the promotion.
type Former struct {
	ID         string `json:"id"`
	Generation uint64 `json:"generation"`
	Promoted   bool   `json:"promoted,omitempty"`
}

// NoteFormerPromotion records that the sender of r is the former standby and was promoted. It reports whether the state has changed.
func (s *State) NoteFormerPromotion(r Report) bool {
	f := &s.Former
	if (s.Role != None && s.Role != Primary) || f.Promoted || f.ID == "" || r.ID != f.ID || r.Role != Primary || r.Generation <= f.Generation {
		return false
	}
	f.Promoted = true
	return true
}

// FormerPromoted reports whether this cluster and its former standby both accept clients.
func (s *State) FormerPromoted() bool {
	return s.Former.Promoted && (s.Role == None || s.Role == Primary)
}

// Forget ends the pair on a primary, and clears Former on an unpaired cluster. The epochs remain, because the queue groups have them.
func (s *State) Forget() error {
	former := s.Former
	switch {
	case s.Role == Standby && !s.Progress.Copied():
		return errors.New("only a primary can forget its peer, and this cluster is a standby without a recovery point; " +
			"to use it on its own with what it has copied, run promote --force --allow-incomplete first")
	case s.Role == Standby, s.Role == Fenced:
		return fmt.Errorf("only a primary can forget its peer, and this cluster's role is %s; "+
			"to use it on its own, run promote --force first", s.Role)
	case s.Closed:
		return errors.New("this cluster is still opening after a change of roles; try again in a few seconds")
	case s.Diverged():
		s.Forgotten = Forgotten{ID: s.ID, Generation: s.Generation, Shift: s.Shift, Epoch: s.Epoch, Promotion: s.Promotion}
	case s.Role == None:
		former = Former{}
	case !former.Promoted: // a promotion stays reported until the operator clears it
		former = Former{ID: s.ID, Generation: s.Generation}
	}
	*s = State{Version: s.Version, Epoch: s.Epoch, ForcedEpoch: s.ForcedEpoch, CopyEpoch: s.CopyEpoch, Forgotten: s.Forgotten, Former: former}
	return nil
}

// Fence returns the report that fences the sender of r, if the sender belongs to the forgotten pair and has not been promoted past it.
func (f *Forgotten) Fence(r Report, clusterID string) (Report, bool) {
	if f.ID == "" || r.ID != f.ID || r.Generation > f.Generation {
		return Report{}, false
	}
	return Report{ID: f.ID, ClusterID: clusterID, Generation: f.Generation, Role: Primary, Forced: true, Shift: f.Shift}, true
}

// PromotedCopy returns the shift and the promotion of the copy that was promoted by force in the given pair and generation. It
// returns false if there was no such copy, or if the queue groups may no longer have its positions.
//
// A primary that was reopened by force during a switchover counts as such a copy if the peer has completed that switchover, which
// switchedOver says. The peer then began with exactly this cluster's messages and numbers.
func (s *State) PromotedCopy(id string, generation uint64, switchedOver bool) (shift int64, p Promotion, ok bool) {
	switch f := &s.Forgotten; {
	case s.Role == Primary && id == s.ID && generation == s.Generation:
		shift, p = s.Shift, s.Promotion
	case id == f.ID && generation == f.Generation && s.Epoch == f.Epoch:
		shift, p = f.Shift, f.Promotion
	}
	if !p.Forced || p.RecoveryPoint.IsZero() || (!p.FromStandby && !switchedOver) {
		return 0, Promotion{}, false
	}
	return shift, p, true
}
