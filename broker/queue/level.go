package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/lineage"
)

// leveled is implemented by commands that may require a cluster level above 1.
type leveled interface {
	// Level returns the lowest level that supports the command. Applying the command raises the state to that level.
	Level() uint64
}

// LevelFor returns the lowest level that supports all of the commands.
func LevelFor(commands []Command) uint64 {
	needed := uint64(level.First)
	for _, c := range commands {
		if l, ok := c.(leveled); ok {
			needed = max(needed, l.Level())
		}
	}
	return needed
}

// Level returns the cluster level enabled by the group's log.
func (s *State) Level() uint64 { return s.level }

// raise enables a level. The level never decreases, and Decode has already rejected unsupported levels.
func (s *State) raise(c Level) Result {
	s.level = max(s.level, c.Level)
	return Result{Status: Applied, Count: s.level}
}

// appendHead appends the snapshot header and the sessions.
func (s *State) appendHead(dst []byte) []byte {
	return s.appendSessions(s.appendLevel(append(dst, snapshotVersion)))
}

func (s *State) appendLevel(dst []byte) []byte {
	flagged := s.level
	if len(s.presettled) > 0 {
		flagged |= hasPresettled
	}
	if s.freeze.Epoch > 0 {
		flagged |= hasFreeze
	}
	if s.windowLimit > 0 {
		flagged |= hasWindowLimit
	}
	if s.segments.Last == 0 {
		dst = binary.AppendUvarint(dst, flagged)
	} else {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, flagged|hasSegments), s.segments.Last)
	}
	if len(s.presettled) > 0 {
		dst = s.presettled.append(dst)
	}
	if s.freeze.Epoch > 0 {
		dst = s.appendFreeze(dst)
	}
	if s.windowLimit > 0 {
		dst = binary.AppendUvarint(dst, s.windowLimit)
	}
	if s.level >= level.Third {
		dst = s.txs.append(dst)
	}
	if s.level >= level.Fourth {
		dst = s.appendFlows(dst)
	}
	if s.level >= level.Fifth && s.segments.Last > 0 {
		dst = s.segments.History.Append(dst)
	}
	if s.level >= level.Sixth {
		dst = s.appendRelocations(s.appendExcess(s.appendLosses(s.lineage.Append(dst))))
	}
	if s.level >= level.Trial {
		dst = s.trial.append(dst)
	}
	return dst
}

// restoreLevel decodes the output of appendLevel. It rejects levels that this version does not support.
func (s *State) restoreLevel(r *reader) error {
	s.level = r.Uvarint()
	limitsWindows := s.level&hasWindowLimit != 0 && uint64(uint32(s.level)) >= level.Seventh
	if limitsWindows {
		s.level &^= hasWindowLimit
	}
	listsFreeze := s.level&hasFreeze != 0 && uint64(uint32(s.level)) >= level.Fifth
	if listsFreeze {
		s.level &^= hasFreeze
	}
	listsPresettled := s.level&hasPresettled != 0 && s.level&^(hasPresettled|hasSegments) >= level.Fifth
	if listsPresettled {
		s.level &^= hasPresettled
	}
	if s.level&hasSegments != 0 && s.level&^hasSegments >= level.Fourth {
		s.level, s.segments.Last = s.level&^hasSegments, r.Uvarint()
		if s.segments.Last == 0 || s.segments.Last >= ident.InSegment>>1 {
			return malformed("last segment number")
		}
	}
	if r.Failed() || s.level < level.First {
		return malformed("level of a snapshot")
	}
	if err := level.Check("a snapshot", s.level, level.Known); err != nil {
		return err
	}
	if listsPresettled {
		s.presettled = r.presettled()
	}
	if listsFreeze {
		s.restoreFreeze(r)
	}
	if limitsWindows {
		if s.windowLimit = r.Uvarint(); s.windowLimit == 0 {
			r.Fail()
		}
	}
	s.accounting.enabled = s.level >= level.Fourth
	if s.level >= level.Third {
		s.restoreTransactions(r)
	}
	if s.level >= level.Fourth {
		s.restoreFlows(r)
	}
	if s.level >= level.Fifth && s.segments.Last > 0 {
		s.segments.History.Restore(&r.Reader)
	}
	if s.level >= level.Sixth {
		s.lineage = lineage.Read(&r.Reader)
		s.restoreLosses(r)
		s.restoreExcess(r)
		s.restoreRelocations(r)
	}
	if s.level >= level.Trial {
		s.trial.restore(r)
	}
	return nil
}
