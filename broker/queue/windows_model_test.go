package queue

import (
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/dedupid"
)

// This file models deduplication for TestReplicasAgree. It does not model the moment at which expired IDs are physically removed. That
// timing cannot affect the results here, because window sizes never change and no ID expires close to a generated timestamp.

var modelWindow = Deduplication{TTL: DefaultDeduplicationTTL, Size: 8}

// sentID holds a message's deduplication attributes.
type sentID struct {
	id       string // "" if the message has no deduplication ID
	longer   bool   // the message overrides the window's TTL
	exchange uint64 // the exchange whose window applies to queues 1 and 3; 0: none

	windows []uint64 // the windows that apply in the current queue
}

type modelID struct {
	id      string
	expires time.Time
}

// modelWindows are all IDs that a queue has stored, by exchange.
type modelWindows map[uint64][]modelID

func (s *script) deduplication() (d Deduplication) {
	if rapid.IntRange(0, 2).Draw(s.t, "deduplicates") == 2 {
		return modelWindow
	}
	return d
}

// identify gives m a random deduplication ID. The caller passes false to keep the batch compatible with level 1.
func (s *script) identify(m *Message, identified bool) (sent sentID) {
	if !identified {
		return sent
	}
	sent.id = rapid.SampledFrom([]string{"", "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"}).Draw(s.t, "id")
	m.Properties = properties(sent.id)
	switch rapid.IntRange(0, 5).Draw(s.t, "window") {
	case 3:
		sent.longer, m.Properties = true, properties(sent.id, header(dedupid.TTLHeader, text("99999999999")))
	case 4, 5:
		sent.exchange = rapid.Uint64Range(1, 2).Draw(s.t, "exchange")
		m.DuplicateCheck = NewDuplicateCheck(ExchangeWindow{sent.exchange, modelWindow, []ID{1, 3}})
	}
	if s.model.level >= level.Third && rapid.Bool().Draw(s.t, "AMQP 1.0") {
		m.Properties, m.Extensions = nil, m.Extensions.Append(ExtensionAMQP10, s.identify10(sent))
	}
	return sent
}

// windowsFor lists the deduplication windows that apply to a message in the given queue.
func (m *model) windowsFor(id ID, sm sentMessage, levelBefore uint64) (exchanges []uint64) {
	if sm.id == "" || (sm.passed && sm.exchange == 0) {
		return nil
	}
	if s := m.queue(id).settings; s.Deduplication.Enabled() || (s == (Settings{}) && levelBefore >= level.Third) {
		exchanges = append(exchanges, 0)
	}
	if sm.exchange != 0 && (id == 1 || id == 3) {
		exchanges = append(exchanges, sm.exchange)
	}
	return exchanges
}

func (q *modelQueue) hasID(exchanges []uint64, id string, at time.Time) bool {
	for _, x := range exchanges {
		ids := q.windows[x]
		ids = ids[max(0, len(ids)-int(modelWindow.Size)):]
		for _, stored := range slices.Backward(ids) {
			if stored.id != id {
				continue
			}
			if at.Before(stored.expires) && (x != 0 || q.settings.Deduplication.Enabled()) {
				return true
			}
			break // only the newest entry counts
		}
	}
	return false
}

func (q *modelQueue) recordID(exchanges []uint64, sent sentID, at time.Time) {
	ttl := DefaultDeduplicationTTL * time.Millisecond
	if sent.longer {
		ttl = MaxDeduplicationTTL * time.Millisecond
	}
	for _, x := range exchanges {
		if q.windows == nil {
			q.windows = modelWindows{}
		}
		q.windows[x] = append(q.windows[x], modelID{sent.id, at.Add(ttl)})
	}
}

func (m *model) configureWindows(c Configure) {
	m.level = max(m.level, c.Level())
	if !c.Settings.Deduplication.Enabled() {
		delete(m.queue(c.Queue).windows, 0)
	}
}
