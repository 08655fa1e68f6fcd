package retained

import (
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

// update is the common form of Retain, RestoreRetained and Forward.
type update struct {
	action  queue.RetainedAction
	vhost   string
	message mqttstate.Retained
	serial  uint64 // set for a Forward
}

// updateOf converts a Retain or RestoreRetained that was sent at the given time. It returns false for any other command.
func updateOf(c mqttstate.Command, now time.Time) (u update, ok bool) {
	switch c := c.(type) {
	case mqttstate.Retain:
		return update{action: c.Message.RetainAction(), vhost: c.VHost, message: mqttstate.Retained{Message: c.Message, Stored: now}}, true
	case mqttstate.RestoreRetained:
		u = update{action: queue.RetainedPutIfAbsent, vhost: c.VHost, message: c.Retained}
		if c.Overwrite {
			u.action = queue.RetainedOverwrite
		}
		return u, true
	}
	return u, false
}

// proposal collects the contents of one log entry.
type proposal struct {
	queue.ChangeRetained
	messages []queue.Message
	partial  bool // not all waiting forwards fit, so the request's commands are left for a later entry
}

// addForwards adds as many forwards as fit into a batch. It must be called before add.
func (p *proposal) addForwards(forwards []mqttstate.Forward) {
	bytes := 0
	for i, f := range forwards {
		if bytes >= batchBytes {
			p.partial, p.Serial = true, forwards[i-1].Serial
			return
		}
		bytes += requestOverhead + f.Message.Size()
		p.add(update{f.Action, f.VHost, *f.Message, f.Serial})
	}
}

func (p *proposal) add(u update) {
	m := &u.message
	c := queue.RetainedChange{Action: u.action, VHost: u.vhost, Topic: m.Topic, Size: uint32(m.Size()), Serial: u.serial}
	if m.Expiry != 0 {
		c.ExpiresAt = milliseconds(m.ExpiresAt())
	}
	if u.action.Stores() {
		p.messages = append(p.messages, m.LogMessage())
	}
	if u.serial != 0 {
		p.Forwarded = append(p.Forwarded, c)
	} else {
		p.Changes = append(p.Changes, c)
	}
}

// indexGrowth estimates the memory that the proposal's new topics need.
func (p *proposal) indexGrowth(store *queue.RetainedStore) (bytes int64) {
	const entryBytes = 24
	for _, changes := range [...][]queue.RetainedChange{p.Forwarded, p.Changes} {
		for _, c := range changes {
			if _, exists := store.Get(c.VHost, c.Topic); !exists && c.Action.Stores() {
				bytes += int64(entryBytes + len(c.Topic))
			}
		}
	}
	return bytes
}

// milliseconds converts t to Unix milliseconds. The result is at least 1, because 0 means "never expires" in the index.
func milliseconds(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 1)) }
