package routing

import (
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Route finds a message's destination queues. The "also" slice holds additional routing keys (CC and BCC). Route calls the methods of m
// only if an exchange needs headers or properties. Those methods must not call the Table.
func (t *Table) Route(vhost, exchange, key string, also []string, m Message) Result {
	return t.find(vhost, exchange, &request{key: key, also: also, message: m})
}

// RouteDelayed resumes routing at an x-delayed-message exchange after the message's delay has elapsed.
func (t *Table) RouteDelayed(vhost, exchange, key string, also []string, m Message) Result {
	return t.find(vhost, exchange, &request{key: key, also: also, message: m, waited: true})
}

func (t *Table) find(vhost, exchange string, r *request) (out Result) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v := t.vhosts[vhost]
	if v == nil {
		return out
	}
	if x := v.exchanges[exchange]; x != nil {
		t.route(v, x, r, &out)
	}
	return out
}

// Exchange returns an exchange's definition, or nil if the exchange does not exist.
func (t *Table) Exchange(vhost, name string) *topology.Exchange {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if v := t.vhosts[vhost]; v != nil && v.exchanges[name] != nil {
		return v.exchanges[name].definition
	}
	return nil
}

// route routes a message from exchange x and appends the destinations to out.Queues. It reports which inputs outside the cache key, such as
// headers or randomness, affected the route. The route may be cached only if there are none.
func (t *Table) route(v *vhost, x *exchange, r *request, out *Result) dependence {
	out.Exchange = x.definition
	if x.matcher == nil && len(r.also) == 0 { // fast path for the default exchange
		if id := v.queues[r.key]; id != 0 {
			out.Queues = append(out.Queues, id)
		}
		return onQueueNames
	}
	w := walks.Get().(*walk)
	w.request, w.cfg = *r, &t.cfg
	w.queues, w.from = out.Queues, len(out.Queues)
	w.run(v, x)
	w.result(out)
	if w.topics {
		out.selective = v.selective.among(out.Queues)
	}
	on := w.on
	w.release()
	return on
}

// request holds the inputs for routing one message.
type request struct {
	key     string
	also    []string
	message Message
	waited  bool // whether the message's x-delay has already elapsed
}

// dependence is a set of routing inputs that a Cache cannot track.
type dependence uint8

const (
	onHeaders dependence = 1 << iota
	onProperties
	onQueueNames // the default exchange looked up a queue by name; not cacheable, since queue changes do not invalidate the cache
	onChance     // randomness or leader placement
)

// walk is the state of routing one message through the exchanges of a vhost. Matchers call visit.
type walk struct {
	request
	cfg   *Config
	table topology.Arguments // the message's headers, loaded on first use; valid once w.on includes onHeaders
	on    dependence

	queues    []queue.ID // the result is queues[from:]
	from      int
	lists     int         // number of queue lists appended; with more than one, the result may have duplicates
	arrivals  int         // destinations visited, including duplicates
	path      []*exchange // the exchanges reached, in order
	seen      map[*exchange]struct{}
	delayed   []queue.ID // hidden queues of x-delayed-message exchanges; like path, it has no duplicates
	histories []queue.ID // hidden queues of x-recent-history exchanges
	deferred  []deferredExchange
	topics    bool // the message has passed the exchange of the JMS topics

	topic topicScratch
}

// walks is a pool for reusing walk values and their buffers. A walk's buffers must not be referenced after the walk ends.
var walks = sync.Pool{New: func() any { return new(walk) }}

func (w *walk) run(v *vhost, x *exchange) {
	w.reach(x)
	w.follow(v, 0, 0)
	w.enterDeferred(v)
}

// follow routes the message through the exchanges in w.path[from:]. It postpones deduplicating exchanges (see enterDeferred).
func (w *walk) follow(v *vhost, from, parent int) {
	for i := from; i < len(w.path); i++ { // the loop appends to path
		if x := w.path[i]; x.check == nil {
			w.enter(v, x)
		} else {
			w.deferred = append(w.deferred, deferredExchange{x: x, parent: parent})
		}
	}
}

// enter matches the message against the bindings of x.
func (w *walk) enter(v *vhost, x *exchange) {
	if w.waits(x) {
		return
	}
	before := w.arrivals
	switch {
	case x.temporary != nil:
		public := w.matchTopics(x)
		if !public {
			return
		}
	case x.matcher != nil:
		x.matcher.match(w)
	default:
		w.matchDefault(v)
	}
	if x.hasAlt && w.arrivals == before {
		if alternate := v.exchanges[x.alternate]; alternate != nil {
			w.reach(alternate)
		}
	}
	w.remember(x)
}

