package management

import (
	"cmp"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// ledgerJSON holds a queue's message counters (queue.Ledger). Its maps are keyed by reason and omit zero counts.
type ledgerJSON struct {
	Stored       uint64            `json:"stored"`
	Held         uint64            `json:"held"`
	Removed      uint64            `json:"removed"`
	Acknowledged uint64            `json:"acknowledged"`
	Moved        uint64            `json:"moved"`
	Discarded    map[string]uint64 `json:"discarded"`
	DeadLettered map[string]uint64 `json:"dead_lettered"`
	DeadLetters  map[string]uint64 `json:"dead_letters"` // outcomes of the messages counted in DeadLettered
	Duplicates   uint64            `json:"duplicates"`

	SettledOnPrimary uint64 `json:"settled_on_primary,omitempty"` // removed while this cluster was a standby
}

// showLedger returns the API representation of a queue's message counters, or nil if they are unknown.
func showLedger(l *queue.Ledger) *ledgerJSON {
	if l == nil {
		return nil
	}
	byReason := func(class queue.CounterClass) map[string]uint64 {
		counts := make(map[string]uint64)
		for c := range class.Counters {
			if n := l.Count(c); n > 0 {
				counts[c.Reason()] = n
			}
		}
		return counts
	}
	j := &ledgerJSON{
		Stored: l.Count(queue.CountStored), Held: l.Held, Removed: l.Removed(),
		Acknowledged: l.Count(queue.CountAcknowledged), Moved: l.Count(queue.CountMoved), Duplicates: l.Count(queue.CountDuplicate),
		Discarded:    byReason(queue.ClassDiscarded),
		DeadLettered: byReason(queue.ClassDeadLettered),
		DeadLetters:  byReason(queue.ClassDeadLetterOutcome),

		SettledOnPrimary: l.Count(queue.CountSettledOnPrimary),
	}
	if l.Pending > 0 {
		j.DeadLetters["pending"] = l.Pending
	}
	return j
}

// missingDeadLetterExchange returns the name of q's dead-letter exchange if no such exchange exists. Otherwise it returns "".
func missingDeadLetterExchange(t *topology.Topology, q *topology.Queue) string {
	name := t.Settings(q).DeadLetterExchange
	if t.Exchange(q.VHost, name) != nil {
		return ""
	}
	return name
}

// deduplicationJSON holds the effective deduplication settings of a queue or exchange.
type deduplicationJSON struct {
	State  string `json:"state"`           // "on", or "needs_opt_in" if the argument predates cluster level 3 and a policy must enable it
	Scope  string `json:"scope,omitempty"` // "window", or "queued" or "waiting", which have no TTL and no Size
	TTL    uint32 `json:"ttl,omitempty"`   // ms
	Size   uint32 `json:"size,omitempty"`
	Header string `json:"header,omitempty"`
}

// showDeduplication returns the API representation of deduplication settings, or nil if deduplication is off.
func showDeduplication(d queue.Deduplication, awaitsOptIn bool) *deduplicationJSON {
	switch {
	case d.Enabled():
		return &deduplicationJSON{"on", "window", d.TTL, d.Size, cmp.Or(d.Header, queue.DeduplicationHeader)}
	case awaitsOptIn:
		return &deduplicationJSON{State: "needs_opt_in"}
	}
	return nil
}

// queueDeduplication is showDeduplication for a queue, which may have unique jobs instead of a window.
func queueDeduplication(t *topology.Topology, q *topology.Queue) *deduplicationJSON {
	d := t.Deduplication(q)
	j := showDeduplication(d, t.AwaitsOptIn(q))
	if s := t.Settings(q); d.Enabled() && s.UniqueJobs {
		if j.Scope, j.TTL, j.Size = "queued", 0, 0; s.WhileWaiting {
			j.Scope = "waiting"
		}
	}
	return j
}

// messageGroupsJSON holds the extra fields of a queue that uses message groups.
type messageGroupsJSON struct {
	GroupKey   string `json:"group_key"`
	KeysOwned  uint64 `json:"group_keys_owned"`
	KeyWaiting uint64 `json:"messages_waiting_for_key"`
}

func showMessageGroups(s leader.GroupStats) *messageGroupsJSON {
	if s.GroupKey == "" {
		return nil
	}
	return &messageGroupsJSON{GroupKey: string(s.GroupKey), KeysOwned: s.KeysOwned, KeyWaiting: s.KeyWaiting}
}
