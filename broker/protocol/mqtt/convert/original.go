package convert

import (
	"encoding/binary"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/varint"
)

// The value of the extension queue.ExtensionMQTT. uv is an unsigned varint.
//
//	flags u8 (3: QoS, 4: retain, 8: expires, 16: direct, 32: long topic)
//	topic and client ID, each u8 length and bytes; a long topic has a uv length, and needs level 4
//	[expiry time uv, Unix milliseconds] [direct: queue uv, subscription identifier uv]
//	MQTT 5.0 properties, up to the end
//
// A value with other flags was written by a later version, and is ignored in favor of the AMQP properties.
const (
	maskQoS       = 3
	flagRetain    = 4
	flagExpires   = 8
	flagDirect    = 16
	flagLongTopic = 32
	knownFlags    = 63
)

func appendOriginal(dst []byte, m *Message) []byte {
	at := len(dst)
	dst = append(dst, m.QoS)
	if len(m.Topic) > maxShortString {
		dst[at] |= flagLongTopic
		dst = binary.AppendUvarint(dst, uint64(len(m.Topic)))
	} else {
		dst = append(dst, byte(len(m.Topic)))
	}
	dst = append(dst, m.Topic...)
	dst = append(append(dst, byte(len(m.ClientID))), m.ClientID...)
	if m.Retain {
		dst[at] |= flagRetain
	}
	if !m.ExpiresAt.IsZero() {
		dst[at] |= flagExpires
		dst = binary.AppendUvarint(dst, uint64(m.ExpiresAt.UnixMilli()))
	}
	if m.Direct.Queue != 0 {
		dst[at] |= flagDirect
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(m.Direct.Queue)), uint64(m.Direct.SubscriptionID))
	}
	return append(dst, m.Properties...)
}

// parseOriginal decodes the extension's value into m. It returns the topic and client ID as bytes instead of storing them in m.
func parseOriginal(b []byte, m *Message) (topic, clientID []byte, ok bool) {
	if len(b) == 0 || b[0] > knownFlags || b[0]&maskQoS == 3 {
		return nil, nil, false
	}
	flags, r := b[0], varint.NewReader(b[1:])
	if flags&flagLongTopic != 0 {
		topic = r.Bytes()
	} else {
		topic = r.Take(uint64(r.Byte()))
	}
	clientID = r.Take(uint64(r.Byte()))
	m.QoS, m.Retain = flags&maskQoS, flags&flagRetain != 0
	if flags&flagExpires != 0 {
		m.ExpiresAt = time.UnixMilli(int64(r.Uvarint()))
	}
	if flags&flagDirect != 0 {
		m.Direct.Queue, m.Direct.SubscriptionID = queue.ID(r.Uvarint()), uint32(r.Uvarint())
	}
	m.Properties = r.Rest()
	return topic, clientID, !r.Failed() && len(topic) > 0 && len(topic) <= topicfilter.MaxTopicLength
}

// Readdress updates the extensions of a message that was copied directly into a session's queue (see Direct), so that they name the given
// queue. For any other message, it returns e unchanged. The input must be valid and is never modified.
func (Converter) Readdress(e queue.Extensions, to queue.ID) (changed queue.Extensions) {
	return readdress(e, func(queue.ID) queue.ID { return to })
}

// ShiftQueue is like Readdress, but adds shift to the ID of the queue that the message names.
func (Converter) ShiftQueue(e queue.Extensions, shift int64) queue.Extensions {
	return readdress(e, func(id queue.ID) queue.ID { return id + queue.ID(shift) })
}

func readdress(e queue.Extensions, to func(queue.ID) queue.ID) (changed queue.Extensions) {
	var m Message
	original, _ := e.Get(queue.ExtensionMQTT)
	topic, clientID, ok := parseOriginal(original, &m)
	if !ok || m.Direct.Queue == 0 {
		return e
	}
	m.Topic, m.ClientID, m.Direct.Queue = string(topic), string(clientID), to(m.Direct.Queue)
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
