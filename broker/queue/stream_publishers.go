package queue

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/tracking"
)

// MaxStreamPublishers is the number of named publishers that one stream remembers. A further one evicts the publisher that has been idle
// longest. The stream refuses the evicted publisher's entries until it is declared again, and may then store a resend twice.
const MaxStreamPublishers = tracking.MaxPublishers

// Sequence returns the highest publishing ID that is stored for a named publisher.
func (q *Queue) Sequence(reference string) (id uint64, ok bool) {
	r := q.streamOrEmpty().publishers.Get(reference)
	return r.Value, r.Stored
}

// importSequence sets a publishing ID from a backup or another broker. It skips a declared publisher, which may already be numbering new
// messages from the ID that it has queried. A higher ID would drop those messages as duplicates.
func (q *Queue) importSequence(publisher NamedValue) {
	if q.Declaration(publisher.Name).Generation == 0 {
		q.needStream().publishers.Need(publisher.Name).Store(publisher.Value)
	}
}

// Publishers lists the named publishers with their highest stored publishing IDs, sorted by name.
func (q *Queue) Publishers() []NamedValue {
	list := q.streamOrEmpty().publishers.ByUse()
	slices.SortFunc(list, func(a, b NamedValue) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
