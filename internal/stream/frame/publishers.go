package frame

import (
	"encoding/binary"
	"math"
)

// DeclarePublisher adds a publisher. A nonempty reference turns on deduplication.
type DeclarePublisher struct {
	Publisher uint8
	Reference string
	Stream    string
}

func (*DeclarePublisher) Key() Key { return KeyDeclarePublisher }

func (m *DeclarePublisher) fields(c *coder) {
	number(c, &m.Publisher)
	text(c, &m.Reference)
	text(c, &m.Stream)
}

// DeletePublisher removes a publisher.
type DeletePublisher struct{ Publisher uint8 }

func (*DeletePublisher) Key() Key          { return KeyDeletePublisher }
func (m *DeletePublisher) fields(c *coder) { number(c, &m.Publisher) }

// PublishConfirm confirms entries by their publishing IDs.
type PublishConfirm struct {
	Publisher uint8
	IDs       []uint64
}

func (*PublishConfirm) Key() Key { return KeyPublishConfirm }

func (m *PublishConfirm) fields(c *coder) {
	number(c, &m.Publisher)
	list(c, &m.IDs, math.MaxInt32, number[uint64])
}

// PublishError reports entries that were not confirmed.
type PublishError struct {
	Publisher uint8
	Failures  []Failure
}

func (*PublishError) Key() Key { return KeyPublishError }

func (m *PublishError) fields(c *coder) {
	number(c, &m.Publisher)
	list(c, &m.Failures, math.MaxInt32, failure)
}

// QueryPublisherSequence asks for the highest publishing ID that is stored for a reference.
type QueryPublisherSequence struct {
	Reference string
	Stream    string
}

func (*QueryPublisherSequence) Key() Key { return KeyQueryPublisherSequence }

func (m *QueryPublisherSequence) fields(c *coder) {
	text(c, &m.Reference)
	text(c, &m.Stream)
}

// QueryPublisherSequenceResponse has the publishing ID, or 0 for an unknown reference.
type QueryPublisherSequenceResponse struct {
	Code     Code
	Sequence uint64
}

func (*QueryPublisherSequenceResponse) Key() Key { return KeyQueryPublisherSequence | ResponseBit }

func (m *QueryPublisherSequenceResponse) fields(c *coder) {
	number(c, &m.Code)
	number(c, &m.Sequence)
}

// Failure is the error of one entry.
type Failure struct {
	ID   uint64
	Code Code
}

func failure(c *coder, f *Failure) {
	number(c, &f.ID)
	number(c, &f.Code)
}

// AppendConfirm appends a PublishConfirm frame. Unlike Append, it does not allocate.
func AppendConfirm(dst []byte, publisher uint8, ids []uint64) []byte {
	b := binary.BigEndian.AppendUint32(append(begin(dst, KeyPublishConfirm, 1), publisher), uint32(len(ids)))
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	return finish(b, len(dst))
}
