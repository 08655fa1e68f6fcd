package peer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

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

const (
	// headStart is how long a probe of the direct path runs before relays are probed too. Once a relay connects, the search waits this long
	// again in case a better path connects (see conn.survey).
	headStart = 250 * time.Millisecond
	maxRelays = 3 // maximum number of relays probed in one survey
)

// direct stands in for a relay's ServerID when a connection uses no relay.
const direct = ""

// connect opens a separate, idle connection to the peer. It completes the TLS and HTTP/2 handshakes, because a proxy may accept a TCP
// connection even if the peer is down.
func (c *conn) connect(ctx context.Context, relayID string) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	failed := make(chan error, 1)
	fail := func(err error) {
		select {
		case failed <- err:
		default:
		}
	}
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		raw, err := c.dialPath(ctx, relayID)
		if err != nil {
			fail(err)
		}
		return raw, err
	}
	cc, err := grpc.NewClient(grpcTarget, append(c.conns.baseOptions(c.id, dial, fail), grpc.WithReadBufferSize(0), grpc.WithWriteBufferSize(0))...)
	if err != nil {
		return nil, err
	}
	cc.Connect()
	for state := cc.GetState(); state != connectivity.Ready; state = cc.GetState() {
		if state == connectivity.TransientFailure || !cc.WaitForStateChange(ctx, state) {
			cc.Close()
			fail(fmt.Errorf("node %s did not complete the handshake", c.id))
			return nil, <-failed
		}
	}
	return cc, nil
}

// probe checks that the peer is reachable directly or through the given relay.
func (c *conn) probe(ctx context.Context, relayID string) error {
	cc, err := c.connect(ctx, relayID)
	if err != nil {
		return err
	}
	return cc.Close()
}

// relaysTo picks candidate relays for c's peer. A candidate needs a healthy, direct link to this node. The current relay comes first.
func (cs *Conns) relaysTo(c *conn) []string {
	var ids []string
	cs.mu.Lock()
	for id, other := range cs.peers {
		if other != c && id != cs.cfg.Identity.ServerID && other.link.healthy() && other.relayID() == direct {
			ids = append(ids, id)
		}
	}
	cs.mu.Unlock()
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	if i := slices.Index(ids, c.relayID()); i > 0 {
		ids[0], ids[i] = ids[i], ids[0]
	}
	return ids[:min(len(ids), maxRelays)]
}

// survey holds the results of probing the paths to a peer, keyed by relay ID. It contains only finished probes.
type survey map[string]error

// best picks a working path. It prefers the direct path, and then the current path.
func (s survey) best(current string) (relayID string, ok bool) {
	for _, id := range []string{direct, current} {
		if err, done := s[id]; done && err == nil {
			return id, true
		}
	}
	for id, err := range s {
		if err == nil {
			return id, true
		}
	}
	return "", false
}

// refused reports whether no path works and the peer refuses connections from both this node and at least one relay. The agrees callback
// decides whether a relay's error counts as a refusal.
func (s survey) refused(agrees func(error) bool) bool {
	if _, works := s.best(direct); works || !errors.Is(s[direct], syscall.ECONNREFUSED) {
		return false
	}
	for _, err := range s {
		if agrees(err) {
			return true
		}
	}
	return false
}

func refusedAtRelay(err error) bool { return errors.Is(err, errRefusedAtRelay) }

// refusedOrUnknown reports whether a relay found that the peer refuses connections, or runs a release that is too old to check.
func refusedOrUnknown(err error) bool {
	return refusedAtRelay(err) || status.Code(err) == codes.Unimplemented
}

// survey probes the direct path. If that probe fails or is slow, survey also probes the relays. It calls progress after each probe, and
// returns when the best path is known or all probes have failed.
func (c *conn) survey(ctx context.Context, relays []string, progress func(survey)) survey {
	type outcome struct {
		relayID string
		err     error
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome, 1+len(relays))
	start := func(ids ...string) {
		for _, id := range ids {
			probes.Go(func() { outcomes <- outcome{id, c.probe(ctx, id)} })
		}
	}
	start(direct)
	startRelays := sync.OnceFunc(func() { start(relays...) })
	slow := time.After(headStart)
	var enough <-chan time.Time
	s, current := make(survey), c.relayID()
	for len(s) < 1+len(relays) {
		select {
		case <-slow:
		case <-enough:
			return s
		case o := <-outcomes:
			s[o.relayID] = o.err
			progress(s)
			if best, ok := s.best(current); ok {
				if best == direct || (s[direct] != nil && (best == current || s[current] != nil)) {
					return s
				}
				if enough == nil {
					enough = time.After(headStart)
				}
			}
		}
		startRelays()
	}
	return s
}
