package retained

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topicfilter"
)

// searchTopics is the number of topics that a search examines while it holds the lock of the group's state.
const searchTopics = 4096

// match is a message that belongs on a page.
type match struct {
	topic    string
	ref      queue.Ref
	position int // on the page
}

// readPage reads a page from the leader's log. It fails if a message is replaced and compacted away between the search and
// the read. The sender then repeats its request.
func readPage(log leader.Log, q *mqttstate.RetainedQuery, now time.Time) (page mqttstate.RetainedPage, err error) {
	var matches []match
	log.Locked(func(s *queue.State) { page, matches = search(s.Retained(), q, milliseconds(now)) })
	// Reading in log order loads each log entry only once.
	slices.SortFunc(matches, func(a, b match) int { return cmp.Compare(a.ref.Index, b.ref.Index) })
	page.Messages = make([]*mqttstate.Retained, len(matches))
	for _, m := range matches {
		page.Messages[m.position], err = readMessage(log, m.topic, m.ref)
		if err != nil {
			return mqttstate.RetainedPage{}, err
		}
		page.Newest = m.ref.Index
	}
	return page, nil
}

// search returns a page with Messages unset, and the log references of the messages to read for it.
func search(store *queue.RetainedStore, q *mqttstate.RetainedQuery, now uint64) (page mqttstate.RetainedPage, matches []match) {
	topics := func(from string) iter.Seq2[string, queue.RetainedEntry] { return store.From(q.VHost, from) }
	var size int64
	page.Version, page.Total = store.Version(), store.Count(q.VHost)
	page.Next = topicfilter.Search(topics, q.Filter, q.From, searchTopics, func(topic string, e queue.RetainedEntry) bool {
		if (e.ExpiresAt != 0 && e.ExpiresAt <= now) || e.Ref.Index <= q.After {
			return true
		}
		size += int64(e.Size)
		if len(matches) == q.MaxMessages || size > q.MaxBytes {
			return false
		}
		matches = append(matches, match{topic, e.Ref, len(matches)})
		return true
	})
	if len(matches) == 0 {
		page.NeedBytes = size
	}
	return page, matches
}

func readMessage(log leader.Log, topic string, ref queue.Ref) (*mqttstate.Retained, error) {
	m, _, err := log.Message(ref)
	if err != nil {
		return nil, fmt.Errorf("read the retained message for topic %q: %w", topic, err)
	}
	if len(m.Body) < batchBytes { // A small body is copied, so that it does not keep its whole log entry in memory.
		m.Body = bytes.Clone(m.Body)
	}
	return mqttstate.RetainedFromLog(topic, &m)
}

// compareRestored counts a message from a backup as restored if its topic already has an equal message. The state machine
// cannot make this comparison, because it has no bodies.
func compareRestored(log leader.Log, commands []mqttstate.Command, statuses []queue.RetainedStatus) error {
	for i := range min(len(commands), len(statuses)) {
		c, restores := commands[i].(mqttstate.RestoreRetained)
		if !restores || statuses[i] != queue.RetainedExists {
			continue
		}
		var entry queue.RetainedEntry
		var exists bool
		log.Locked(func(s *queue.State) { entry, exists = s.Retained().Get(c.VHost, c.Retained.Topic) })
		if !exists {
			continue
		}
		current, err := readMessage(log, c.Retained.Topic, entry.Ref)
		if err != nil {
			return err
		}
		if current.SameContent(&c.Retained.Message) {
			statuses[i] = queue.RetainedDone
		}
	}
	return nil
}
