package streamarchive

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/health"
	pb "github.com/warrenmq/warren/proto"
)

// DefaultLossWait is the default of RepairConfig.LossWait.
const DefaultLossWait = time.Hour

// outage describes a segment of which no reachable node has an intact copy.
type outage struct {
	condition string   // see health.UnavailableFile
	undecided []string // the nodes that may have an intact copy
	corruptOn []string // the other nodes that have a corrupt copy
	// provenAt is the time since which every voter has had a copy that is readable, but corrupt, or since which the object of a
	// recalled segment has been corrupt. It is zero if neither is the case.
	provenAt time.Time
}

// noteOutage records what a census says about file i, which nothing could repair. The error explains the outage. The object's
// condition is not current if the store has failed.
func (r *Repairer) noteOutage(m *missingSegment, c census, i int, object pb.SegmentCopy, current bool) error {
	a := r.archive
	o := outage{condition: health.FileCorrupt, undecided: r.undecided(c, m), corruptOn: c.holders(i, copyCorrupt)}
	own := copyOf(r.files, m.id) != copyAbsent
	lacks := func(node string) bool { return node != a.node.cfg.Self && !slices.Contains(o.corruptOn, node) }
	switch {
	case r.files.Damage(m.id).Unreadable || c.unreadable(i):
		o.condition = health.FileUnreadable
	case object == copyCorrupt && m.Uploader != "":
		if current && len(o.undecided) == 0 {
			o.provenAt = time.Now()
		}
	case !own && len(o.corruptOn) == 0:
		o.condition = health.FileAbsent
	case own && current && len(o.undecided) == 0 && !slices.ContainsFunc(a.voters(), lacks):
		o.provenAt = time.Now()
	}
	r.mu.Lock()
	if m.outage != nil && !o.provenAt.IsZero() && !m.outage.provenAt.IsZero() {
		o.provenAt = m.outage.provenAt
	}
	m.outage = &o
	r.mu.Unlock()
	if silent := c.holders(i, copyUnknown); len(silent) > 0 {
		return dataloss.Waiting(silent)
	}
	if len(o.undecided) > 0 {
		return fmt.Errorf("waiting for replicas to catch up, because they may still write %s", fileName(m.id))
	}
	return fmt.Errorf("%w of %s, which is %s; put the file back, or run warrenctl give_up_stream_messages",
		dataloss.ErrNoCopy, fileName(m.id), o.condition)
}

func (r *Repairer) clearOutage(m *missingSegment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.outage = nil
}

// deadline returns when the leader gives up the unreadable messages of a segment, or zero if only an operator can. Below level 5, nothing
// could bring the messages back.
func (r *Repairer) deadline(o *outage, groupLevel uint64) time.Time {
	limit := cmp.Or(r.archive.node.cfg.Repair.LossWait, DefaultLossWait)
	if o == nil || o.provenAt.IsZero() || limit < 0 || groupLevel < level.Fifth {
		return time.Time{}
	}
	return o.provenAt.Add(limit)
}

// Unavailable describes up to limit files of which this replica knows no intact copy, in the order of their commits. It also returns how
// many such files are not just waiting for an unreachable node.
func (a *Archive) Unavailable(limit int) (list []health.UnavailableFile, nowhere uint64) {
	if a.Repairer == nil {
		return nil, 0
	}
	for _, m := range a.Repairer.Scan(false) {
		if f, ok := a.Repairer.describe(m); ok {
			if len(f.WaitingFor) == 0 {
				nowhere++
			}
			if len(list) < limit {
				list = append(list, f)
			}
		}
	}
	return list, nowhere
}

func (r *Repairer) describe(m *missingSegment) (f health.UnavailableFile, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.outage == nil {
		return f, false
	}
	f.File, f.Condition, f.Object = fileName(m.id), m.outage.condition, r.archive.node.objectURL(m)
	for _, node := range m.outage.undecided {
		f.WaitingFor = append(f.WaitingFor, security.NodeName(node))
	}
	slices.Sort(f.WaitingFor)
	r.archive.group.Locked(func(s *queue.State) {
		if ok = isLocal(s, m.Number); !ok {
			return
		}
		settings := s.Queue(m.Queue).Settings()
		f.VHost, f.Stream = settings.VHost, settings.Name
		for _, gap := range rangesBetween(&m.Segment, keptAt(s.Level(), r.usablePartsLocked(m))) {
			f.Add(gap.First-1, gap.Last-1, m.Overlap(gap))
		}
		if at := r.deadline(m.outage, s.Level()); !at.IsZero() {
			f.GiveUpAt = at.UnixMilli()
		}
		f.Returnable = s.Level() >= level.Fifth
	})
	return f, ok
}

// keptAt returns the parts that a loss can keep at a level. Below level 5, those are the longest ones.
func keptAt(groupLevel uint64, parts []queue.Segment) []queue.Segment {
	if groupLevel >= level.Fifth || len(parts) <= queue.MaxKeptSegments {
		return parts
	}
	parts = slices.SortedStableFunc(slices.Values(parts), func(a, b queue.Segment) int { return cmp.Compare(b.Last-b.First, a.Last-a.First) })
	parts = parts[:queue.MaxKeptSegments]
	slices.SortFunc(parts, func(a, b queue.Segment) int { return cmp.Compare(a.First, b.First) })
	return parts
}

// rangesBetween returns the ranges of a segment that none of its parts covers.
func rangesBetween(segment *queue.Segment, parts []queue.Segment) (ranges []queue.Range) {
	next := segment.First
	for _, part := range append(slices.Clip(parts), queue.Segment{First: segment.Last + 1}) {
		if part.First > next {
			ranges = append(ranges, queue.Range{First: next, Last: part.First - 1})
		}
		next = part.Last + 1
	}
	return ranges
}
