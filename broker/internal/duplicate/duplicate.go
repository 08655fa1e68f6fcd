// Package duplicate marks a message as a possible duplicate where the redelivered flag is not available: in a stream, and in a message
// that has yet to enter the queue that delivers it. The body and all other properties stay as they are.
package duplicate

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// Header has the value true in a marked message. AMQP 1.0 clients and stream clients see it as a message annotation.
const Header = "x-possible-duplicate"

// Mark returns m with the header. It does not modify the bytes of m. A sub-batch needs Split first.
// A message is returned unchanged if it has no room for another header, or if it is a stream entry that is not valid AMQP 1.0.
func Mark(m queue.Message) queue.Message {
	if streamentry.Is(&m) {
		if !m.IsSubBatch() {
			m.Body = annotate(m.Body)
		}
		return m
	}
	p, err := wire.SplitProperties(m.Properties)
	if err != nil {
		return m
	}
	if p.DropHeader(Header); len(p.Headers) >= wire.TableEntriesMax {
		return m
	}
	p.SetHeader(Header, []byte{'t', 1})
	if properties, err := p.Join(nil); err == nil {
		m.Properties = properties
	}
	return m
}

// annotate adds the annotation to an encoded AMQP 1.0 message.
func annotate(encoded []byte) []byte {
	s, err := wire10.ScanMessage(encoded)
	if err != nil {
		return encoded
	}
	var old wire10.Raw
	if s.MessageAnnotations != nil {
		if _, old, _, err = wire10.NextSection(s.MessageAnnotations); err != nil {
			return encoded
		}
	}
	start := len(s.Header) + len(s.DeliveryAnnotations)
	out, mark := wire10.BeginMap(wire10.AppendDescriptor(slices.Clone(encoded[:start]), wire10.CodeMessageAnnotations))
	out, pairs := wire10.AppendBool(wire10.AppendSymbol(out, Header), true), 1
	entries := old.Map()
	for key, value, ok := entries.Next(); ok; key, value, ok = entries.Next() {
		if name, _ := key.Text(); string(name) != Header {
			out, pairs = append(append(out, key...), value...), pairs+1
		}
	}
	return append(wire10.EndMap(out, mark, pairs), encoded[start+len(s.MessageAnnotations):]...)
}

// Split returns the messages of a sub-batch as uncompressed entries with its filter value. They have no publisher, because they would
// share one publishing ID. Any other message, and a sub-batch that cannot be read, is returned as the only element.
func Split(m queue.Message) []queue.Message {
	var batch queue.StreamEntry
	if !m.Extensions.StreamEntry(&batch) || batch.Records == 0 {
		return []queue.Message{m}
	}
	var opener streamentry.Opener
	list, single := make([]queue.Message, opener.Load(&m)), queue.StreamEntry{Filter: batch.Filter, HasFilter: batch.HasFilter}
	extensions := single.AppendTo(slices.Clip(m.Extensions.Without(queue.ExtensionStreamEntry)))
	for i := range list {
		record, ok := opener.Encoded(i)
		if !ok {
			return []queue.Message{m}
		}
		list[i] = m
		list[i].Body, list[i].Extensions = record, extensions
	}
	return list
}
