package peer

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/warrenmq/warren/internal/backoff"
)

const (
	maxSurveyPause = time.Second // maximum delay between path searches while a link stays down
	// While a connection is relayed, the router probes the direct path every directProbeInterval. It switches back after the probes have
	// succeeded for minStableTime. That time doubles, up to maxStableTime, whenever the direct path fails again soon after a switch.
	directProbeInterval = 2 * time.Second
	minStableTime       = 10 * time.Second
	maxStableTime       = 5 * time.Minute
)

// router chooses the path of one connection. It uses the direct path if that works, and otherwise relays through another member. It is not
// safe for concurrent use.
type router struct {
	*conn
	stableTime  time.Duration // how long the direct path must work before it is used again
	directSince time.Time     // start of the current streak of successful direct probes; zero after a failure
	restored    time.Time     // when the connection last returned to the direct path
}

// route runs the connection's router until ctx ends.
func (c *conn) route(ctx context.Context) {
	r := &router{conn: c}
	retry := backoff.Exponential{First: retryPause, Limit: maxSurveyPause}
	for pause := retry.First; ctx.Err() == nil; {
		var next <-chan time.Time
		switch {
		case !c.link.healthy():
			// Search for a working path. On retries, skip the search if gRPC is connected but the link is down. That means that the peer
			// has refused this node, which no other path would change.
			if pause == retry.First || c.link.isUp() || c.grpc.GetState() != connectivity.Ready {
				r.findPath(ctx)
			}
			next, pause = time.After(pause), retry.After(pause)
		case c.relayID() != direct:
			r.probeDirect(ctx)
			next = time.After(directProbeInterval)
		}
		select {
		case <-next:
		case <-c.link.trouble:
			pause = retry.First
		case <-ctx.Done():
		}
	}
}

// findPath looks for a working path when the link is down or slow.
func (r *router) findPath(ctx context.Context) {
	r.directSince = time.Time{}
	current, relays := r.relayID(), r.conns.relaysTo(r.conn)
	if current == direct && len(relays) == 0 {
		return
	}
	s := r.survey(ctx, relays, func(s survey) {
		if s.refused(refusedOrUnknown) {
			r.suspect()
		}
	})
	best, ok := s.best(current)
	switch {
	case !ok || r.link.healthy():
	case best == current:
		r.redial()
	case best == direct:
		r.useDirect()
	default:
		r.useRelay(best, s[direct])
	}
}

// probeDirect tests the direct path of a relayed connection, and switches back to it once it has worked for long enough.
func (r *router) probeDirect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, slowTimeout) // keep the probe short, so that the router can react if the link fails
	defer cancel()
	err := r.probe(ctx, direct)
	r.needsRelay.Store(err != nil)
	switch {
	case err != nil:
		r.directSince = time.Time{}
	case r.directSince.IsZero():
		r.directSince = time.Now()
	case time.Since(r.directSince) >= r.stableTime:
		r.useDirect()
	}
}

func (r *router) useDirect() {
	r.conns.cfg.Logger.Info("direct connection to peer restored", "peer", r.id)
	r.restored = time.Now()
	r.needsRelay.Store(false)
	r.switchPath(direct)
}

func (r *router) useRelay(relayID string, directErr error) {
	r.needsRelay.Store(true)
	if r.relayID() == direct {
		if time.Since(r.restored) < maxStableTime {
			r.stableTime = backoff.Exponential{First: minStableTime, Limit: maxStableTime}.After(r.stableTime)
		} else {
			r.stableTime = minStableTime
		}
	}
	reason := "no response"
	if directErr != nil {
		reason = directErr.Error()
	}
	r.conns.cfg.Logger.Warn("peer is not reachable directly, relaying through another node; check the network between the two nodes",
		"peer", r.id, "relay", relayID, "reason", reason)
	r.switchPath(relayID)
}