func (w *walk) matchDefault(v *vhost) {
	w.on |= onQueueNames
	for i := -1; i < len(w.also); i++ {
		if id := v.queues[w.keyAt(i)]; id != 0 {
			w.queues = append(w.queues, id)
			w.lists++
			w.arrivals++
		}
	}
}

// keyAt returns the primary routing key if i is -1, and w.also[i] otherwise.
func (w *walk) keyAt(i int) string {
	if i < 0 {
		return w.key
	}
	return w.also[i]
}

// visit adds the destinations of a matching binding.
func (w *walk) visit(t *targets) {
	if t.only != 0 {
		w.take(target{queue: t.only})
	}
	if t.many == nil {
		return
	}
	count := t.many.queues.len()
	w.arrivals += count + len(t.many.exchanges)
	if count > 0 {
		w.queues = slices.Grow(w.queues, count)
		for _, block := range t.many.queues {
			w.queues = append(w.queues, block...)
		}
		w.lists++
	}
	for _, x := range t.many.exchanges {
		w.reach(x)
	}
}

// take adds a single destination.
func (w *walk) take(to target) {
	w.arrivals++
	if to.exchange != nil {
		w.reach(to.exchange)
		return
	}
	w.queues = append(w.queues, to.queue)
	w.lists++
}

// readHeaders returns the message's headers, parsing them on first use.
func (w *walk) readHeaders() topology.Arguments {
	if w.on&onHeaders == 0 {
		w.on |= onHeaders
		if w.message != nil {
			w.table = w.message.Headers()
		}
	}
	return w.table
}

// readProperty gives one of the message's properties.
func (w *walk) readProperty(name string) (string, bool) {
	w.on |= onProperties
	if w.message == nil {
		return "", false
	}
	return w.message.Property(name)
}

// reach adds x to the exchanges that the message must visit. To break cycles, it skips an exchange that is already listed.
func (w *walk) reach(x *exchange) {
	const few = 16 // up to this size, a linear search is faster than a map
	if len(w.path) < few {
		if slices.Contains(w.path, x) {
			return
		}
	} else {
		if len(w.seen) == 0 {
			w.seen = make(map[*exchange]struct{})
			for _, y := range w.path {
				w.seen[y] = struct{}{}
			}
		}
		if _, ok := w.seen[x]; ok {
			return
		}
		w.seen[x] = struct{}{}
	}
	w.path = append(w.path, x)
}

// result stores the distinct destination queues in out, followed by the history queues.
func (w *walk) result(out *Result) {
	out.DuplicateCheck = w.duplicateCheck()
	if w.lists > 1 {
		found := w.queues[w.from:]
		slices.Sort(found)
		w.queues = w.queues[:w.from+len(slices.Compact(found))]
	}
	out.Queues = append(w.queues, w.histories...)
	out.Silent = len(w.histories)
	if len(w.delayed) > 0 {
		out.Delayed = slices.Clone(w.delayed)
		out.Delay = w.delay()
	}
}

// release clears the walk's references and returns it to the pool.
func (w *walk) release() {
	clear(w.path)
	clear(w.deferred)
	*w = walk{path: w.path[:0], delayed: w.delayed[:0], histories: w.histories[:0], deferred: w.deferred[:0], topic: w.topic}
	walks.Put(w)
}

// Result lists the destinations of a message.
type Result struct {
	// Exchange is the exchange that the message was published to, or nil if it does not exist.
	Exchange *topology.Exchange
	// Queues are the destination queues, without duplicates. The slice is borrowed.
	Queues []queue.ID
	// Silent is the number of hidden x-recent-history queues at the end of Queues. These queues do not make a message count as routed.
	Silent int
	// Delayed lists the hidden x-delayed-message queues that must hold the message. In these queues, Delay replaces the message's own TTL.
	// The slice is borrowed.
	Delayed []queue.ID
	Delay   time.Duration
	// DuplicateCheck must be attached to the message. It is nil unless the route includes a deduplicating exchange.
	DuplicateCheck *queue.DuplicateCheck

	selective []*subscription // the queues that Select may remove, in the order of Queues; never modified
}

// Unroutable reports whether the message reaches no client-visible queue and is not delayed.
func (r *Result) Unroutable() bool { return len(r.Queues) == r.Silent && len(r.Delayed) == 0 }
