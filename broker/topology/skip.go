package topology

import (
	"cmp"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// The definitions can go back in time while the queue groups do not. A group then has queues that no definition names, which are orphans.
// The counters therefore skip after each possible revert (see lineage.Floor). The skipped queue IDs are recorded, because they tell an
// orphan from a deleted queue.

// maxSkippedRanges bounds the record. Beyond it, the two oldest ranges are joined. A queue between them can then be kept although it was
// deleted, whereas forgetting a range would delete its orphans.
const maxSkippedRanges = 1024

// skips is zero until the counters have skipped.
type skips struct {
	revision   uint64    // added to the applied index; see SettingsRevision
	usedIDs    queue.ID  // an abandoned history may have assigned the IDs up to this one
	ranges     []idRange // ascending
	recoveries uint64
}

type idRange struct{ first, last queue.ID }

// RecoverQueue declares a replicated queue under the skipped ID and the group in Queue, so that it has the messages of that orphan. It needs
// cluster level 7.
type RecoverQueue struct{ Queue Queue }

func (RecoverQueue) command() {}

// SkipCounters passes the serial number, the settings revision and UsedIDs through skip, which must return a higher number.
func (t *Topology) SkipCounters(skip func(uint64) uint64) {
	t.serial, t.skips.revision = skip(t.serial), skip(t.skips.revision)
	t.skips.usedIDs = queue.ID(skip(uint64(t.UsedIDs())))
}

// UsedIDs returns the highest queue ID that any history may have assigned. It exceeds LastID between SkipCounters and SkipIDs.
func (t *Topology) UsedIDs() queue.ID { return max(t.lastID, t.skips.usedIDs) }

// SkipIDs raises LastID to UsedIDs. Queues with the IDs in between count as orphans if keep is set, and otherwise as deleted.
func (t *Topology) SkipIDs(keep bool) {
	skipped, s := idRange{t.lastID + 1, t.UsedIDs()}, &t.skips
	t.lastID = skipped.last
	switch n := len(s.ranges); {
	case !keep || skipped.first > skipped.last:
	case n > 0 && s.ranges[n-1].last+1 == skipped.first:
		s.ranges[n-1].last = skipped.last
	default:
		s.replace(n, n, skipped)
	}
}

// Skipped reports whether this history has passed over a queue ID. A queue that a group has under such an ID is an orphan.
func (t *Topology) Skipped(id queue.ID) bool {
	_, found := t.skips.find(id)
	return found && t.byID[id] == nil
}

// Recoveries counts the queues that RecoverQueue has declared. Unlike other new queues, they do not raise LastID.
func (t *Topology) Recoveries() uint64 { return t.skips.recoveries }

func (s *skips) find(id queue.ID) (int, bool) {
	i, _ := slices.BinarySearchFunc(s.ranges, id, func(r idRange, id queue.ID) int { return cmp.Compare(r.last, id) })
	return i, i < len(s.ranges) && s.ranges[i].first <= id
}

// replace is slices.Replace for the ranges. It omits empty ones, and enforces the bound.
func (s *skips) replace(i, j int, with ...idRange) {
	with = slices.DeleteFunc(with, func(r idRange) bool { return r.first > r.last })
	if s.ranges = slices.Replace(s.ranges, i, j, with...); len(s.ranges) > maxSkippedRanges {
		s.ranges[1].first = s.ranges[0].first
		s.ranges = slices.Delete(s.ranges, 0, 1)
	}
}

func (t *Topology) recoverQueue(c RecoverQueue) (Result, error) {
	q := Queue{
		ID: c.Queue.ID, VHost: c.Queue.VHost, Name: c.Queue.Name, Durable: true, Arguments: c.Queue.Arguments, Group: c.Queue.Group,
		User: c.Queue.User, sinceLevel3: true, sinceLevel4: true, move: &QueueMove{Recovered: true},
	}
	v, err := t.vhost(q.VHost)
	if err := cmp.Or(t.RequireLevel(level.Seventh, "recovering an orphaned queue"), err, checkNewQueue(&q, false, t.level)); err != nil {
		return Result{}, err
	}
	switch {
	case !t.Skipped(q.ID) || q.Group == 0:
		return Result{}, refuse(ErrPreconditionFailed, "%d is not the ID of an orphaned queue; warrenctl doctor lists them", q.ID)
	case v.hasQueueNamed(q.Name):
		return Result{}, refuse(ErrPreconditionFailed, "%v already exists; choose another name", queueNamed(q.VHost, q.Name))
	}
	i, _ := t.skips.find(q.ID)
	t.skips.replace(i, i+1, idRange{t.skips.ranges[i].first, q.ID - 1}, idRange{q.ID + 1, t.skips.ranges[i].last})
	t.skips.recoveries++
	q.Arguments = t.arguments.share(q.Arguments)
	t.keep(v, &q)
	t.revisions++
	// QueueChanged replaces the settings that the orphan still has in its group.
	changes := []Change{{Kind: QueueAdded, VHost: v.name, Queue: &q}, {Kind: QueueChanged, VHost: v.name, Queue: &q}}
	return Result{Queue: &q, Created: true, Changes: changes}, nil
}

// encode returns the section of a snapshot that precedes the links. It begins with 0, which the section of the links never does. It is
// omitted until the counters have skipped, because older releases cannot read it.
func (s *skips) encode() []byte {
	if s.revision == 0 {
		return nil
	}
	w := &writer{buf: []byte{0}}
	w.uints(s.revision, uint64(s.usedIDs), s.recoveries, uint64(len(s.ranges)))
	for _, r := range s.ranges {
		w.uints(uint64(r.first), uint64(r.last))
	}
	return w.buf
}

func (t *Topology) restoreSkips(r *reader) {
	if ahead := r.in; ahead.Len() == 0 || ahead.Uvarint() != 0 {
		return
	}
	r.byte()
	t.skips = skips{revision: r.uint(math.MaxUint64), usedIDs: r.id(), recoveries: r.uint(math.MaxUint64)}
	var previous queue.ID
	for range r.count() {
		one := idRange{r.id(), r.id()}
		if one.first <= previous || one.first > one.last || one.last > t.lastID {
			r.fail("skipped IDs out of order or out of range")
			return
		}
		t.skips.ranges, previous = append(t.skips.ranges, one), one.last
	}
	if t.skips.revision == 0 {
		r.fail("skipped IDs without a revision")
	}
}
