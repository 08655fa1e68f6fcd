package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/level"
)

// Declaration is the latest declaration of a publisher reference. A stream refuses the reference's entries of any other generation.
type Declaration struct {
	Generation uint64 // 0 if the reference was never declared
	Node       string // the ServerID of the publisher's node, or empty if no publisher has this generation
	Epoch      uint64 // that node's process epoch
}

// DeclarePublisher starts a new generation of a publisher reference, which fences the earlier ones. Answer.Count is the new generation,
// or 0 if the command had no effect.
type DeclarePublisher struct {
	Queue     ID
	Reference string
	Node      string
	Epoch     uint64
	Replaces  uint64 // unless it is 0, the command has an effect only if this is the current generation
}

func (DeclarePublisher) command() {}

// Level returns the lowest level that supports the command.
func (DeclarePublisher) Level() uint64 { return level.Fourth }

func (c DeclarePublisher) stream() ID { return c.Queue }

func (c DeclarePublisher) appendTo(dst []byte) []byte {
	le := binary.LittleEndian
	dst = appendStreamName(appendStreamName(appendTag(dst, tagDeclarePublisher, c.Queue), c.Reference), c.Node)
	return le.AppendUint64(le.AppendUint64(dst, c.Epoch), c.Replaces)
}

func (r *reader) declarePublisher(q ID) DeclarePublisher {
	return DeclarePublisher{Queue: q, Reference: r.streamName(), Node: r.streamName(), Epoch: r.u64(), Replaces: r.u64()}
}

func (c DeclarePublisher) applyToStream(q *Queue, m moment) Answer {
	current := q.Declaration(c.Reference).Generation
	if !validStreamName(c.Reference) || (c.Replaces != 0 && c.Replaces != current) {
		return Answer{Status: Applied}
	}
	// With the log index, a reference that was evicted does not repeat a generation.
	d := Declaration{Generation: max(current+1, m.index), Node: c.Node, Epoch: c.Epoch}
	q.needStream().publishers.need(c.Reference).Declaration = d
	return Answer{Status: Applied, Count: d.Generation}
}

// Declaration returns the latest declaration of a publisher reference.
func (q *Queue) Declaration(reference string) Declaration {
	return q.streamOrEmpty().publishers.get(reference).Declaration
}
