package convert

import (
	"strings"

	"github.com/warrenmq/warren/broker/topicfilter"
)

// RoutingKey returns RabbitMQ's routing key for a topic or topic filter: "/" becomes "." and "+" becomes "*". Topic permissions are checked
// against this key.
func (c Converter) RoutingKey(topic string) string {
	return translate(c.escapeSparkplug(topic), "/+", ".*")
}

// BindingKey returns the key with which a topic filter is bound. It swaps "/" and ".", and turns "+" into "*". Each topic level thus maps
// to exactly one word, even if the level contains dots. A topic with dots is routed with both its BindingKey and its RoutingKey.
func (c Converter) BindingKey(topic string) string {
	return translate(c.escapeSparkplug(topic), "/+.", ".*/")
}

// Filter returns the topic filter for a binding key. It is the inverse of BindingKey.
func (c Converter) Filter(key string) string {
	return c.unescapeSparkplug(translate(key, ".*/", "/+."))
}

// Topic converts a routing key to a topic. It replaces invalid characters with "_". An empty key also becomes "_". The result is cut to the
// length that a packet can carry.
func (c Converter) Topic(key string) string {
	topic := c.unescapeSparkplug(translate(strings.ToValidUTF8(key, "_"), "./+#\x00", "/.___"))
	if topic == "" {
		return "_"
	}
	if len(topic) > topicfilter.MaxTopicLength {
		return strings.ToValidUTF8(topic[:topicfilter.MaxTopicLength], "")
	}
	return topic
}

// translate works like tr(1): it replaces each occurrence of the byte from[i] in s with to[i].
func translate(s, from, to string) string {
	first := strings.IndexAny(s, from)
	if first < 0 {
		return s
	}
	var buffer [topicfilter.MaxLength]byte
	b := append(buffer[:0], s...)
	for i := first; i < len(b); i++ {
		if j := strings.IndexByte(from, b[i]); j >= 0 {
			b[i] = to[j]
		}
	}
	return string(b)
}

func (c Converter) escapeSparkplug(topic string) string {
	return c.replaceInNamespace(topic, ".", "___")
}
func (c Converter) unescapeSparkplug(topic string) string {
	return c.replaceInNamespace(topic, "___", ".")
}

// replaceInNamespace replaces the version separator in a Sparkplug namespace, such as the dot in "spBv1.0/".
func (c Converter) replaceInNamespace(topic, separator, replacement string) string {
	if !c.Sparkplug || (!strings.HasPrefix(topic, "spAv") && !strings.HasPrefix(topic, "spBv")) {
		return topic
	}
	version, _, _ := strings.Cut(topic[len("spBv"):], "/")
	major, minor, _ := strings.Cut(version, separator)
	if major == "" || minor == "" || strings.Trim(major+minor, "0123456789") != "" {
		return topic
	}
	return strings.Replace(topic, separator, replacement, 1)
}
