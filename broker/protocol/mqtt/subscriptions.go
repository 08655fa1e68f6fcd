package mqtt

import (
	"iter"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// subscription is one of a session's topic filters. It must not be modified after subscriptions.put.
type subscription struct {
	share   string // the name of a shared subscription, or ""
	filter  string
	options packet.Options
	queued  bool   // whether messages come from a queue rather than from the node's shared QoS 0 feed
	id      uint32 // the subscription identifier, or 0
	invalid error  // why a requested filter is refused, if that is known from parsing it

	bindings []topology.Binding // bindings to the session's queue; more than one only if a change was interrupted
	entry    *feedEntry
	source   *source // set for a shared subscription
}

func (s *subscription) isSys() bool { return s.share == "" && isSys(s.filter) }

// memory estimates the bytes of a subscription, with its nodes in the filter trees of the connection and the feed.
func (s *subscription) memory() int {
	const baseBytes, levelBytes = 768, 512
	return baseBytes + len(s.share) + 3*len(s.filter) + levelBytes*strings.Count(s.filter, "/")
}

// subscriptionIDs is a list of MQTT 5.0 Subscription Identifiers. A list with one element needs no allocation.
type subscriptionIDs struct {
	first uint32
	more  []uint32
}

func (ids *subscriptionIDs) add(id uint32) {
	if ids.first == 0 {
		ids.first = id
	} else if id != 0 {
		ids.more = append(ids.more, id)
	}
}

func (ids *subscriptionIDs) appendTo(p packet.Properties) packet.Properties {
	if ids.first != 0 {
		p = p.AppendNumber(packet.SubscriptionIdentifier, ids.first)
	}
	for _, id := range ids.more {
		p = p.AppendNumber(packet.SubscriptionIdentifier, id)
	}
	return p
}

// grant holds a message's delivery options, combined from all matching subscriptions.
type grant struct {
	matched bool
	queued  bool // a matching subscription has a queue, so the copy from the node's shared QoS 0 feed is not sent
	qos     uint8
	retain  bool
	ids     subscriptionIDs
}

// add merges a matching subscription's options into g. The last argument is true if this session published m.
func (g *grant) add(s *subscription, m *convert.Message, own bool) {
	if own && s.options.Has(packet.NoLocal) {
		return
	}
	g.matched, g.queued = true, g.queued || s.queued
	g.qos = max(g.qos, min(s.options.QoS(), m.QoS))
	g.retain = g.retain || (m.Retain && s.options.Has(packet.RetainAsPublished))
	g.ids.add(s.id)
}

const (
	// maxSubscriptions limits the subscriptions of one session.
	maxSubscriptions = 10_000
	// maxUnindexed is the maximum number of filters to search without an index.
	maxUnindexed = 8
)

// subscriptions is the table of a session's subscriptions. The zero value is empty.
type subscriptions struct {
	plain, shared []*subscription
	index         *topicfilter.Filters[*subscription] // index of the non-shared subscriptions; nil while there are only a few
	bytes         int                                 // estimated memory
	sys           int                                 // number of non-shared $SYS subscriptions
}

func (t *subscriptions) len() int { return len(t.plain) + len(t.shared) }

func (t *subscriptions) all() iter.Seq[*subscription] {
	return slices.Values(slices.Concat(t.plain, t.shared))
}

func (t *subscriptions) list(share string) *[]*subscription {
	if share != "" {
		return &t.shared
	}
	return &t.plain
}

// find returns a subscription, or nil.
func (t *subscriptions) find(share, filter string) *subscription {
	if share == "" && t.index != nil {
		s, _ := t.index.Get(filter)
		return s
	}
	return xslices.Find(*t.list(share), func(s *subscription) bool { return s.share == share && s.filter == filter })
}

// put adds a subscription, or replaces the one with the same filter.
func (t *subscriptions) put(s *subscription) {
	if old := t.find(s.share, s.filter); old != nil {
		t.remove(old)
	}
	list := t.list(s.share)
	*list = append(*list, s)
	t.bytes += s.memory()
	if s.isSys() {
		t.sys++
	}
	switch {
	case s.share != "":
	case t.index != nil:
		t.index.Set(s.filter, s)
	case len(t.plain) > maxUnindexed:
		t.index = new(topicfilter.Filters[*subscription])
		for _, s := range t.plain {
			t.index.Set(s.filter, s)
		}
	}
}

func (t *subscriptions) remove(s *subscription) {
	list := t.list(s.share)
	*list = slices.DeleteFunc(*list, func(other *subscription) bool { return other == s })
	t.bytes -= s.memory()
	if s.isSys() {
		t.sys--
	}
	if s.share == "" && t.index != nil {
		t.index.Delete(s.filter)
	}
}

// match combines the options of all subscriptions matching m. It skips shared subscriptions, because they receive separate copies.
func (t *subscriptions) match(m *convert.Message, clientID string) (g grant) {
	own := m.ClientID == clientID
	if t.index != nil {
		t.index.Match(m.Topic, func(s *subscription) { g.add(s, m, own) })
		return g
	}
	for _, s := range t.plain {
		if topicfilter.Match(s.filter, m.Topic) {
			g.add(s, m, own)
		}
	}
	return g
}
