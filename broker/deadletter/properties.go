package deadletter

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// waited marks a message's delay as elapsed, as RabbitMQ's delayed message plugin does: it negates x-delay, stores the value as an int32,
// and sorts the headers by name. Unlike the plugin, it uses an int64 if the value would overflow.
func waited(headers []wire.Entry, ms int64) []wire.Entry {
	value := binary.BigEndian.AppendUint32([]byte{'I'}, uint32(int32(-ms)))
	if int64(int32(-ms)) != -ms {
		value = binary.BigEndian.AppendUint64([]byte{'l'}, uint64(-ms))
	}
	headers = append(without(headers, "x-delay"), wire.Entry{Key: "x-delay", Value: value})
	slices.SortStableFunc(headers, func(a, b wire.Entry) int { return cmp.Compare(a.Key, b.Key) })
	return headers
}

// withoutModifiedDelay removes any x-delay annotation set by an AMQP 1.0 "modified" outcome. The broker marks an elapsed delay by negating
// the x-delay header, and the annotation would override that header and hide the mark.
func withoutModifiedDelay(e queue.Extensions) queue.Extensions {
	var kept queue.Annotations
	for name, value := range e.Annotations().All() {
		if string(name) != "x-delay" {
			kept = kept.Append(name, value)
		}
	}
	return e.WithAnnotations(kept)
}
