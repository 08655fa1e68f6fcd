package meta

import (
	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/varint"
)

// Lineage returns the latest entry that this node has applied since level 6, and reports whether the log has led through the given entry.
func (ms *MirrorStore) Lineage(earlier lineage.Point) (last lineage.Point, contained bool) {
	ms.fsm.view(func(s *state) { last, contained = s.lineage.Last(), s.lineage.Contains(earlier) })
	return last, contained
}

func (s *state) noteLineage(l *raft.Log) {
	if s.level >= level.Sixth {
		s.lineage.Note(l.Term, l.Index, l.AppendedAt.UnixNano())
	}
}

func (s *state) encodeLineage() []byte {
	if s.lineage.Last() == (lineage.Point{}) {
		return nil
	}
	return s.lineage.Append(nil)
}

func (s *state) restoreLineage(encoded []byte) error {
	if len(encoded) == 0 {
		return nil
	}
	r := varint.NewStrictReader(encoded)
	if s.lineage = lineage.Read(&r); !r.Done() {
		return errFormat
	}
	return nil
}
