package peer

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// headStart is how long a probe of the direct path runs before relays are probed too. Once a relay connects, the search waits this long
	// again in case a better path connects (see conn.survey).
	headStart = 250 * time.Millisecond
	maxRelays = 3 // maximum number of relays probed in one survey
)

// relaysTo picks candidate relays for c's peer. A candidate needs a healthy, direct link to this node. The current relay comes first.
func (cs *Conns) relaysTo(c *conn) []string {
	var ids []string
	cs.mu.Lock()
	for id, other := range cs.peers {
		if other != c && id != cs.cfg.Identity.ServerID && other.link.healthy() && !other.relayed() {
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
	agreed := false
	for _, err := range s {
		if errors.Is(err, errNoEcho) {
			return false // the peer completed a handshake
		}
		agreed = agreed || agrees(err)
	}
	return agreed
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
			probes.Go(func() { outcomes <- outcome{id, c.probe(ctx, id, connectTimeout)} })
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
