package migrate

import (
	"encoding/binary"
	"errors"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// Headers that preserve the values that republishing would lose.
const (
	exchangeHeader = "x-migrated-exchange"
	offsetHeader   = "x-migrated-offset"
)

// rewriter readdresses each message so that it reaches exactly one queue in Warren.
//
// It normally uses a fanout exchange bound only to the target queue. That preserves the routing key, on which consumers and dead-letter
// exchanges depend. The original exchange would route the message to all bound queues again. The default exchange needs the queue name as
// the routing key and honors the CC header, so it is used only for messages that need no change.
type rewriter struct {
	queue, exchange string
	stream          bool
	offset          int64 // stream offset of the latest message
}

func (r *rewriter) rewrite(m *forward.Message) error {
	view, err := wire.ViewProperties(m.Properties)
	if err != nil {
		return err
	}
	_, hasCC := view.Header("CC")
	_, hasBCC := view.Header("BCC")
	direct := m.Exchange == "" && m.RoutingKey == r.queue && !hasCC && !hasBCC
	if direct && !m.Redelivered && !r.stream {
		return nil
	}
	p, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return err
	}
	if m.Redelivered { // these delivery count headers come from the source, and Warren counts from zero again
		p.DropHeader("x-delivery-count")
		p.DropHeader("x-acquired-count")
	}
	if r.stream {
		if r.offset, err = offsetOf(m.Properties); err != nil {
			return err
		}
		p.DropHeader(streamOffset)
		p.SetHeader(offsetHeader, binary.BigEndian.AppendUint64([]byte{'l'}, uint64(r.offset)))
	}
	if !direct {
		p.SetHeader(exchangeHeader, wire.AppendLongstr(nil, m.Exchange))
		m.Exchange = r.exchange
	}
	m.Properties, err = p.Join(nil)
	return err
}

func offsetOf(properties []byte) (int64, error) {
	view, err := wire.ViewProperties(properties)
	if err != nil {
		return 0, err
	}
	value, _ := view.Header(streamOffset)
	if offset, ok := topology.Integer(value); ok {
		return offset, nil
	}
	return 0, errors.New("a stream message has no " + streamOffset + " header")
}
