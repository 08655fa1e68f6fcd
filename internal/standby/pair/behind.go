package pair

import (
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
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
		return fmt.Sprintf("%s; copying has stopped for %d queue(s). %s", b.Reason, len(b.Held), heldAdvice)
	case !b.Point.IsZero():
		return "a queue group is unavailable, so only the other groups' queues are copied; run doctor on both clusters"
	}
	return ""
}

// The advice for a copy that has stopped. Progress stores only text, so Remedy looks for these texts.
const (
	keepBoth       = "To keep the messages of both clusters, run promote --force on the standby, and then failback on the other cluster. "
	heldAdvice     = keepBoth + "To discard only these copies and make them again, repeat the standby's follow command with --recopy"
	lastCopy       = "The standby may have the last copy of some messages. "
	StopAdvice     = lastCopy + keepBoth + discardStandby
	discardStandby = "To discard the standby's data, repeat its follow command with --overwrite"
	OwnLossAdvice  = keepPrimary + ". If the primary has lost messages too, the standby may have their last copy, so back it up first. " + discardStandby
	keepPrimary    = "Keep using the primary, and make a new copy"
	// unpairedAdvice reaches the standby as the text of a refusal.
	unpairedAdvice = lastCopy + "If its primary is lost or was reset, run promote --force to keep them. Otherwise run backup first. " + discardStandby
)

// Remedy returns the commands that a refusal of follow or a text with the result of Progress.Problem advises.
func (s *State) Remedy(problem string) []remedy.Command {
	run, primary := remedy.Run, s.Role != Standby
	switch promote, failback := run(remedy.Lasts, "promote --force").OnOther(primary), run(remedy.Lasts, "failback --yes").OnOther(!primary); {
	case strings.Contains(problem, heldAdvice):
		return []remedy.Command{promote, failback, run(remedy.Intended, "follow URL --recopy --yes").OnOther(primary)}
	case strings.Contains(problem, keepBoth+discardStandby):
		return []remedy.Command{promote, failback, run(remedy.Intended, "follow URL --overwrite --yes").OnOther(primary)}
	case strings.Contains(problem, keepPrimary):
		return []remedy.Command{run(remedy.Intended, "backup FILE --allow-incomplete").OnOther(primary), run(remedy.Intended, "follow URL --overwrite --yes").OnOther(primary)}
	case strings.Contains(problem, unpairedAdvice):
		return append([]remedy.Command{run(remedy.OtherClusterLost, "promote --force")}, BackUpAndOverwrite()...)
	}
	return nil
}

// BackUpAndOverwrite returns the commands that replace this cluster's data without deleting the last copy of a message.
func BackUpAndOverwrite() []remedy.Command {
	return []remedy.Command{remedy.Run(remedy.Intended, "backup FILE"), remedy.Run(remedy.Intended, "follow URL --overwrite --yes")}
}
