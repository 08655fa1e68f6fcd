package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// moveCheckInterval is the shortest time between two checks of a member's files during a move.
	moveCheckInterval = time.Second
	// candidateTimeout limits how long a leadership transfer waits to learn which candidates have all files.
	candidateTimeout = 250 * time.Millisecond
)

// segmentCopies answers a leader's questions about the other replicas' segment files. It keeps this invariant: no automatic step deletes a
// copy of a file while fewer than a majority of the remaining voters have that file. A group without segments sends no request.
type segmentCopies struct{ group *Group }

func (g *Group) copies() segmentCopies { return segmentCopies{g} }

// moveChecks records the latest check of each member during a move. It is owned by the goroutine that calls Move.
type moveChecks map[string]moveCheck

type moveCheck struct {
	at      time.Time
	highest uint64 // the highest segment number at that time
}

// exist reports whether the group has ever had a segment.
func (s segmentCopies) exist() (yes bool) {
	if s.group.streams.repairer != nil {
		s.group.Locked(func(state *queue.State) { yes = state.LastSegment() > 0 })
	}
	return yes
}

// takingOver reports whether this leader may not know all segments yet, because it has not applied its whole log.
func (s segmentCopies) takingOver() bool {
	return s.group.streams.repairer != nil && s.group.ledSince.Load() == 0
}

// nextCheck starts a check of a member. It returns the previous check, or false if that check was too recent.
func (s segmentCopies) nextCheck(id string) (previous moveCheck, due bool) {
	checks := s.group.streams.repairer.checks
	previous = checks[id]
	if time.Since(previous.at) < moveCheckInterval {
		return previous, false
	}
	next := moveCheck{at: time.Now()}
	s.group.Locked(func(state *queue.State) { next.highest = state.LastSegment() })
	checks[id] = next
	return previous, true
}

// mayPromote reports whether a non-voter has every file that it can get. Files that no voter has are left out, because their loss may be
// waiting for this member to replace a dead one. So are files that are newer than the previous check, which a busy group always has.
func (s segmentCopies) mayPromote(ctx context.Context, id string) bool {
	g := s.group
	switch {
	case s.takingOver():
		return false
	case !s.exist():
		return true
	}
	previous, due := s.nextCheck(id)
	if !due || time.Since(previous.at) > segmentGrace {
		return false
	}
	segments := slices.DeleteFunc(g.segments(), func(segment queue.Segment) bool { return segment.Number > previous.highest })
	nodes := append(s.responsiveVoters(id), id)
	for batch := range slices.Chunk(fileIDs(g.id, segments), inventoryMax) {
		c := g.host.takeCensus(ctx, g.id, nodes, batch)
		for i := range batch {
			holders := c.holders(i, copyIntact)
			if c[id] == nil || (len(holders) > 0 && !slices.Contains(holders, id)) {
				return false
			}
		}
	}
	return true
}

// mayRemove reports whether Move may remove a voter.
func (s segmentCopies) mayRemove(ctx context.Context, id string) bool {
	switch {
	case s.takingOver():
		return false
	case !s.exist():
		return true
	}
	if _, due := s.nextCheck(id); !due {
		return false
	}
	err := s.checkSpare(ctx, id)
	if err != nil {
		s.group.logger.Debug("replica is not removed yet", "node", id, "error", err)
	}
	return err == nil
}

// checkSpare fails if a node may have a copy of a file that a majority of the other voters lacks. A corrupt copy counts, because its intact
// blocks may be needed.
func (s segmentCopies) checkSpare(ctx context.Context, id string) error {
	g := s.group
	if !s.exist() {
		return nil
	}
	voters := len(slices.DeleteFunc(g.Status().Replicas, func(voter string) bool { return voter == id }))
	nodes := append(s.responsiveVoters(id), id)
	for batch := range slices.Chunk(fileIDs(g.id, g.segments()), inventoryMax) {
		c := g.host.takeCensus(ctx, g.id, nodes, batch)
		for i := range batch {
			others := slices.DeleteFunc(c.holders(i, copyIntact), func(node string) bool { return node == id })
			if len(others) <= voters/2 && c.copyAt(id, i) != copyAbsent {
				return fmt.Errorf("group %d: the stream segment files on %s are needed until a majority of the other voters has fetched them", g.id, id)
			}
		}
	}
	return nil
}

func (s segmentCopies) responsiveVoters(except string) []string {
	return slices.DeleteFunc(s.group.Status().Replicas, func(id string) bool { return id == except || !s.group.responsive(id) })
}

// survey asks the responsive nodes among the given ones whether they lack files.
func (s segmentCopies) survey(ctx context.Context, nodes []string) census {
	g := s.group
	ctx, cancel := context.WithTimeout(ctx, candidateTimeout)
	defer cancel()
	nodes = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(nodes))), func(id string) bool { return !g.responsive(id) })
	return g.host.takeCensus(ctx, g.id, nodes, nil)
}

// completeFirst orders the candidates of a leadership transfer, so that those with all files come first.
func (s segmentCopies) completeFirst(ctx context.Context, candidates []string) []string {
	if len(candidates) < 2 || !s.exist() {
		return candidates
	}
	c := s.survey(ctx, candidates)
	var complete, others []string
	for _, id := range candidates {
		if c.complete(id) {
			complete = append(complete, id)
		} else {
			others = append(others, id)
		}
	}
	return append(complete, others...)
}

// leader returns the node that should lead instead of this one, or "". That is the preferred node, unless it lacks files. If this replica
// lacks files, and also did at the previous call ("lacked"), it is any healthy follower that has them all.
func (s segmentCopies) leader(ctx context.Context, preferred string, lacked bool) (target string, lacks bool) {
	g := s.group
	if !s.exist() {
		return preferred, false
	}
	lacks = g.MissingSegments() > 0
	var candidates []string
	if preferred != "" && preferred != g.host.cfg.Self {
		candidates = append(candidates, preferred)
	}
	if lacks && lacked {
		candidates = append(candidates, slices.DeleteFunc(g.healthyFollowers(), g.host.cfg.Yields)...)
	}
	c := s.survey(ctx, candidates)
	if i := slices.IndexFunc(candidates, c.complete); i >= 0 {
		return candidates[i], lacks
	}
	return "", lacks
}
