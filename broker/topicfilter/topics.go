package topicfilter

import (
	"iter"
	"strings"

	"github.com/warrenmq/warren/internal/ordered"
)

// Topics maps topic names to values and finds the topics that match a filter. The zero value is empty. Concurrent reads are safe, but a
// write needs exclusive access.
//
// Topics is a B-tree sorted bytewise. A search skips the ranges that cannot match. This has two advantages over a trie: memory use does not
// grow with the number of topic levels, and a search can resume from any topic.
type Topics[V any] struct {
	tree ordered.Tree[topicEntry]
}

// topicEntry is not generic, so that the tree is compiled only in this package.
type topicEntry struct {
	topic string
	value any
}

// newTopicTree is not inlined for the same reason.
//
//go:noinline
func newTopicTree() ordered.Tree[topicEntry] {
	return ordered.NewTree(16, func(a, b topicEntry) bool { return a.topic < b.topic })
}

// pastEnd sorts after every topic, because UTF-8 never contains this byte.
const pastEnd = "\xff"

// Len returns the number of topics.
func (t *Topics[V]) Len() int {
	if t.tree == nil {
		return 0
	}
	return t.tree.Len()
}

// Get returns the value of a topic.
func (t *Topics[V]) Get(topic string) (v V, ok bool) {
	if t.tree == nil {
		return v, false
	}
	e, ok := t.tree.Get(topicEntry{topic: topic})
	v, _ = e.value.(V)
	return v, ok
}

// Set adds a valid topic or replaces its value.
func (t *Topics[V]) Set(topic string, v V) {
	if t.tree == nil {
		t.tree = newTopicTree()
	}
	t.tree.ReplaceOrInsert(topicEntry{topic, v})
}

// Delete removes a topic if it exists.
func (t *Topics[V]) Delete(topic string) {
	if t.tree != nil {
		t.tree.Delete(topicEntry{topic: topic})
	}
}

// From iterates in order over the topics greater than or equal to the given topic.
func (t *Topics[V]) From(from string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if t.tree != nil {
			t.tree.AscendGreaterOrEqual(topicEntry{topic: from}, func(e topicEntry) bool {
				v, _ := e.value.(V) // fails only for a nil interface
				return yield(e.topic, v)
			})
		}
	}
}

// Match calls visit, in order, for each topic that matches a valid filter. The search is paginated: each call examines no more topics than
// the limit, and returns the "from" value for the next call, or "" at the end. Start with "". The tree may change between calls, but not
// during a call. The empty filter matches every topic, even a topic that begins with $.
func (t *Topics[V]) Match(filter, from string, limit int, visit func(V)) (next string) {
	return Search(t.From, filter, from, limit, func(_ string, v V) bool {
		visit(v)
		return true
	})
}

// Search is like Topics.Match, but works on any sorted collection. The topics function must behave like Topics.From. If visit returns
// false, the search stops and returns the visited topic as the next cursor.
func Search[V any](topics func(from string) iter.Seq2[string, V], filter, from string, limit int, visit func(string, V) bool) (next string) {
	for from != pastEnd {
		start := from
		from = pastEnd
		for topic, v := range topics(start) {
			limit--
			if limit < 0 {
				return topic
			}
			if filter == "" || Match(filter, topic) {
				if !visit(topic, v) {
					return topic
				}
			} else if target := skip(filter, topic); target > topic {
				from = target
				break
			}
		}
	}
	return ""
}

// skip returns the key at which to resume the search after a topic that does not match filter. None of the skipped topics can match.
func skip(filter, topic string) string {
	if isSystem(topic) && startsWithWildcard(filter) {
		return "%" // skip all topics that start with "$"; "%" is the next byte value
	}
	start := 0 // offset of the current topic level
	for want := range strings.SplitSeq(filter, "/") {
		if start > len(topic) {
			return topic // the topic has too few levels, but its descendants may match
		}
		level, _, _ := strings.Cut(topic[start:], "/")
		if want != "+" && want != level {
			// Among the topics with the prefix topic[:start], only target and its descendants can match.
			switch target := topic[:start] + want; {
			case topic < target:
				return target
			case topic < target+"/":
				return target + "/"
			}
			break
		}
		start += len(level) + 1
	}
	// All later topics with the prefix topic[:start] also fail to match, so skip them. An empty prefix means that the search is over.
	if start == 0 {
		return pastEnd
	}
	return topic[:start-1] + "0" // skip the parent's whole subtree; "0" is the next byte after "/"
}
