package queue

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/flow"
)

// MirrorClaims gives a standby's queue the open claims of its source, so that an interrupted handover in an MQTT shared subscription
// finishes with the same session and stamp. If Queue is 0, it removes the claims of all queues in the group instead.
type MirrorClaims struct {
	Queue  ID
	Claims []Claim
}

func (MirrorClaims) command() {}

// Level returns the lowest level that supports the command.
func (MirrorClaims) Level() uint64 { return level.Fifth }

// OpenClaims returns the commands that copy the group's open claims, each with a bounded number of them.
func (s *State) OpenClaims() (commands []MirrorClaims) {
	const claimsPerCommand = 512
	for _, id := range slices.Sorted(maps.Keys(s.claims)) {
		for claims := range slices.Chunk(s.claims.Open(id), claimsPerCommand) {
			commands = append(commands, MirrorClaims{id, claims})
		}
	}
	return commands
}

func (s *State) mirrorClaims(c MirrorClaims) Result {
	s.level = max(s.level, c.Level())
	switch {
	case c.Queue == 0:
		clear(s.claims)
	case s.queues[c.Queue] == nil:
		return Result{Status: NoQueue}
	default:
		s.claims.Mirror(c.Queue, c.Claims)
	}
	return Result{Status: Applied}
}

func (c MirrorClaims) append(dst []byte) []byte {
	return flow.AppendClaims(appendTag(dst, tagMirrorClaims, cmp.Or(c.Queue, retainedID)), c.Claims) // the encoding has no queue 0
}

func (r *reader) mirrorClaims(id ID) MirrorClaims {
	if id == retainedID {
		id = 0
	}
	return MirrorClaims{id, flow.ReadClaims(&r.Reader)}
}
