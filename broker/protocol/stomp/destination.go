package stomp

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"strings"
)

// destinationKind is the type of a destination, spelled as in RabbitMQ's errors.
type destinationKind string

const (
	kindQueue      destinationKind = "queue"       // declared on first use
	kindAMQQueue   destinationKind = "amqqueue"    // must exist
	kindReplyQueue destinationKind = "reply_queue" // the queue must exist; its name may contain slashes
	kindTempQueue  destinationKind = "temp_queue"  // valid only in reply-to
	kindTopic      destinationKind = "topic"
	kindExchange   destinationKind = "exchange"
)

const (
	tempQueuePrefix  = "/temp-queue/"
	replyQueuePrefix = "/reply-queue/"
)

// destinationPrefixes lists the valid destination prefixes. Their spelling and order match RabbitMQ's error messages.
var destinationPrefixes = [...]struct {
	prefix string
	kind   destinationKind
}{
	{"/temp-queue", kindTempQueue},
	{"/exchange", kindExchange},
	{"/topic", kindTopic},
	{"/queue", kindQueue},
	{"/amq/queue", kindAMQQueue},
	{replyQueuePrefix, kindReplyQueue},
}

// maxNameSize limits the length of queue names, exchange names, routing keys, property values and header names. AMQP 0-9-1 encodes these
// lengths in one byte.
const maxNameSize = 255

// destination is a parsed destination header.
type destination struct {
	kind     destinationKind
	exchange string // empty for queue destinations
	key      string // the routing key, or the name of the queue
}

// parseDestination parses a destination header. A /topic destination resolves to the exchange named by topicExchange.
func parseDestination(text, topicExchange string) (destination, error) {
	if text == "" {
		return destination{}, rejectf("Invalid destination", "Destination cannot be blank")
	}
	if !strings.Contains(text, "/") {
		return destination{kind: kindQueue, key: text}.decoded()
	}
	for _, p := range destinationPrefixes {
		rest := strings.TrimPrefix(text, strings.TrimSuffix(p.prefix, "/"))
		if !strings.HasPrefix(text, p.prefix) || (rest != "" && rest[0] != '/') {
			continue
		}
		d := destination{kind: p.kind, key: strings.TrimPrefix(rest, "/")}
		valid := d.key != ""
		if d.kind == kindExchange {
			d.exchange, d.key, _ = strings.Cut(d.key, "/")
			valid = d.exchange != ""
		}
		if !valid || (d.kind != kindReplyQueue && strings.Contains(d.key, "/")) {
			return destination{}, rejectf("Invalid destination", "'%s' is not a valid %s destination\n", rest, d.kind)
		}
		d, err := d.decoded()
		if d.kind == kindTopic {
			d.exchange = topicExchange
		}
		return d, err
	}
	var known []string
	for _, p := range destinationPrefixes {
		known = append(known, p.prefix)
	}
	return destination{}, rejectf("Unknown destination", "'%s' is not a valid destination.\nValid destination types are: %s.\n", text, strings.Join(known, ", "))
}

// decoded returns d with %2F unescaped. RabbitMQ decodes no other escape sequence.
func (d destination) decoded() (destination, error) {
	d.exchange, d.key = strings.ReplaceAll(d.exchange, "%2F", "/"), strings.ReplaceAll(d.key, "%2F", "/")
	if n := max(len(d.exchange), len(d.key)); n > maxNameSize {
		return d, rejectf("Invalid destination", "A name in the destination has %d bytes; the limit is %d.\n", n, maxNameSize)
	}
	return d, nil
}

// ownsQueue reports whether a subscription to d gets a queue of its own.
func (d destination) ownsQueue() bool { return d.kind == kindTopic || d.kind == kindExchange }

// appendDestination appends the destination header's value for a delivered message.
func appendDestination(dst []byte, exchange, key string) []byte {
	switch exchange {
	case "":
		dst = append(dst, "/queue"...)
	case "amq.topic":
		dst = append(dst, "/topic"...)
	default:
		dst = appendSegment(append(dst, "/exchange"...), exchange)
		if key == "" {
			return dst
		}
	}
	return appendSegment(dst, key)
}

func appendSegment(dst []byte, s string) []byte {
	const hex = "0123456789ABCDEF"
	dst = append(dst, '/')
	for i := range len(s) {
		if c := s[i]; c == '/' || c == '%' || c < ' ' || c > 127 {
			dst = append(dst, '%', hex[c>>4], hex[c&15])
		} else {
			dst = append(dst, c)
		}
	}
	return dst
}

// appendReplyTo converts an AMQP reply-to property to a STOMP destination and appends it. A plain name gets the reply queue prefix.
func appendReplyTo(dst, replyTo []byte) []byte {
	for _, p := range destinationPrefixes {
		if p.kind != kindTempQueue && len(replyTo) >= len(p.prefix) && string(replyTo[:len(p.prefix)]) == p.prefix {
			return append(dst, replyTo...)
		}
	}
	return append(append(dst, replyQueuePrefix...), replyTo...)
}

// subscriptionQueueName returns the name of a subscription's queue. The name is the same as in RabbitMQ, so imported durable subscriptions
// keep working. It contains a hash of the tuple {key, id} in Erlang's external term format.
func subscriptionQueueName(key, id string) string {
	const version, smallTuple, emptyList, str = 131, 104, 106, 107
	term := []byte{version, smallTuple, 2}
	for _, s := range [...]string{key, id} {
		if s == "" {
			term = append(term, emptyList)
		} else {
			term = append(binary.BigEndian.AppendUint16(append(term, str), uint16(len(s))), s...)
		}
	}
	sum := md5.Sum(term)
	return "stomp-subscription-" + base64.RawURLEncoding.EncodeToString(sum[:])
}
