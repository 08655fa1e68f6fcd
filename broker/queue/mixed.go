package queue

import (
	"encoding/binary"
	"slices"
)

// A mixed batch (kind 3) holds commands and the messages appended by those commands. It requires level 3. The encoding is:
//
//	version, kind, length of the control batch u32, the control batch, a publish batch
//
// The embedded publish batch has no session and takes effect only through the commands. Its messages are read, compacted and transferred in
// the usual way.
//
// From level 4, the publish batch may instead belong to a session. It is then applied as a Publish after the commands; see JoinPublish.
const mixedHead = 2 + 4

// Carried holds the messages that are stored together with commands in a mixed batch. The zero value has no messages.
type Carried struct {
	Sections []Section

	batch []byte
}

// carrier is a command that can come with messages, which are stored beside it in a mixed batch. Mixed batches require level 3, so every
// carrier must require it too. In a plain control batch, a carrier has no messages.
type carrier interface {
	// carry returns a copy of the command with the messages attached.
	carry(Carried) Command
	// carried returns the messages that were attached by the carry method.
	carried() Carried
}

func isCarrier(c Command) bool {
	_, ok := c.(carrier)
	return ok
}

// SealCarried finishes the batch for use with EncodeMixed, and resets the Builder.
func (b *Builder) SealCarried() []byte { return b.Seal(Session{}, 1) }

// EncodeMixed encodes commands together with a message batch from Builder.SealCarried. At least one command must use the
// messages. If messages is empty, the result is a control batch.
func EncodeMixed(messages []byte, cs ...Command) []byte {
	control := EncodeCommands(cs...)
	if len(messages) == 0 {
		return control
	}
	return joinBatches(control, messages)
}

// JoinPublish returns one batch with the effect of a control batch followed by a session's publish batch. The result requires level 4. It
// is nil if the batches are of other kinds.
func JoinPublish(control, publish []byte) []byte {
	if !isKind(control, kindControl) || !hasSession(publish) {
		return nil
	}
	return joinBatches(control, publish)
}

// hasSession reports whether batch is the publish batch of a session.
func hasSession(batch []byte) bool {
	if !isKind(batch, kindPublish) || len(batch) < publishHead {
		return false
	}
	head := newReader(batch[2:publishHead])
	return Session{Incarnation: head.Uint64(), Epoch: head.Uint64()} != Session{}
}

func joinBatches(control, messages []byte) []byte {
	dst := append(make([]byte, 0, mixedHead+len(control)+len(messages)), batchVersion, kindMixed)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(control)))
	return append(append(dst, control...), messages...)
}

// splitMixed returns the control batch and the publish batch of a mixed batch.
func splitMixed(batch []byte) (control, messages []byte, err error) {
	r := newReader(batch[2:])
	control = r.Take(uint64(r.Uint32()))
	if r.Failed() || len(batch) > MaxBatchBytes || !isKind(control, kindControl) || !isKind(r.Rest(), kindPublish) {
		return nil, nil, malformed("parts of a mixed batch")
	}
	return control, r.Rest(), nil
}

func isKind(batch []byte, want byte) bool {
	kind, err := kindOf(batch)
	return err == nil && kind == want
}

// openCarried decodes the sections of a batch produced by Builder.SealCarried.
func openCarried(messages []byte) (Carried, error) {
	p, err := openPublish(messages)
	if err != nil {
		return Carried{}, err
	}
	c, err := p.command()
	if err != nil {
		return Carried{}, err
	}
	if c.Session != (Session{}) || c.Seq != 1 {
		return Carried{}, malformed("session in a mixed batch")
	}
	return Carried{Sections: c.Sections, batch: p.batch}, nil
}

func decodeMixed(batch []byte) ([]Command, error) {
	control, messages, err := splitMixed(batch)
	if err != nil {
		return nil, err
	}
	commands, err := decodeControl(newReader(control[2:]))
	if err != nil {
		return nil, err
	}
	if hasSession(messages) && !slices.ContainsFunc(commands, isCarrier) {
		publish, err := Decode(messages)
		if err != nil {
			return nil, err
		}
		return append(commands, publish...), nil
	}
	carried, err := openCarried(messages)
	if err != nil {
		return nil, err
	}
	used := false
	for i, c := range commands {
		if c, ok := c.(carrier); ok {
			commands[i], used = c.carry(carried), true
		}
	}
	if !used {
		return nil, malformed("no command uses the messages of a mixed batch")
	}
	return commands, nil
}

// CarriedMessages returns the number of messages in a mixed batch, given the batch's decoded commands. Each message counts once per target
// queue. The result is 0 for other kinds of batch.
func CarriedMessages(commands []Command) (n uint64) {
	for _, c := range commands {
		if c, ok := c.(carrier); ok {
			for _, s := range c.carried().Sections {
				n += uint64(s.Count) * uint64(len(s.Queues))
			}
			return n
		}
	}
	return 0
}

// eachCarried calls f for each target queue of each section in c, skipping missing queues. The callback may modify the queue.
func (s *State) eachCarried(c Carried, f func(q *Queue, l *load)) {
	for i := range c.Sections {
		s.load.open(c.batch, &c.Sections[i])
		for _, id := range c.Sections[i].Queues {
			s.on(id, func(q *Queue) uint64 {
				f(q, &s.load)
				s.touch(q)
				return 0
			})
		}
	}
	s.load.open(nil, nil) // drop the reference to the batch, so that its memory can be freed
}

// publishCarried appends the messages in c to their queues and returns the number of dropped duplicates. It does not enforce limits,
// because the caller has already checked them or reserved capacity. Even a queue that is sealed for deletion stores the messages, because
// the deletion may still be canceled.
func (s *State) publishCarried(m moment, c Carried) (duplicates uint64) {
	var out outcome
	m.admitted = true
	s.eachCarried(c, func(q *Queue, l *load) { q.publish(m, l, &out) })
	return out.duplicates
}
