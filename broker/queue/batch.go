package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/entryinfo"
	"github.com/warrenmq/warren/internal/varint"
)

// A batch is the payload of a log entry. All fixed-width numbers are little-endian; uv is a minimal unsigned varint.
// Every batch starts with two bytes:
//
//	version u8 = 1 | kind u8
//
// A publish batch (kind 1) holds messages and ends with a trailer for Apply:
//
//	head      version, kind, incarnation u64, epoch u64, seq u64
//	message   flags u8 (1: ttl, 2: priority, 4: died, 8: blind, 16: moves, 32: passed, 64: hops, 128: extensions),
//	          [ttl uv nanoseconds], [priority u8], [hops u8], [blind keys uv, each uv length and bytes],
//	          [extensions: uv length, not 0, and tagged values (extensions.go), of which a stamp (producers.go) is the first],
//	          then exchange, routing key, properties, body: each uv length and bytes
//	trailer   count u32, offset u32 of each message by ordinal,
//	          sections u32, each: queues u32, ids u64 ascending, count u32, bytes u64,
//	          flags u8 (1: timed, 2: ranked, 4: stamped, 8: scheduled, 16: moves, 32: checked, 64: sequenced, 128: extended)
//	last      offset of the trailer u32
//
// Builder stores the messages in the order of their ordinals, so that each section is contiguous. Readers must not depend on that: very
// large batches, and those of earlier releases, are in arrival order. A sub-batch (stream_entry.go) is stored once, with several ordinals.
//
// Extensions exist from level 2. All message flags are in use, so further fields are extensions.
//
// A control batch (kind 2) is a list of commands, see control.go. A mixed batch (kind 3) holds both, see mixedHead.
const (
	batchVersion = 1

	kindPublish = 1
	kindControl = 2
	kindMixed   = 3

	publishHead  = 2 + 8 + 8 + 8
	sectionBytes = 4 + 4 + 8 + 1 // excluding the queue IDs

	hasTTL        = 1
	hasPriority   = 2
	hasDied       = 4
	hasBCC        = 8
	hasMoves      = 16
	hasPassed     = 32
	hasHops       = 64
	hasExtensions = 128

	inheritedFlags = hasTTL | hasPriority | hasMoves | hasExtensions // a section has each of these flags if any of its messages does
	hasStamps      = 4                                               // section flag only
	hasDueTimes    = 8                                               // section flag only; requires level 3
	hasChecks      = 32                                              // section flag only; requires level 3
	hasSequences   = 64                                              // section flag only; requires level 4
	sectionFlags   = inheritedFlags | hasStamps | hasDueTimes | hasChecks | hasSequences
)

// sectionFlagsOf returns the flags that a section inherits from a message.
func sectionFlagsOf(messageFlags byte, stamped, checked bool, e Extensions) byte {
	flags := messageFlags & inheritedFlags
	if stamped {
		flags |= hasStamps
	}
	if checked {
		flags |= hasChecks
	}
	if len(e) == 0 {
		return flags
	}
	if e.dueTag() != 0 {
		flags |= hasDueTimes
	}
	if e.entryFlags()&entryinfo.HasPublisher != 0 {
		flags |= hasSequences
	}
	return flags
}

// MaxBatchBytes is the maximum batch size, imposed by the 32-bit offsets. In practice, batches are sealed at much smaller sizes. Users of
// Builder must enforce their own message size limit.
const MaxBatchBytes = 1 << 31

var (
	// ErrMalformed means that a batch or snapshot is not validly encoded.
	ErrMalformed = errors.New("queue: malformed encoding")
	// ErrVersion means that a batch or snapshot was written by a newer version of this package.
	ErrVersion = errors.New("queue: data was written by a newer version")
)

func malformed(what string) error { return fmt.Errorf("%w: %s", ErrMalformed, what) }

// kindOf validates the two-byte batch header and returns the batch kind.
func kindOf(batch []byte) (byte, error) {
	switch {
	case len(batch) < 2:
		return 0, malformed("no batch head")
	case batch[0] > batchVersion:
		return 0, fmt.Errorf("%w: batch version %d, supported up to %d", ErrVersion, batch[0], batchVersion)
	case batch[0] != batchVersion:
		return 0, malformed("batch version 0")
	}
	return batch[1], nil
}

// reader adds the decoders of this package to a strict varint.Reader. Callers must check Failed when they finish.
type reader struct {
	varint.Reader
	vhost string // the last virtual host name read, reused to save allocations

	promoted map[ID]*promotedPosition // from the head of a snapshot, until its queues are read
}

func newReader(b []byte) reader { return reader{Reader: varint.NewStrictReader(b)} }

// IsPublish reports whether a batch consists of messages, without commands other than Presettle.
func IsPublish(batch []byte) bool { return isKind(batch, kindPublish) || isPresettledPublish(batch) }

// IsControl reports whether a batch consists of commands, without messages.
func IsControl(batch []byte) bool { return isKind(batch, kindControl) }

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
