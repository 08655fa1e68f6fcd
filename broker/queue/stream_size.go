package queue

import "github.com/warrenmq/warren/broker/level"

// A stream records one size for each run and segment. Retention, segment limits, statistics and storage quotas all use it.
//
// Below level 5, it is the size of the bodies. From level 5, a message counts with all its encoded bytes in the log, including its
// properties, headers and routing key. An entry of the stream protocol still counts with its Body, which is the whole message as it was
// published. A recorded size never changes, so raising the level cannot push a stream over its limit.
//
// Messages from a backup count with their bodies at every level. A backup does not say how its source counted each message, and a larger
// size would make retention remove messages that the source kept. A StreamCopy keeps appending, so its messages count like published ones.

// recordedSize returns the size of a new run with the messages [i, j) of a section, whose bodies have the given size. Messages that arrive
// before the queue's settings count with their bodies, because the queue may not be a stream.
func (q *Queue) recordedSize(m moment, l *load, i, j uint32, bodies uint64) uint64 {
	if !q.settings.Stream || m.level < level.Fifth || l.fromBackup {
		return bodies
	}
	return max(l.wholeSize(i, j, bodies), uint64(j-i)) // empty entries must fill a segment too, or they would never expire
}

// wholeSize returns the size of the messages [i, j) of the section, including everything besides their bodies. It decodes only the last
// one, unless the section mixes protocols or is not contiguous.
func (l *load) wholeSize(i, j uint32, bodies uint64) (size uint64) {
	s := l.section
	l.readOwners()
	if l.entries == s.Count {
		return bodies
	}
	p, err := openPublish(l.batch)
	if err != nil {
		return bodies // not expected: leaders check batches with Verify before proposing them
	}
	if l.entries == 0 && !s.interleaved {
		size, i = uint64(max(p.offset(s.First+j-1)-p.offset(s.First+i), 0)), j-1
	}
	for ; i < j; i += p.sameMessage(s, i) {
		switch m, err := p.message(s.First + i); {
		case err != nil:
			return bodies
		case m.Extensions.hasStreamEntry():
			size += uint64(len(m.Body))
		default:
			size += uint64(m.end - p.offset(s.First+i))
		}
	}
	return size
}

func (e Extensions) hasStreamEntry() bool {
	_, ok := e.Get(ExtensionStreamEntry)
	return ok
}

// markInterleaved sets Section.interleaved unless the batch stores its sections one after the other.
func (p *publishBatch) markInterleaved(sections []Section) {
	for i := 1; i < len(sections); i++ {
		if first := sections[i].First; p.offset(first) < p.offset(first-1) {
			for n := range sections {
				sections[n].interleaved = true
			}
			return
		}
	}
}
