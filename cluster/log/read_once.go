package log

import (
	"errors"

	"github.com/hashicorp/raft"
)

var errNotBuffered = errors.New("the entry cannot be read into the caller's buffer")

// PayloadInto is like Payload, for a committed entry that is needed only once. It reads into buf, and does not fill the caches. The result
// is either in buf or immutable.
//
// If ok is false, the entry is larger than buf, arrived with a snapshot, or is unreadable. The caller must then use Payload or OpenPayload,
// which return the error and report corruption for repair.
func (g *Group) PayloadInto(index uint64, buf []byte) (payload []byte, ok bool) {
	e, _, err := g.bodyAgain(index, func(p location) (e raft.Log, fromDisk bool, err error) {
		if p.ingested { // Group.body may need two entries at once, and there is only one buffer
			return raft.Log{}, false, errNotBuffered
		}
		if e, ok := g.log.recent.get(p.key()); ok {
			g.log.stats.hits.Add(1)
			return e, false, nil
		}
		e, err = g.log.readInto(p, buf)
		return e, true, err
	})
	if err != nil || len(e.Data) > len(buf) {
		return nil, false
	}
	return e.Data, true
}

// readInto reads one entry into buf, and verifies its checksum.
func (l *Log) readInto(p location, buf []byte) (raft.Log, error) {
	l.stats.misses.Add(1)
	l.activity.reads.Begin()
	defer l.activity.reads.End()
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return raft.Log{}, err
	}
	defer l.files.release(p.seg)
	places, limit, err := p.seg.places(f, p, 1)
	if err != nil {
		return raft.Log{}, err
	}
	b, offset := make([]byte, headBytes), int64(places[0].offset)
	if err := readFull(f, b, offset); err != nil {
		return raft.Log{}, err
	}
	if h, ok := p.seg.entryHead(b, offset, p, limit); !ok || int(h.bodyBytes) > len(buf) {
		return raft.Log{}, errNotBuffered
	}
	return p.seg.entryInto(buf, f, b, offset, p, limit)
}
