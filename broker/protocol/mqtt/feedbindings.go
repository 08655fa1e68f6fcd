package mqtt

import (
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
)

// feedBinding is a binding to a feed's queue. Any number of subscriptions can share the binding.
type feedBinding struct {
	topology.Binding
	ready chan struct{} // closed when err is set
	err   error

	// Guarded by feeds.mu.
	established bool
	users       int
	linger      *time.Timer // delays the binding's removal while no subscription uses it
}

// Once many bindings have similar keys, new subscriptions share one wildcard binding. For example, devices/1/cmd, devices/2/cmd and so on
// lead to devices.*.cmd. Each threshold is the number of existing bindings that the wildcard key must cover before it is used.
const (
	widenWordAt   = 16  // threshold for replacing one word with *
	widenPrefixAt = 256 // threshold for replacing all words after a prefix with #
	// maxWidenedWords is the number of leading words in a binding key that are candidates for a wildcard.
	maxWidenedWords = 8
)

// feedBindings is the set of a feed's bindings. The zero value is empty.
type feedBindings struct {
	byKey   map[string]*feedBinding
	covered map[string]int // for each candidate wildcard key, the number of existing bindings that it would cover
}

type widerKey struct {
	key       string
	threshold int
}

// widerKeys returns wildcard generalizations of key, narrowest first. A long key has none, because they would take too much memory.
func widerKeys(key string) (keys []widerKey) {
	if len(key) > topicfilter.MaxLength {
		return nil
	}
	words := strings.Split(key, ".")
	n := min(len(words), maxWidenedWords)
	for i, word := range words[:n] {
		if word != "*" && word != "#" && word != "" { // replacing an empty word with * could push the key over the length limit
			wider := slices.Clone(words)
			wider[i] = "*"
			keys = append(keys, widerKey{strings.Join(wider, "."), widenWordAt})
		}
	}
	for i := n - 1; i >= 0; i-- {
		if wider := strings.Join(append(words[:i:i], "#"), "."); wider != key && len(wider) <= max(len(key), 1) {
			keys = append(keys, widerKey{wider, widenPrefixAt})
		}
	}
	return keys
}

// find returns a binding that covers key. If there is none, it returns the key for a new binding, which may have extra wildcards.
func (s *feedBindings) find(key string) (*feedBinding, string) {
	if b := s.byKey[key]; b != nil {
		return b, key
	}
	for _, wider := range widerKeys(key) {
		if b := s.byKey[wider.key]; b != nil || s.covered[wider.key] >= wider.threshold {
			return b, wider.key
		}
	}
	return nil, key
}

func (s *feedBindings) len() int { return len(s.byKey) }

func (s *feedBindings) has(b *feedBinding) bool { return s.byKey[b.RoutingKey] == b }

func (s *feedBindings) add(b *feedBinding) {
	if s.byKey == nil {
		s.byKey, s.covered = make(map[string]*feedBinding), make(map[string]int)
	}
	s.byKey[b.RoutingKey] = b
	for _, wider := range widerKeys(b.RoutingKey) {
		s.covered[wider.key]++
	}
}

func (s *feedBindings) remove(b *feedBinding) {
	delete(s.byKey, b.RoutingKey)
	for _, wider := range widerKeys(b.RoutingKey) {
		s.covered[wider.key]--
		if s.covered[wider.key] == 0 {
			delete(s.covered, wider.key)
		}
	}
}
