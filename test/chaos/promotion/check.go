package promotion

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// clockTolerance allows for the difference between a cluster's time and the clients' clock.
const clockTolerance = 50 * time.Millisecond

// promoted describes a promotion.
type promoted struct {
	forced   bool
	point    time.Time // the reported recovery point; for a switchover, a time after the clients have stopped
	opened   time.Time // for a switchover: when the new primary had admitted a client
	contents Contents
}

// check compares the contents of a promoted cluster with the history. The clients have stopped. It returns the confirmed messages that
// are missing, and that no acknowledgement or setting could remove.
func (h *history) check(p promoted) (missing []*message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	point, basis := p.point, "the switchover"
	if p.forced {
		h.stats.Forced++
		basis = "the recovery point " + h.at(point)
		if h.claimed.After(point) { // a lag that understates the truth then shows up as a lost or resurrected message
			basis = fmt.Sprintf("%s, which the lag on %s implied (recovery point: %s)", h.at(h.claimed), h.claimer, h.at(point))
			point = h.claimed
		}
		point = point.Add(-clockTolerance)
	} else {
		h.stats.Switchovers++
	}
	places, tokens := p.contents.places(), map[string][]*message{}
	for _, id := range slices.Sorted(maps.Keys(h.messages)) {
		m := h.messages[id]
		h.checkMessage(m, places[id], point, basis)
		if owed(m) && len(places[id]) == 0 {
			missing = append(missing, m)
		}
		tokens[m.token] = append(tokens[m.token], m)
		if !p.forced && !m.carried && !m.confirmed.IsZero() && m.sent.After(p.opened) {
			h.violation("two-primaries", "the old primary confirmed %s after the new one opened at %s", h.describe(m), h.at(p.opened))
		}
	}
	for _, messages := range tokens {
		h.checkToken(messages, places, point, basis)
	}
	for queue, stored := range p.contents {
		h.checkQueue(queue, stored)
	}
	return missing
}

// checkMessage checks that a message was neither lost nor resurrected, as of the recovery point.
// A message whose acknowledgement was sent but not known to be committed may be present or absent.
func (h *history) checkMessage(m *message, places []string, point time.Time, basis string) {
	if earlier(m.left, point) {
		if h.stats.Gone++; slices.Contains(places, m.queue) {
			h.violation("resurrected", "%s is in its queue, although it had left before %s", h.describe(m), basis)
		}
	}
	switch {
	case !owed(m):
	case earlier(m.confirmed, point):
		if h.stats.Present++; len(places) == 0 {
			h.violation("lost", "%s is in no queue, although it was confirmed before %s", h.describe(m), basis)
		}
	case len(places) == 0:
		h.stats.Unreplicated++
	}
}

// checkToken checks that a token that a client has begun to move is in at least one queue.
func (h *history) checkToken(messages []*message, places map[string][]string, point time.Time, basis string) {
	var copied, moved, present bool
	for _, m := range messages {
		if m.consumed || m.lossy {
			return
		}
		copied, moved, present = copied || earlier(m.confirmed, point), moved || !m.settling.IsZero(), present || len(places[m.id]) > 0
	}
	if !copied || !moved {
		return
	}
	if h.stats.Tokens++; !present {
		var steps []string
		for _, m := range messages {
			steps = append(steps, h.describe(m))
		}
		h.violation("in-neither", "token %s is in no queue, although it existed before %s: %s",
			messages[0].token, basis, strings.Join(steps, ", "))
	}
}

// checkQueue checks that a queue has only known messages, and that those published to it are there once and in order.
func (h *history) checkQueue(queue string, stored []Stored) {
	seen, latest := map[string]bool{}, &message{}
	for _, s := range stored {
		m := h.messages[s.ID]
		switch {
		case m == nil:
			h.violation("unexpected", "%s holds %q, which was never published or was absent after an earlier promotion", queue, s.ID)
			continue
		case m.queue != queue || !s.Queued: // a dead letter may arrive twice, and a message may come due during a round
			continue
		case s.Marked && !m.stream: // it was merged from the queue's predecessor, which a change of leader can repeat
			continue
		case seen[s.ID] && !m.delayed:
			h.violation("duplicate", "%s is in its queue twice", h.describe(m))
		case !m.unordered:
			if h.stats.Ordered++; earlier(m.confirmed, latest.sent) {
				h.violation("reordered", "%s is behind %s", h.describe(m), h.describe(latest))
			}
			if m.sent.After(latest.sent) {
				latest = m
			}
		}
		seen[s.ID] = true
	}
}

// carryOver starts the history of the new primary with the messages that it holds. Any other message must never appear again.
func (h *history) carryOver(p promoted, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	kept := map[string]*message{}
	for queue, stored := range p.contents {
		for _, s := range stored {
			m := h.messages[s.ID]
			if m == nil {
				continue
			}
			if kept[m.id] == nil {
				kept[m.id], m.carried, m.settling, m.consumed, m.left = m, true, time.Time{}, false, now
			}
			if m.confirmed.IsZero() {
				m.confirmed = now
			}
			if queue == m.queue {
				m.left, m.flagged = time.Time{}, m.flagged || (p.forced && s.Queued && !m.delayed && !m.stream)
			}
		}
	}
	h.messages, h.claimed = kept, time.Time{}
}
