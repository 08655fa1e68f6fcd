package find

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/errcode"
)

// delayQueuePrefix begins the name of a delayed message exchange's hidden queue. Clients cannot declare a queue with this prefix.
const delayQueuePrefix = "amq.delayed."

// subject is the queue or exchange whose read permission decides who may see a result.
type subject struct {
	Name     string
	Exchange bool `json:",omitempty"`
}

func subjectOf(c *removal.Cause) subject {
	if c.Action == removal.NotRouted {
		return subject{Name: c.UnroutedBy, Exchange: true}
	}
	name, delayed := strings.CutPrefix(c.Queue, delayQueuePrefix)
	return subject{Name: name, Exchange: delayed}
}

func subjectOfQueue(q *topology.Queue) subject {
	if q.Delays != "" {
		return subject{Name: q.Delays, Exchange: true}
	}
	return subject{Name: q.Name}
}

func (s subject) String() string {
	switch {
	case !s.Exchange:
		return s.Name
	case s.Name == "":
		return "the default exchange"
	}
	return "exchange " + s.Name
}

// scope decides what a search covers. The rules are those of browsing: the caller needs the read permission, and only an administrator
// may look into an exclusive queue.
type scope struct {
	defs   api.Catalog
	caller *api.Caller
	vhost  string
	queue  string // "" for all queues
}

// check refuses a search of a named queue that the caller may not read. The queue need not exist, because a record can outlast it.
func (s *scope) check() error {
	if s.queue == "" || s.allows(subject{Name: s.queue}) {
		return nil
	}
	return api.NotAuthorized(errcode.AccessRefused, fmt.Sprintf("user '%s' may not read the messages of queue '%s' in vhost '%s'", s.caller.Name(), s.queue, s.vhost))
}

func (s *scope) allows(x subject) bool {
	if s.caller.Operator {
		return true
	}
	if s.caller.Identity.CheckAccess(auth.Read, auth.Resource{VHost: s.vhost, Name: x.Name, Exchange: x.Exchange}) != nil {
		return false
	}
	exclusive := false
	s.defs.View(func(t *topology.Topology) {
		q := t.Queue(s.vhost, x.Name)
		switch {
		case x.Exchange:
		case q != nil:
			exclusive = q.Exclusive
		default: // the record does not say whether a deleted queue was exclusive, but most server-named queues are
			exclusive = strings.HasPrefix(x.Name, "amq.")
		}
	})
	return !exclusive || s.caller.IsAdministrator()
}

// allowsKey reports whether the caller could have received an unroutable message. The read permission on the exchange is not enough:
// topic permissions restrict the routing keys, and on the default exchange the routing key names a queue.
func (s *scope) allowsKey(e *removal.Entry) bool {
	switch {
	case s.caller.Operator || e.Action != removal.NotRouted:
		return true
	case e.UnroutedBy == "":
		return s.allows(subject{Name: e.RoutingKey})
	}
	topic := false
	s.defs.View(func(t *topology.Topology) {
		x := t.Exchange(s.vhost, e.UnroutedBy)
		topic = x == nil || x.Type == topology.Topic // a deleted exchange may have been a topic exchange
	})
	exchange := auth.Resource{VHost: s.vhost, Name: e.UnroutedBy, Exchange: true}
	return !topic || s.caller.Identity.CheckTopicAccess(auth.Read, exchange, e.RoutingKey) == nil
}

// queues lists the queues to search, including the hidden queues of delayed message exchanges.
func (s *scope) queues() (list []*searchedQueue) {
	add := func(q *topology.Queue) {
		if q != nil && !topology.IsReplyQueue(q.Name) {
			list = append(list, &searchedQueue{Queue: new(*q)})
		}
	}
	s.defs.View(func(t *topology.Topology) {
		if s.queue != "" {
			add(t.Queue(s.vhost, s.queue))
			return
		}
		for _, q := range t.Queues(s.vhost) {
			add(q)
		}
		for _, x := range t.Exchanges(s.vhost) {
			if x.DelayQueue != 0 {
				add(t.QueueByID(x.DelayQueue))
			}
		}
	})
	return slices.DeleteFunc(list, func(q *searchedQueue) bool { return !s.allows(subjectOfQueue(q.Queue)) }) // outside View, because allows takes locks
}
