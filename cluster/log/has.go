package log

import (
	"errors"
	"sort"
	"time"

	"github.com/hashicorp/raft"
)

// Has reports whether Body would find an entry. It does not read the body. If compaction has left gaps in the entry's range, Has reads the
// segment's footer and may wait for a file descriptor. An unreadable entry counts as missing.
func (g *Group) Has(index uint64) bool {
	for {
		err := g.retryIfCompacted(func() error { return g.find(index) })
		if !NoDescriptor(err) {
			return err == nil
		}
		g.log.warnNoDescriptor(err) // keep trying, because returning false would report the entry as lost
		select {
		case <-g.log.ended:
			return true // the log is stopping; returning false would wrongly report the entry as lost
		case <-time.After(descriptorRetry):
		}
	}
}

func (g *Group) find(index uint64) error {
	for n := 0; ; n++ {
		p, ok, err := g.locateIngested(index, n)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		if err := g.log.holds(p); !errors.Is(err, raft.ErrLogNotFound) {
			return err
		}
	}
	g.mu.RLock()
	gapless := g.inGaplessExtentLocked(index)
	g.mu.RUnlock()
	if gapless {
		return nil
	}
	p, err := g.locate(index, true)
	if err != nil {
		return err
	}
	return g.log.holds(p)
}

// inGaplessExtentLocked reports whether an entry lies in an index range from which compaction has removed nothing.
func (g *Group) inGaplessExtentLocked(index uint64) bool {
	if g.corrupt != nil || index > g.last {
		return false
	}
	i := sort.Search(len(g.extents), func(i int) bool { return g.extents[i].last >= index })
	return i < len(g.extents) && g.extents[i].first <= index && !g.extents[i].span
}

// holds checks that the segment's index lists the entry at p.
func (l *Log) holds(p location) error {
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return err
	}
	defer l.files.release(p.seg)
	_, _, err = p.seg.places(f, p, 1)
	return err
}
