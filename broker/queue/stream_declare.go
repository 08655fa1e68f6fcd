package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// Declaration is the latest declaration of a publisher reference: its Generation, and the Node and process Epoch of its publisher.
type Declaration = tracking.Declaration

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
	dst = tracking.AppendName(tracking.AppendName(appendTag(dst, tagDeclarePublisher, c.Queue), c.Reference), c.Node)
	return le.AppendUint64(le.AppendUint64(dst, c.Epoch), c.Replaces)
}

func (r *reader) declarePublisher(q ID) DeclarePublisher {
	return DeclarePublisher{
		Queue: q, Reference: tracking.ReadName(&r.Reader), Node: tracking.ReadName(&r.Reader), Epoch: r.Uint64(), Replaces: r.Uint64(),
	}
}

func (c DeclarePublisher) applyToStream(q *Queue, m moment) Answer {
	current := q.Declaration(c.Reference).Generation
	if !tracking.ValidName(c.Reference) || (c.Replaces != 0 && c.Replaces != current) {
		return Answer{Status: Applied}
	}
	// With the log index, a reference that was evicted does not repeat a generation.
	d := Declaration{Generation: max(current+1, m.index), Node: c.Node, Epoch: c.Epoch}
	q.needStream().publishers.Need(c.Reference).Declaration = d
	return Answer{Status: Applied, Count: d.Generation}
}

// Declaration returns the latest declaration of a publisher reference.
func (q *Queue) Declaration(reference string) Declaration {
	return q.streamOrEmpty().publishers.Get(reference).Declaration
}
