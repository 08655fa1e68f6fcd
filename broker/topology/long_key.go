package topology

import (
	"math"
	"strings"

	"github.com/warrenmq/warren/broker/level"
)

// MaxTopicKey is the length limit of a routing key or binding key for a topic exchange, from level 4. It fits every MQTT topic, including
// the 2 bytes that mqtt.sparkplug adds.
const MaxTopicKey = math.MaxUint16 + 2

// checkBindingOfAnyLength is like vhost.checkBinding, but allows the long binding keys of MQTT subscriptions.
func (t *Topology) checkBindingOfAnyLength(v *vhost, x *Exchange, b Binding) error {
	key := b.RoutingKey
	if len(key) <= maxName || len(key) > MaxTopicKey || x.RoutingType() != Topic || t.level < level.Fourth {
		return v.checkBinding(x, &b)
	}
	b.RoutingKey = ""
	if err := v.checkBinding(x, &b); err != nil {
		return err
	}
	if strings.HasPrefix(key, "#.") || strings.Contains(key, ".#.") { // a match would take time quadratic in the number of words
		return refuse(ErrPreconditionFailed, "Topic binding key of %d bytes has '#' before its last word, which only a key of up to %d bytes may", len(key), maxName)
	}
	return nil
}

// CoveringKey returns a binding key of at most 255 bytes that matches every routing key that the given topic binding key matches.
func CoveringKey(key string) string {
	if len(key) <= maxName {
		return key
	}
	words := key[:maxName-len("#")]
	if i := strings.IndexByte(words, '#'); i >= 0 { // stay within the limit on # wildcards
		words = words[:i]
	}
	return words[:strings.LastIndexByte(words, '.')+1] + "#"
}
