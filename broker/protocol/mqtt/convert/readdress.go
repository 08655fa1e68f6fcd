package convert

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue"
)

// Readdress updates the extensions of a message that was copied directly into a session's queue (see Direct), so that they name the given
// queue. For any other message, it returns e unchanged. The input must be valid and is never modified.
func (Converter) Readdress(e queue.Extensions, to queue.ID) (changed queue.Extensions) {
	var m Message
	original, _ := e.Get(queue.ExtensionMQTT)
	topic, clientID, ok := parseOriginal(original, &m)
	if !ok || m.Direct.Queue == 0 {
		return e
	}
	m.Topic, m.ClientID, m.Direct.Queue = string(topic), string(clientID), to
	for len(e) > 0 {
		length, n := binary.Uvarint(e[1:])
		tag, value := queue.ExtensionTag(e[0]), e[1+n:][:length]
		e = e[1+n+len(value):]
		if tag == queue.ExtensionMQTT {
			value = appendOriginal(nil, &m)
		}
		changed = changed.Append(tag, value)
	}
	return changed
}
