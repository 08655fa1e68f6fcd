package amqp10

import (
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// origins returns this client's identities for the no-local filter. A durable subscription uses the container, others the connection.
func (c *conn) origins() (connection, container string) {
	return "connection:" + c.client.Info.ID, "container:" + c.open.ContainerID
}

// narrowRecipients applies the JMS routing rules that cannot be expressed as bindings. A subscription is removed from the route if the
// message fails the subscription's filters. A message for a temporary topic goes only to that topic's own subscriptions.
func (c *conn) narrowRecipients(pub *core.Publication) {
	m, route := &pub.Message, &pub.Route
	if m.Exchange != topicExchange {
		return
	}
	temporary := isTemporaryTopic(m.RoutingKey)
	if temporary {
		route.Delayed, route.Silent = nil, 0 // a temporary topic reaches only its subscriptions, so drop delay queues and recent-history queues (Silent)
	}
	if len(route.Queues) == 0 {
		return
	}
	var subscriptions map[queue.ID]terms // subscriptions with a filter or no-local, or all subscriptions of a temporary topic
	c.limits.Definitions.View(func(t *topology.Topology) {
		for _, id := range route.Queues {
			q := t.QueueByID(id)
			if q == nil || !strings.HasPrefix(q.Name, subscriptionPrefix) {
				continue
			}
			if t := termsOf(q); temporary || t.noLocal != "" || t.filters != "" {
				if subscriptions == nil {
					subscriptions = make(map[queue.ID]terms)
				}
				subscriptions[id] = t
			}
		}
	})
	if subscriptions == nil && !temporary {
		return
	}
	route.Queues = slices.DeleteFunc(slices.Clone(route.Queues), func(id queue.ID) bool { // clone first, because the router may share the slice
		t := subscriptions[id]
		return (temporary && t.topic != m.RoutingKey) || c.isOrigin(t.noLocal) || c.selectors.refuses(t.filters, m)
	})
}

func (c *conn) isOrigin(name string) bool {
	if name == "" {
		return false
	}
	connection, container := c.origins()
	return name == connection || name == container
}

// selectorCache caches compiled subscription filters for a publishing connection. Filtering at publish time keeps non-matching messages
// from piling up in a subscription without consumers. Consumers apply the filters again, so the publisher can safely skip a filter when the
// cache is full.
type selectorCache struct {
	filters map[string]*filter.Filter // keyed by filter text; the value is nil for an invalid filter
	size    int
	cleared time.Time
	timed   bool // set if the filter being evaluated has read the clock, so its result may differ at delivery time
}

const (
	// Each cached filter counts as the length of its text, plus selectorOverhead for the compiled form.
	maxSelectorCache = 256 << 10
	selectorOverhead = 256
	// selectorCacheAge is the minimum age at which a full cache is cleared. It limits how often filters are recompiled.
	selectorCacheAge = time.Minute
)

// refuses reports whether the filters in text can never match m. It returns false for a filter that calls UTC(), because that filter may
// still match at delivery time.
func (c *selectorCache) refuses(text string, m *queue.Message) bool {
	if text == "" {
		return false
	}
	f, cached := c.filters[text]
	if !cached {
		f = c.add(text)
	}
	if f == nil {
		return false
	}
	c.timed = false
	selected, _ := f.Match(m)
	return !selected && !c.timed
}

func (c *selectorCache) now() time.Time {
	c.timed = true
	return time.Now()
}

func (c *selectorCache) add(text string) *filter.Filter {
	size := len(text) + selectorOverhead
	if c.filters == nil || (c.size+size > maxSelectorCache && time.Since(c.cleared) > selectorCacheAge) {
		*c = selectorCache{filters: make(map[string]*filter.Filter), cleared: time.Now()}
	}
	if c.size+size > maxSelectorCache {
		return nil
	}
	f, err := filter.Load(text, nil, c.now)
	if err != nil {
		f = nil // ignore an invalid filter; attaching a link validates filters, so this queue was not created by an attach
	}
	c.filters[text], c.size = f, c.size+size
	return f
}
