package pair

import (
	"fmt"
	"time"
)

// Behind describes the queues that keep the recovery point from advancing, while the standby goes on copying the others. It needs level 7.
// The lists have the primary's queue IDs.
type Behind struct {
	// Point and PrimaryPoint are like those of Progress, for the other queues.
	Point        time.Time `json:"point,omitzero"`
	PrimaryPoint time.Time `json:"primary_point,omitzero"`

	// Unavailable lists the queues whose group in either cluster did not respond.
	Unavailable []uint64 `json:"unavailable,omitempty"`
	// Held lists the copies that stay as they are, because the primary may have lost messages that they have.
	Held   []uint64  `json:"held,omitempty"`
	HeldAt time.Time `json:"held_at,omitzero"` // when Held last grew
	Reason string    `json:"reason,omitempty"` // why it did
	// Waiting lists the copies that get new messages but remove none, because a message may have moved on to a queue that is not copied.
	Waiting []uint64 `json:"waiting,omitempty"`
}

// NeedsOperator reports whether copying has stopped, for all queues or some, until an operator acts.
func (p *Progress) NeedsOperator() bool { return p.Stopped || len(p.Behind.Held) > 0 }

// Problem says why the recovery point does not advance, if that is known.
func (p *Progress) Problem() string {
	switch b := &p.Behind; {
	case p.Error != "":
		return p.Error
	case len(b.Held) > 0:
		return fmt.Sprintf("%s; copying has stopped for %d queue(s). To keep the messages of both clusters, run promote --force on the "+
			"standby, and then failback on the other cluster. To discard only these copies and make them again, repeat the standby's "+
			"follow command with --recopy", b.Reason, len(b.Held))
	case !b.Point.IsZero():
		return "a queue group is unavailable, so only the other groups' queues are copied; run doctor on both clusters"
	}
	return ""
}
