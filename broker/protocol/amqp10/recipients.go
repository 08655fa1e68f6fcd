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

// origins returns the two names by which a subscription with the no-local filter can refer to this connection.
func (c *conn) origins() (connection, container string) {
	return "connection:" + c.client.Info.ID, "container:" + c.open.ContainerID
}

// narrowRecipients applies the JMS rules that bindings cannot express. It removes a subscription from the route if its
// filters reject the message. A message for a temporary topic goes only to that topic's own subscriptions.
func (c *conn) narrowRecipients(pub *core.Publication) {
	m, route := &pub.Message, &pub.Route
	if m.Exchange != topicExchange {
		return
	}
	temporary := isTemporaryTopic(m.RoutingKey)
	if temporary {
		route.Delayed, route.Silent = nil, 0 // delay queues and recent-history queues (Silent) are not subscriptions
	}
	if len(route.Queues) == 0 {
		return
	}
	var subscriptions map[queue.ID]terms // the subscriptions with a filter or no-local; for a temporary topic, all of them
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
	route.Queues = slices.DeleteFunc(slices.Clone(route.Queues), func(id queue.ID) bool { // the router may share its slice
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

// selectorCache holds the compiled filters of the subscriptions that a connection publishes to. Filtering at publish time
// keeps non-matching messages from piling up while a subscription has no consumer. Consumers apply the filters again, so it
// is safe to skip a filter that does not fit in the cache.
type selectorCache struct {
	filters map[string]*filter.Filter // by text; nil for an invalid one
	size    int
	cleared time.Time
	timed   bool // the filter being evaluated has read the clock, so its result may change later
}

const (
	// The size of a cache counts each filter's text, and selectorOverhead for its compiled form.
	maxSelectorCache = 256 << 10
	selectorOverhead = 256
	// selectorCacheAge is the minimum age at which a full cache is cleared. It limits how often filters are recompiled.
	selectorCacheAge = time.Minute
)

// refuses reports whether the filters given by text can never match m. A filter that calls UTC() does not qualify, because it
// may match later, when a consumer examines the message.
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
		f = nil // skip the invalid filter; attach validates filters, so this queue was declared another way
	}
	c.filters[text], c.size = f, c.size+size
	return f
}
