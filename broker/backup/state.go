package backup

import (
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/workerstate"
)

// MaxRecordIDs is the maximum number of entries in a Window or Stamps record, and in each list of a Tracking record.
const MaxRecordIDs = 4096

// Window holds some of the message IDs in a deduplication window of the preceding Queue. A large window spans several records, with the
// newest record first. It needs Version2.
type Window struct {
	ExchangeSerial uint64 // the exchange's serial number in the source cluster; 0 for the queue's own window
	Exchange       string // exchange name; empty for the queue's own window, or if the exchange no longer deduplicates
	Header         string // the header that the IDs came from; empty for the default
	Entries        []byte // as in queue.WindowPart
}

// Stamps lists inbound MQTT QoS 2 messages that the preceding Queue has stored. It needs Version2.
type Stamps struct{ Stored []queue.StoredStamp }

// Tracking holds some of the stored offsets and named publishers of the preceding stream. It needs Version2.
type Tracking struct {
	Offsets    []queue.NamedValue
	Publishers []queue.NamedValue // the highest publishing IDs, least recently used first
}

// Checkpoint is the progress of a shovel or a federation link. It needs Version2.
type Checkpoint struct {
	workerstate.Key
	// StreamVHost and Stream name a shovel's source stream. They are set only for a stream in the same cluster.
	StreamVHost, Stream string
	Data                []byte
}

func (*Window) recordType() recordType     { return typeWindow }
func (*Stamps) recordType() recordType     { return typeStamps }
func (*Tracking) recordType() recordType   { return typeTracking }
func (*Checkpoint) recordType() recordType { return typeCheckpoint }

func (w *Window) code(c *coder) {
	number(c, &w.ExchangeSerial)
	c.text(&w.Exchange)
	c.text(&w.Header)
	c.remainder(&w.Entries)
	c.require(c.version >= Version2 && len(w.Entries)%queue.WindowEntryBytes == 0 && len(w.Entries) <= MaxRecordIDs*queue.WindowEntryBytes)
}

func (s *Stamps) code(c *coder) {
	list(c, &s.Stored, func(c *coder, stamp *queue.StoredStamp) {
		c.fixed(stamp.Producer[:])
		number(c, &stamp.Number)
	})
	c.require(c.version >= Version2 && len(s.Stored) <= MaxRecordIDs)
}

func (t *Tracking) code(c *coder) {
	for _, values := range []*[]queue.NamedValue{&t.Offsets, &t.Publishers} {
		list(c, values, func(c *coder, v *queue.NamedValue) {
			c.text(&v.Name)
			number(c, &v.Value)
			c.require(v.Name != "" && len(v.Name) <= queue.MaxStreamName)
		})
		c.require(c.version >= Version2 && len(*values) <= MaxRecordIDs)
	}
}

func (p *Checkpoint) code(c *coder) {
	c.text((*string)(&p.Kind))
	c.text(&p.VHost)
	c.text(&p.Name)
	c.text(&p.StreamVHost)
	c.text(&p.Stream)
	c.remainder(&p.Data)
	c.require(c.version >= Version2 && len(p.Data) <= workerstate.MaxCheckpointBytes)
	c.require(p.Kind == workerstate.Shovel || p.Kind == workerstate.Federation)
}

// countSince2 encodes or decodes a count that was added in format version 2.
func (c *coder) countSince2(n *uint64) {
	if c.version >= Version2 {
		number(c, n)
	} else {
		c.require(*n == 0)
	}
}

func (s *Session) codeExchanges(c *coder) {
	const absent, withoutReplay, withReplay = 0, 1, 2
	var form uint8
	if s.Exchanges != nil {
		form = withoutReplay
		if len(s.Exchanges.Replay) > 0 {
			form = withReplay
		}
	}
	if c.version < Version2 {
		c.require(form == absent)
		return
	}
	number(c, &form)
	c.require(form <= withReplay)
	if form == absent {
		return
	}
	if c.decoding {
		s.Exchanges = new(mqttstate.Exchanges)
	}
	x := s.Exchanges
	c.fixed(x.Producer[:])
	number(c, &x.NextNumber)
	list(c, &x.Inbound, func(c *coder, in *mqttstate.Inbound) {
		number(c, &in.PacketID)
		number(c, &in.Number)
	})
	list(c, &x.Released, func(c *coder, d *mqttstate.Delivery) { number(c, &d.Seq) })
	list(c, &x.Pinned, func(c *coder, p *mqttstate.Pinned) {
		number(c, &p.Seq)
		number(c, &p.QoS)
	})
	if form == withReplay {
		list(c, &x.Replay, func(c *coder, n *mqttstate.ReplayNote) {
			number(c, &n.Number)
			c.text(&n.Data)
		})
		c.require(len(x.Replay) > 0)
	}
	c.require(x.Validate() == nil)
}

// WriteSupported is like Write, but drops a queue's deduplication state instead of failing if the format version cannot store it.
func (w *Writer) WriteSupported(r Record) error {
	if w.coder.version >= Version2 {
		return w.Write(r)
	}
	switch r := r.(type) {
	case *Window, *Stamps, *Tracking:
		return w.err
	case *Queue:
		section := *r
		section.DeduplicationRecords = 0
		return w.Write(&section)
	}
	return w.Write(r)
}
