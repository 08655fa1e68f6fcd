package peer

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

// A path is the ServerID of a relay, or one of these values.
const (
	direct       = ""
	smallPackets = "small packets" // like direct, with a small TCP segment size; the last resort if large packets are dropped
)

const (
	maxSurveyPause = time.Second // maximum delay between path searches while a link stays down
	// While a connection is relayed, the router probes the direct path every directProbeInterval. It switches back after the probes have
	// succeeded for minStableTime. That time doubles, up to maxStableTime, whenever the direct path fails again soon after a switch.
	directProbeInterval = 2 * time.Second
	minStableTime       = 10 * time.Second
	maxStableTime       = 5 * time.Minute
	// minStallTime replaces minStableTime for a path that failed although its probes succeeded. Only real traffic can test that path.
	minStallTime = time.Minute
)

var errStalls = errors.New("probes succeed, but the connection repeatedly stalls or is reset")

// router chooses the path of one connection. It uses the direct path if that works, and otherwise relays through another member. It is not
// safe for concurrent use.
type router struct {
	*conn
	stableTime  time.Duration // how long the direct path must work before it is used again
	directSince time.Time     // start of the current streak of successful direct probes; zero after a failure
	restored    time.Time     // when the connection last returned to the direct path
	detouredAt  time.Time     // when useDetour last ran
	leftAt      time.Time     // when leavePath last ran
	stalls      bool          // whether the direct path was left because of relapses
}

// route runs the connection's router until ctx ends.
func (c *conn) route(ctx context.Context) {
	r := &router{conn: c}
	retry := backoff.Exponential{First: retryPause, Limit: maxSurveyPause}
	for pause := retry.First; ctx.Err() == nil; {
		var next <-chan time.Time
		switch {
		case c.relapses.rulesOut(c.relayID()) && time.Since(r.leftAt) >= provenAfter:
			r.leavePath(ctx)
			next = time.After(retryPause)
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
		default:
			r.noteDirect(nil) // the next outage may have another cause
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
	current, others := r.relayID(), r.conns.relaysTo(r.conn)
	if current == smallPackets {
		others = append(others, smallPackets)
	}
	s := r.survey(ctx, others, func(s survey) {
		if s.refused(refusedOrUnknown) {
			r.suspect()
		}
	})
	if _, ok := s.best(current); !ok {
		s[direct] = r.checkPacketSize(ctx, s[direct])
	}
	tooLarge := errors.Is(s[direct], errLargePackets)
	if tooLarge {
		s[smallPackets] = r.probe(ctx, smallPackets, connectTimeout)
	}
	if err, done := s[direct]; done {
		r.noteDirect(err)
	}
	best, ok := s.best(current)
	if ok {
		r.probed.set()
	}
	r.holdDown(tooLarge && !ok)
	distrusted := time.Since(r.detouredAt) < connectTimeout || (r.stalls && !r.conns.unusable(r.id))
	if best == direct && distrusted && slices.Contains(others, current) {
		best = current // one direct probe proves little, so give the relay time to connect
	}
	switch {
	case !ok || (r.link.healthy() && !tooLarge): // a new link looks healthy until its first large request
	case best == current:
		r.redial()
	case best == direct:
		r.useDirect()
	default:
		r.useDetour(best, s[direct])
	}
}

// leavePath moves the link to any other path that works, because the current one does not carry its requests.
func (r *router) leavePath(ctx context.Context) {
	current := r.relayID()
	r.leftAt, r.directSince = time.Now(), time.Time{}
	for _, path := range append(r.conns.relaysTo(r.conn), direct) {
		switch {
		case path == current || r.probe(ctx, path, r.promptProbe()) != nil:
			continue
		case path == direct:
			r.useDirect()
		default:
			r.stalls = r.stalls || current == direct
			r.noteDirect(nil)
			r.useDetour(path, errStalls)
		}
		return
	}
}

// promptProbe returns the time within which a probe completes on a good path. A probe takes up to eight round trips.
func (r *router) promptProbe() time.Duration {
	return min(connectTimeout, slowTimeout+8*r.link.status().RoundTrip)
}

// probeDirect tests the direct path of a relayed connection, and switches back to it once it has worked for long enough.
func (r *router) probeDirect(ctx context.Context) {
	ctx, stop := r.untilTrouble(ctx)
	defer stop()
	first := r.probe(ctx, direct, r.promptProbe())
	err := r.checkPacketSize(ctx, first)
	if ctx.Err() != nil {
		return
	}
	r.noteDirect(err)
	r.needsRelay.Store(r.relayID() != smallPackets && (err != nil || r.stalls))
	switch {
	case first != nil:
		r.directSince = time.Time{}
	case r.directSince.IsZero():
		r.directSince = time.Now()
	case time.Since(r.directSince) >= r.stableTime:
		r.useDirect()
	}
}

// untilTrouble returns a context that ends when the link needs the router. The signal stays pending.
func (r *router) untilTrouble(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		if wait.On(ctx, r.link.trouble) {
			wait.Signal(r.link.trouble)
			cancel()
		}
	}()
	return ctx, cancel
}

// noteDirect records the result of a probe of the direct path.
func (r *router) noteDirect(err error) {
	if err != nil {
		r.stalls = false // probes do see this fault, so they can also tell when it has ended
	} else if r.stalls {
		err = errStalls
	}
	r.directFault.Store(r.faultOf(err))
}

func (r *router) useDirect() {
	r.conns.cfg.Logger.Info("direct connection to peer restored", "peer", r.id)
	r.restored, r.stalls = time.Now(), false
	r.noteDirect(nil)
	r.needsRelay.Store(false)
	r.switchPath(direct)
}

// useDetour moves the link to a relay, or to small packets.
func (r *router) useDetour(path string, directErr error) {
	r.detouredAt = time.Now()
	r.needsRelay.Store(path != smallPackets)
	if r.relayID() == direct {
		if time.Since(r.restored) < maxStableTime {
			r.stableTime = backoff.Exponential{First: minStableTime, Limit: maxStableTime}.After(r.stableTime)
		} else {
			r.stableTime = minStableTime
		}
	}
	if r.stalls {
		r.stableTime = max(r.stableTime, minStallTime)
	}
	reason := "no response"
	if directErr != nil {
		reason = directErr.Error()
	}
	if path == smallPackets {
		r.conns.cfg.Logger.Warn("large packets do not reach peer, using small packets; check the MTU of the network between the two nodes", "peer", r.id)
	} else {
		r.conns.cfg.Logger.Warn("peer is not reachable directly, relaying through another node; check the network between the two nodes",
			"peer", r.id, "relay", path, "reason", reason)
	}
	r.switchPath(path)
}
