package backup

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// maxListItems limits the length of a list. A decoded item takes more memory than its encoding, so a record within the size limit could
// still cause a huge allocation.
const maxListItems = 1 << 20

// coder encodes or decodes the fields of a record. Each record lists its fields once for both directions, so encoding
// and decoding cannot diverge. Encoding never modifies the record.
type coder struct {
	in       varint.Reader // when decoding: the remaining input. It also records an invalid field in either direction.
	buf      []byte        // when encoding: the output so far
	rest     []byte        // when encoding: the record's last field, kept out of buf to avoid a copy
	version  uint32
	decoding bool
}

func (c *coder) require(ok bool) {
	if !ok {
		c.in.Fail()
	}
}

func number[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *coder, v *T) {
	if !c.decoding {
		c.buf = binary.AppendUvarint(c.buf, uint64(*v))
		return
	}
	u := c.in.Uvarint()
	if uint64(T(u)) != u {
		c.in.Fail()
		u = 0
	}
	*v = T(u)
}

func signed[T ~int64](c *coder, v *T) {
	u := uint64(*v<<1) ^ uint64(*v>>63)
	number(c, &u)
	if c.decoding {
		*v = T(u>>1) ^ -T(u&1)
	}
}

func (c *coder) flag(v *bool) {
	var u uint8
	if *v {
		u = 1
	}
	number(c, &u)
	if c.decoding {
		c.require(u <= 1)
		*v = u == 1
	}
}

func (c *coder) time(v *time.Time) {
	var nanos int64
	if !v.IsZero() {
		nanos = v.UnixNano()
	}
	signed(c, &nanos)
	if c.decoding {
		*v = (time.Time{})
		if nanos != 0 {
			*v = time.Unix(0, nanos)
		}
	}
}

// take returns the next n bytes of the input, or nil if n is 0.
func (c *coder) take(n uint64) []byte {
	if n == 0 {
		return nil
	}
	return c.in.Take(n)
}

func (c *coder) bytes(v *[]byte) {
	if c.decoding {
		*v = c.take(c.in.Uvarint())
	} else {
		c.buf = append(binary.AppendUvarint(c.buf, uint64(len(*v))), *v...)
	}
}

// fixed encodes or decodes exactly len(v) bytes.
func (c *coder) fixed(v []byte) {
	coded := v
	c.bytes(&coded)
	if c.decoding {
		c.require(len(coded) == len(v))
		copy(v, coded)
	}
}

func (c *coder) text(v *string) {
	if !c.decoding {
		c.buf = append(binary.AppendUvarint(c.buf, uint64(len(*v))), *v...)
	} else if b := c.in.Bytes(); *v != string(b) { // exchange names and routing keys often repeat, so reuse saves an allocation
		*v = string(b)
	}
}

// remainder encodes or decodes a field that extends to the end of the record.
func (c *coder) remainder(v *[]byte) {
	if c.decoding {
		*v = c.take(uint64(c.in.Len()))
	} else {
		c.rest = *v
	}
}

func list[T any](c *coder, v *[]T, item func(*coder, *T)) {
	n := uint64(len(*v))
	number(c, &n)
	c.require(n <= maxListItems)
	if c.decoding {
		c.require(n <= uint64(c.in.Len()))
		*v = nil
		if n > 0 && !c.in.Failed() {
			*v = make([]T, n)
		}
	}
	for i := range *v {
		item(c, &(*v)[i])
	}
}

func (h *Header) code(c *coder) {
	c.fixed(h.ID[:])
	c.time(&h.Created)
	c.text(&h.Cluster)
	c.text(&h.WarrenVersion)
	number(c, &h.Level)
	c.text(&h.VHost)
	c.text(&h.Queue)
	number(c, &h.EstimatedMessages)
	number(c, &h.EstimatedBytes)
	c.remainder(&h.Definitions)
}

func (q *Queue) code(c *coder) {
	c.text(&q.VHost)
	c.text(&q.Name)
	number(c, &q.Kind)
	c.flag(&q.Paused)
	c.time(&q.Captured)
	number(c, &q.NextSeq)
	number(c, &q.Queued)
	number(c, &q.Scheduled)
	number(c, &q.DeadLettered)
	c.countSince2(&q.DeduplicationRecords)
	c.require(KindQueue <= q.Kind && q.Kind <= KindHistory && 1 <= q.NextSeq && q.NextSeq <= math.MaxInt64)
	c.require(max(q.Queued, q.Scheduled, q.DeadLettered, q.DeduplicationRecords) < 1<<62) // the sum of the counts must not overflow
}

func (m *Message) code(c *coder) {
	if c.decoding {
		*m = Message{Message: queue.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey}}
	}
	number(c, &m.State)
	switch m.State {
	case Queued:
		number(c, &m.Seq)
	case Scheduled:
		signed(c, &m.Due)
		c.require(0 <= m.Due && m.Due <= queue.MaxDue)
	case DeadLettered:
		number(c, &m.Reason)
		c.time(&m.DeadLetteredAt)
		c.require(queue.Rejected <= m.Reason && m.Reason <= queue.DeliveryLimited)
	default:
		c.in.Fail()
	}
	c.time(&m.Enqueued)
	number(c, &m.Returned)
	number(c, &m.Failed)
	c.flag(&m.Delivered)

	signed(c, &m.TTL)
	c.flag(&m.HasPriority)
	number(c, &m.Priority)
	c.flag(&m.Died)
	number(c, &m.Hops)
	list(c, &m.Blind, (*coder).text)
	c.text(&m.Exchange)
	c.text(&m.RoutingKey)
	c.bytes((*[]byte)(&m.Extensions))
	c.bytes(&m.Properties)
	c.remainder(&m.Body)
	c.require(m.TTL >= queue.NoTTL && m.Validate() == nil)
	if c.version < Version2 {
		_, isEntry := m.Extensions.Get(queue.ExtensionStreamEntry)
		c.require(!isEntry)
	}
}

func (r *Retained) code(c *coder) {
	c.text(&r.VHost)
	c.text(&r.Topic)
	c.text(&r.ClientID)
	number(c, &r.QoS)
	c.time(&r.Stored)
	number(c, &r.Expiry)
	c.bytes(&r.Properties)
	c.remainder(&r.Payload)
	c.require(r.QoS <= 2)
}

func (s *Session) code(c *coder) {
	c.text(&s.VHost)
	c.text(&s.ClientID)
	c.text(&s.User)
	number(c, &s.Expiry)
	c.time(&s.Disconnected)
	c.flag(&s.HasQueue)
	list(c, &s.Shares, func(c *coder, share *mqttstate.Share) {
		c.text(&share.Name)
		c.text(&share.Filter)
		number(c, &share.Options)
		number(c, &share.ID)
	})
	s.codeExchanges(c)
}

func (o *Omitted) code(c *coder) {
	c.text(&o.VHost)
	c.text(&o.Name)
	c.text(&o.Reason)
}

func (t *Totals) code(c *coder) {
	for _, n := range []*uint64{&t.Queues, &t.Messages, &t.BodyBytes, &t.Retained, &t.Sessions, &t.Omitted} {
		number(c, n)
	}
	c.countSince2(&t.Checkpoints)
}

func (f *failure) code(c *coder) { c.text(&f.reason) }
