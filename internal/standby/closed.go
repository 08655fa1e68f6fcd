package standby

import (
	"cmp"
	"time"

	"github.com/warrenmq/warren/internal/standby/pair"
)

// LagReason is the text that publishers receive in connection.blocked while BlocksPublishers holds.
const LagReason = "standby lag exceeds max-lag"

// Refusal returns the reason that a closed cluster gives to clients, or "" if the cluster is open. Clients get it before they have
// authenticated.
func Refusal(s pair.State) string {
	if !s.Closed {
		return ""
	}
	peer := cmp.Or(s.Peer.Name, "cluster")
	if len(s.Peer.URLs) > 0 {
		peer += " (" + s.Peer.URLs[0] + ")"
	}
	peer = Printable(peer)
	switch {
	case s.Role == pair.Standby:
		return "this cluster is a standby; connect to the primary " + peer
	case s.Role == pair.Fenced && s.Switchover.Active:
		return "this cluster is in a switchover; connect to the new primary " + peer
	case s.Role == pair.Fenced:
		return "this cluster is fenced; connect to the primary " + peer
	}
	return "this cluster is becoming the primary; try again shortly"
}

// BlocksPublishers is like ExceedsMaxLag for the queues that are not behind.
func BlocksPublishers(s pair.State, now time.Time) bool {
	if p := &s.Progress; p.Copied() && p.Behind.Point.After(p.Point) {
		p.Point = p.Behind.Point
	}
	return ExceedsMaxLag(s, now)
}

// ExceedsMaxLag reports whether the standby's lag exceeds the primary's MaxLag, or is unknown. The limit does not apply during the first
// copy or after a forced promotion, because no standby could catch up within it.
func ExceedsMaxLag(s pair.State, now time.Time) bool {
	if s.Role != pair.Primary || s.MaxLag <= 0 || s.MaxLagSuspended || !s.Progress.Copied() || s.Diverged() {
		return false
	}
	lag, known := s.Lag(now)
	return !known || lag > effectiveMaxLag(&s)
}

// MinMaxLag is the lowest max-lag that a healthy pair can keep. Rounds start a second apart, and the primary learns of each recovery point
// only with the next request, so it measures up to two seconds plus the time on the link.
const MinMaxLag = 5 * time.Second

// effectiveMaxLag returns the limit that applies, or 0 for none. Release 0.4.0 stores limits below MinMaxLag.
func effectiveMaxLag(s *pair.State) time.Duration {
	if s.MaxLag <= 0 {
		return 0
	}
	return max(s.MaxLag, MinMaxLag)
}
