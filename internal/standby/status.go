package standby

import (
	"cmp"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// Condition summarizes the state of a pair, as one cluster sees it.
type Condition string

// The conditions.
const (
	Unpaired  Condition = "unpaired"
	Copying   Condition = "copying"   // the first copy is in progress
	Following Condition = "following" // the lag is at most LagLimit and max-lag
	Lagging   Condition = "lagging"   // the lag is higher or unknown, or the first copy is failing
	Stopped   Condition = "stopped"   // copying has stopped until an operator acts
	Switching Condition = "switching" // a switchover or a promotion is in progress
	// Diverged follows a forced promotion, until the old primary is made a standby or forgotten. Nothing is copied.
	Diverged Condition = "diverged"
)

// LagLimit is the highest lag that counts as following.
const LagLimit = 15 * time.Second

// Status is the response of GET /api/standby. Unknown values are null. It contains no password.
type Status struct {
	Role       string    `json:"role"` // "none", "primary", "standby" or "fenced"
	State      Condition `json:"state"`
	Generation uint64    `json:"generation"`
	Serving    bool      `json:"serving"` // whether the cluster admits clients

	PeerName string   `json:"peer_name"`
	PeerURLs []string `json:"peer_urls"`
	PeerRole string   `json:"peer_role"` // as last reported; "unknown" if the peer has not responded in this generation

	LagSeconds    *float64   `json:"lag_seconds"`
	RecoveryPoint *time.Time `json:"recovery_point"`
	BytesLeft     *uint64    `json:"bytes_left"`
	LastError     string     `json:"last_error"`
	MaxLagSeconds float64    `json:"max_lag_seconds"` // 0: publishers are never blocked

	// RecoveryPointGivenUp means that the standby has no recovery point until it has caught up, but can still be promoted by force.
	RecoveryPointGivenUp bool `json:"recovery_point_given_up,omitempty"`
	// KeepsLosses, on a primary, means that its standby keeps the messages that the primary loses.
	KeepsLosses bool `json:"keeps_losses,omitempty"`
	// Leftovers names the queues and exchanges that have kept a temporary name since a promotion.
	Leftovers []string `json:"leftovers,omitempty"`
	// QueuesBehind names the queues that keep the recovery point from advancing. OthersRecoveryPoint is then that of the other queues.
	QueuesBehind        []QueueBehind `json:"queues_behind,omitempty"`
	OthersRecoveryPoint time.Time     `json:"others_recovery_point,omitzero"`

	PublishersBlocked bool       `json:"publishers_blocked,omitempty"` // by max-lag
	DivergedAt        *time.Time `json:"diverged_at,omitempty"`        // when this cluster was promoted by force, or closed

	MaxLagSuspended bool `json:"max_lag_suspended,omitempty"` // only on the primary
	NeverServed     bool `json:"never_served,omitempty"`      // the cluster was fenced as a standby
	// FormerStandbyPromoted is set if the standby that this cluster has forgotten was promoted, so that both accept clients.
	FormerStandbyPromoted bool `json:"former_standby_promoted,omitempty"`

	LocalUsers []string `json:"local_users"` // the users that are not copied

	Checks   []Check          `json:"checks,omitempty"`   // only in the response to a switchover or to follow
	Commands []remedy.Command `json:"commands,omitempty"` // the changing commands that LastError advises
}

// QueueBehind is a queue that keeps the recovery point from advancing.
type QueueBehind struct {
	VHost string `json:"vhost"`
	Name  string `json:"name"`
	Cause string `json:"cause"` // "unavailable", "held" or "waiting"; see pair.Behind
}

// Describe returns the status of a cluster at the given cluster time.
func Describe(s pair.State, now time.Time) Status {
	if s.Role == pair.None {
		return Status{
			Role: "none", State: Unpaired, Serving: !s.Closed, PeerURLs: []string{}, LocalUsers: []string{},
			FormerStandbyPromoted: s.FormerPromoted(),
		}
	}
	p := &s.Progress
	status := Status{
		Role: string(s.Role), State: condition(&s, now), Generation: s.Generation, Serving: !s.Closed,
		PeerName: s.Peer.Name, PeerURLs: append([]string{}, s.Peer.URLs...), PeerRole: "unknown",
		LastError: lastError(&s), MaxLagSeconds: effectiveMaxLag(&s).Seconds(), LocalUsers: append([]string{}, s.LocalUsers...),
	}
	status.PublishersBlocked, status.FormerStandbyPromoted = BlocksPublishers(s, now), s.FormerPromoted()
	status.MaxLagSuspended, status.NeverServed = s.Role == pair.Primary && s.MaxLagSuspended, s.NeverServed()
	status.OthersRecoveryPoint, status.Commands = p.Behind.Point.UTC(), s.Remedy(status.LastError)
	if s.NoPrimary() && status.State != Following {
		status.LastError, status.Commands = pair.NoPrimaryAdvice(s.HasNewerData())
		status.LastError = "no cluster serves clients, because one has gone back to a state from before its promotion. " + status.LastError
	}
	at := s.Promotion.At
	if s.Role == pair.Fenced {
		at = s.ClosedAt
	}
	if status.State == Diverged && !at.IsZero() {
		status.DivergedAt = new(at.UTC())
	}
	if s.Peer.Generation == s.Generation {
		status.PeerRole = string(s.Peer.Role)
	}
	if lag, known := s.Lag(now); known {
		status.LagSeconds = new(lag.Seconds())
	}
	if status.RecoveryPointGivenUp = p.GivenUp; p.Copied() && !p.GivenUp {
		status.RecoveryPoint = new(p.Point.UTC())
	}
	if status.State == Following || status.State == Copying || (status.State == Lagging && s.Role == pair.Standby && p.Problem() == "") {
		status.BytesLeft = p.BytesLeft
	}
	return status
}

// KeepsLosses reports whether a cluster at the given level is a primary whose lost messages a switchover could bring back.
func KeepsLosses(s pair.State, clusterLevel uint64) bool {
	const needed = 6
	return s.Role == pair.Primary && clusterLevel >= needed && !s.Diverged() && !s.Progress.NeedsOperator()
}

// lastError combines the error of the last round with that of the primary's last call.
func lastError(s *pair.State) string {
	if s.Role == pair.Fenced && s.Diverged() { // the last round's error and its remedy concern the former roles
		return ""
	}
	problem := s.Progress.Problem()
	if s.Peer.CallError == "" || s.Role == pair.Fenced {
		return problem
	}
	text := "the primary cannot call the other cluster: " + s.Peer.CallError
	if problem != "" {
		return problem + "; " + text
	}
	return text
}

func condition(s *pair.State, now time.Time) Condition {
	p := &s.Progress
	lag, known := s.Lag(now)
	switch {
	case s.Switchover.Active, s.Role == pair.Primary && s.Closed:
		return Switching
	case s.Diverged():
		return Diverged
	case p.NeedsOperator():
		return Stopped
	case !p.Copied() && p.Problem() == "" && now.Sub(p.Reported) <= copyReportLimit:
		return Copying
	case p.Copied() && !p.GivenUp && known && lag <= min(LagLimit, cmp.Or(effectiveMaxLag(s), LagLimit)):
		return Following
	}
	return Lagging
}

// copyReportLimit is how long a first copy may go without a report. It exceeds the duration of a round.
const copyReportLimit = time.Minute
