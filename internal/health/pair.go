package health

import (
	"fmt"
	"time"
)

// StandbyNotFollowing is the kind of Problem for a pair in any state but following. Its cause is that state, "fenced", "never_served",
// "no_primary", "copy_failing", "recovery_point_given_up" or "lag_unknown". A standby that follows has it with the cause
// "standby_unreachable" if the primary cannot call it.
const StandbyNotFollowing = "standby_not_following"

// The other kinds of Problem of a pair.
const (
	StandbyUnhealthy      = "standby_unhealthy"
	MaxLagSuspended       = "max_lag_suspended"
	FormerStandbyPromoted = "former_standby_promoted"
)

// StandbyLag is the cause of the ResourceAlarm that max-lag raises.
const StandbyLag = "standby_lag"

// ClusterClosed is the cause for which the nodes of a standby or a fenced cluster are not in service. It is not a Problem, and Report does
// not have it, because those nodes are ready to serve after a promotion.
const ClusterClosed Cause = "cluster_closed"

// LeftoverRemedy says what to do about Pair.Leftovers.
const LeftoverRemedy = "The primary merges each queue amq.kept.N.NAME into NAME, and renames each exchange warren.pending.N.NAME to NAME " +
	"when no delayed or dead-lettered message needs the old one. If a queue is listed with a reason, consume its messages and delete it."

// LossRemedy tells the operator of a primary how to get lost messages back from its standby.
func LossRemedy(keepsLosses bool) string {
	if !keepsLosses {
		return "The standby may have the last copy of these messages. Back it up before you give them up or run follow --overwrite."
	}
	return "The standby keeps the messages that it had copied, even if they are lost or given up here. " +
		"To get them back, run warrenctl switchover on the standby, and then make this cluster follow it with --overwrite. " +
		"If the standby cannot catch up, give up the messages here first."
}

// QueueBehind is a standby.QueueBehind.
type QueueBehind struct{ VHost, Name, Cause string }

// Pair holds the facts about a cluster and its standby or primary. The zero value describes a cluster that has neither.
type Pair struct {
	Role, State string // as in standby.Status
	Lag         time.Duration
	LagKnown    bool
	Refusal     string // the reason that clients get; "" if the cluster admits them
	Blocking    bool   // max-lag blocks publishers
	CallsFail   bool   // the primary cannot call the other cluster
	PeerFenced  bool   // the other cluster has reported that it is fenced
	GivenUp     bool   // the standby has given up its recovery point; see pair.Progress
	KeepsLosses bool   // see standby.Status
	Leftovers   int    // the queues and exchanges that have kept a temporary name since a promotion

	NoPoint        bool           // the standby has no recovery point
	NeverServed    bool           // this cluster was fenced as a standby
	NoPrimary      bool           // see pair.State.NoPrimary
	NewerData      bool           // see pair.State.HasNewerData
	Suspended      bool           // the operator has suspended max-lag
	FormerPromoted bool           // the standby that this cluster has forgotten was promoted
	Faults         string         // on the primary, the result of the standby's Cluster.Faults
	Behind         *[]QueueBehind // nil if there are none; a pointer keeps Pair comparable
	BlockingBehind bool           // max-lag blocks the publishers of the unavailable and held queues
}

func (p *Pair) problems() (found []Problem) {
	if p.Blocking {
		found = append(found, Problem{Kind: ResourceAlarm, Cause: StandbyLag, Summary: "The standby's lag exceeds max-lag"})
	}
	if p.Suspended {
		found = append(found, Problem{Kind: MaxLagSuspended, Summary: "The limit max-lag is suspended"})
	}
	if p.FormerPromoted {
		found = append(found, Problem{Kind: FormerStandbyPromoted, Summary: "The standby that this cluster has forgotten was promoted"})
	}
	if text := describeFaults(p.Faults); text != "" {
		found = append(found, Problem{Kind: StandbyUnhealthy, Summary: "The standby has " + text})
	}
	cause, summary := p.State, ""
	switch {
	case p.Role == "":
		return found
	case p.State == "switching":
		summary = "A switchover or a promotion is in progress"
	case p.NoPrimary && p.State != "following":
		cause, summary = "no_primary", "No cluster serves clients, because neither cluster of the pair is the primary"
	case p.NeverServed:
		cause, summary = "never_served", "This standby is fenced, because its primary was reopened by force"
	case p.Role == "fenced":
		cause, summary = "fenced", "This cluster is fenced, because its standby was promoted"
	case p.State == "diverged" && p.PeerFenced:
		summary = "This cluster has no standby since its forced promotion, and the old primary is fenced"
	case p.State == "diverged":
		summary = "This cluster has no standby since its forced promotion, and the old primary may still serve clients"
	case p.State == "stopped":
		summary = "Copying to the standby has stopped"
	case p.GivenUp:
		cause, summary = "recovery_point_given_up", "The standby has given up its recovery point until it has caught up"
	case p.State == "copying":
		summary = "The standby's first copy is not complete"
	case p.NoPoint:
		cause, summary = "copy_failing", "The standby has no recovery point, and its copy is failing"
	case !p.LagKnown:
		cause, summary = "lag_unknown", "The standby's lag is unknown"
	case p.State == "following" && p.CallsFail:
		cause, summary = "standby_unreachable", "The primary cannot call its standby"
	case p.State == "following":
		return found
	case p.Behind != nil:
		summary = fmt.Sprintf("The standby is %v behind the primary, because of %d queue(s)", p.Lag.Round(time.Second), len(*p.Behind))
	default:
		summary = fmt.Sprintf("The standby is %v behind the primary", p.Lag.Round(time.Second))
	}
	return append(found, Problem{Kind: StandbyNotFollowing, Cause: cause, Summary: summary})
}
