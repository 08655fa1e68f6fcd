package group

import (
	"fmt"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

// partialEntries is implemented by Entries that can read parts of an entry.
type partialEntries interface {
	OpenPayload(index uint64) (whole []byte, parts *log.Parts, fromDisk bool, err error)
	Consumed(index uint64, used, size int)
}

// messageFraming is about how many bytes a message takes in a batch besides its payload, exchange and routing key.
const messageFraming = 12

// readBatch calls read with either the whole batch of an entry or its parts. read returns how many of the batch's bytes it has used.
//
// If reading parts fails for any reason, read is called again with the whole batch. Only that read reports corruption and awaits a repair.
func (g *Group) readBatch(index uint64, read func(whole []byte, parts *log.Parts) (used int, err error)) (fromDisk bool, err error) {
	if entries, ok := g.entries.(partialEntries); ok {
		whole, parts, fromDisk, err := entries.OpenPayload(index)
		used, size := 0, len(whole)
		if parts != nil {
			size = parts.Size()
		}
		if err == nil {
			used, err = read(whole, parts)
		}
		if err == nil {
			if fromDisk {
				entries.Consumed(index, used, size)
			}
			return fromDisk, nil
		}
	}
	whole, fromDisk, err := g.payload(index)
	if err != nil {
		return false, fmt.Errorf("group %d: %w", g.id, err)
	}
	_, err = read(whole, nil)
	return fromDisk, err
}

// logMessage reads a message from its log entry.
func (g *Group) logMessage(ref queue.Ref) (m queue.Message, fromDisk bool, err error) {
	fromDisk, err = g.readBatch(ref.Index, func(whole []byte, parts *log.Parts) (used int, err error) {
		if parts != nil {
			m, err = g.reader.ReadPart(parts, ref.Ordinal)
		} else {
			m, err = g.reader.Read(whole, ref.Ordinal)
			m.SetEntrySize(len(whole))
		}
		return m.PayloadSize()/m.Ordinals() + len(m.Exchange) + len(m.RoutingKey) + messageFraming, err
	})
	return m, fromDisk, err
}

// logEncoded reads an encoded message from its log entry.
func (g *Group) logEncoded(ref queue.Ref) (encoded []byte, err error) {
	_, err = g.readBatch(ref.Index, func(whole []byte, parts *log.Parts) (used int, err error) {
		if parts != nil {
			encoded, err = queue.EncodedPart(parts, ref.Ordinal)
		} else {
			encoded, err = queue.EncodedMessage(whole, ref.Ordinal)
		}
		return len(encoded), err
	})
	return encoded, err
}
