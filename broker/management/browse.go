package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Messages are those of all queues, in their places.
type Messages interface {
	Schedules
	// Browse looks at messages; nothing becomes of them. filter is for MatchMessages.
	Browse(ctx context.Context, id queue.ID, b leader.Browse, filter string) (leader.Sight, error)
	// Operate drops or moves messages that nobody holds.
	Operate(ctx context.Context, id queue.ID, o leader.Operation) (leader.Operated, error)
}

const (
	browseLimit    = 50   // messages of an answer, unless the request says how many
	browseLimitMax = 500  // whatever it says
	browsePayload  = 4096 // bytes of each payload, likewise
	browseBytesMax = 16 << 20
)

// browsedMessage is a message in its queue. Times are in milliseconds, as everywhere.
type browsedMessage struct {
	Number       uint64 `json:"number"`
	State        string `json:"state"`
	Consumer     string `json:"consumer_tag,omitempty"`
	Redelivered  bool   `json:"redelivered"`
	Returned     uint32 `json:"returned" renamed:"requeue_count"` // times
	Failed       uint32 `json:"failed"`                           // those that count against the delivery limit
	PublishedAt  int64  `json:"published_at"`
	ExpiresAt    int64  `json:"expires_at,omitempty"`
	Reason       string `json:"reason,omitempty"` // of its death
	DiedAt       int64  `json:"died_at,omitempty"`
	Exchange     string `json:"exchange"`
	RoutingKey   string `json:"routing_key"`
	PayloadBytes int    `json:"payload_bytes"`
	content
}

// The states of a message. A queue's dead letters that are on their way to where they
// belong have numbers of their own, and are only shown when they are asked for.
const (
	stateReady   = "ready"
	stateUnacked = "unacknowledged"
	stateDead    = "dead_lettered"
)

// wholeCharacters cuts off the character that a text ends in the middle of.
func wholeCharacters(text []byte) []byte {
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRune(text[i:]) {
				return text[:i]
			}
			break
		}
	}
	return text
}

func showBrowsed(m *leader.Browsed, deadLettered bool, encoding string) browsedMessage {
	body := m.Message.Body
	if len(body) < m.BodyBytes {
		body = wholeCharacters(body)
	}
	j := browsedMessage{
		Number: m.Number, State: stateReady, Consumer: m.Consumer, Redelivered: m.Redelivered, Returned: m.Returned, Failed: m.Failed,
		PublishedAt: m.At.UnixMilli(), Exchange: m.Message.Exchange, RoutingKey: m.Message.RoutingKey, PayloadBytes: m.BodyBytes,
		content: contentOf(m.Message.Properties, body, browseBytesMax, encoding),
	}
	if !m.Deadline.IsZero() {
		j.ExpiresAt = m.Deadline.UnixMilli()
	}
	switch {
	case deadLettered:
		j.State, j.Reason, j.DiedAt = stateDead, m.Reason.String(), m.Died.UnixMilli()
	case m.Held:
		j.State = stateUnacked
	}
	return j
}

// messageQueue finds the queue that holds the messages in the path, if the caller may read them. That is either the
// named queue or the hidden queue of a delayed message exchange.
func (s *Server) messageQueue(w http.ResponseWriter, r *http.Request, p params) (q topology.Queue, ok bool) {
	name, ofExchange := p["exchange"]
	if ofExchange {
		s.cfg.Definitions.View(func(t *topology.Topology) {
			if x := t.Exchange(p["vhost"], name); x != nil && x.DelayQueue != 0 {
				q, ok = *t.QueueByID(x.DelayQueue), true
			}
		})
		if !ok {
			missing(w)
		}
	} else {
		name = p["queue"]
		q, _, ok = s.findQueue(w, p)
	}
	if !ok || !permitted(w, r, auth.Read, auth.Resource{VHost: p["vhost"], Name: name, Exchange: ofExchange}) {
		return q, false
	}
	if err := topology.CheckExclusive(&q, ""); err != nil && !callerOf(r.Context()).administers() {
		failed(w, err)
		return q, false
	}
	return q, true
}

// permitted says whether the caller may do something as a client of AMQP; if not, it
// answers the request.
func permitted(w http.ResponseWriter, r *http.Request, a auth.Access, to auth.Resource) bool {
	c := callerOf(r.Context())
	if c.operator {
		return true
	}
	if err := c.id.CheckAccess(a, to); err != nil {
		reply(w, http.StatusUnauthorized, problem{"not_authorised", err.Error()})
		return false
	}
	return true
}

// queryNumber reads a whole number of a query, at most so large; what is not there is usual.
func queryNumber(query url.Values, name string, usual, most uint64) (uint64, string) {
	if !query.Has(name) {
		return usual, ""
	}
	n, err := strconv.ParseUint(query.Get(name), 10, 64)
	if err != nil || n > most {
		return 0, fmt.Sprintf("%s must be a whole number from 0 to %d", name, most)
	}
	return n, ""
}

// browseMessages shows what is in a queue, page by page, and leaves it as it is.
func (s *Server) browseMessages(w http.ResponseWriter, r *http.Request, p params) {
	q, ok := s.messageQueue(w, r, p)
	if !ok {
		return
	}
	query := r.URL.Query()
	after, wrong1 := queryNumber(query, "after", 0, 1<<63)
	limit, wrong2 := queryNumber(query, "limit", browseLimit, browseLimitMax)
	payload, wrong3 := queryNumber(query, "truncate", browsePayload, browseBytesMax)
	filter, wrong4 := filterInQuery(query)
	state, encoding := query.Get("state"), query.Get("encoding")
	switch {
	case wrong1+wrong2+wrong3+wrong4 != "":
		badRequest(w, cmp.Or(wrong1, wrong2, wrong3, wrong4))
		return
	case state != "" && state != stateUnacked && state != stateDead:
		badRequest(w, "state must be unacknowledged or dead_lettered, or be omitted")
		return
	case encoding == "":
		encoding = "auto"
	case encoding != "auto" && encoding != "base64":
		badRequest(w, "Unsupported encoding. Please use auto or base64.")
		return
	}
	look := leader.Browse{After: after, Limit: int(limit), Bytes: int(payload), Letters: state == stateDead, Held: state == stateUnacked}
	sight, err := s.cfg.Messages.Browse(r.Context(), q.ID, look, filter)
	if err != nil {
		failed(w, err)
		return
	}
	list := make([]browsedMessage, len(sight.Messages))
	for i := range list {
		list[i] = showBrowsed(&sight.Messages[i], look.Letters, encoding)
	}
	reply(w, http.StatusOK, browsedJSON{list, next(sight.Next)})
}

type browsedJSON struct {
	Messages []browsedMessage `json:"messages"`
	Next     *uint64          `json:"next"` // null: that was all
}

func next(n uint64) *uint64 {
	if n == 0 {
		return nil
	}
	return &n
}

// operateTime is how long messages are looked for by a filter before those that were found
// are dealt with.
const operateTime = 3 * time.Second

// operateMessages deletes, moves or requeues single messages: those with the numbers that
// the request names, or that its filter finds.
func (s *Server) operateMessages(what string) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		q, ok := s.messageQueue(w, r, p)
		if !ok {
			return
		}
		f, ok := body(w, r)
		if !ok {
			return
		}
		o, reason := operationOf(f)
		search, invalid := searchOf(f)
		if reason = cmp.Or(reason, invalid); reason == "" {
			switch what {
			case "move":
				o.To, reason = destinationOf(f)
			case "requeue":
				o.To = backFor(&q, o.Letters)
			}
		}
		if reason != "" {
			badRequest(w, reason)
			return
		}
		if o.To != nil && !s.mayMove(w, r, q.VHost, o.To) {
			return
		}
		var more uint64
		if o.Numbers == nil {
			var err error
			if o.Numbers, more, err = s.find(r.Context(), q.ID, search, o.Letters); err != nil {
				failed(w, err)
				return
			}
		}
		done, err := s.cfg.Messages.Operate(r.Context(), q.ID, o)
		if errors.Is(err, leader.ErrUnavailable) { // it may have removed messages
			s.audit(r, "messages."+what, "vhost", q.VHost, "queue", q.Name, "messages", done.Done, "outcome", "unknown")
		}
		if err != nil {
			failed(w, err)
			return
		}
		s.audit(r, "messages."+what, "vhost", q.VHost, "queue", q.Name, "messages", done.Done)
		reply(w, http.StatusOK, operatedJSON{done.Done, done.Held, done.Failed, done.Cause, next(more)})
	}
}

type operatedJSON struct {
	Done   uint64  `json:"done"`
	Held   uint64  `json:"held" renamed:"unacknowledged"` // consumers have them
	Failed uint64  `json:"failed"`                        // could not be moved
	Reason string  `json:"reason,omitempty"`
	Next   *uint64 `json:"next"` // after which a filter has not looked yet; null: it has looked at all
}

// mayMove says whether the caller may publish to where messages are to go; if not, it
// answers the request. To a topic exchange they keep their own keys only when the caller is
// kept from none.
func (s *Server) mayMove(w http.ResponseWriter, r *http.Request, vhost string, to *leader.Destination) bool {
	exchange := auth.Resource{VHost: vhost, Name: to.Exchange, Exchange: true}
	if !permitted(w, r, auth.Write, exchange) {
		return false
	}
	var err error
	topic := false
	s.cfg.Definitions.View(func(t *topology.Topology) {
		if x := t.Exchange(vhost, to.Exchange); x != nil { // else no message can be moved there
			err, topic = topology.CheckPublish(x), x.Type == topology.Topic
		}
	})
	if c := callerOf(r.Context()); err == nil && topic && !c.operator {
		switch {
		case to.HasKey:
			err = c.id.CheckTopicAccess(auth.Write, exchange, to.Key)
		case !c.id.AnyTopic(exchange):
			err = fmt.Errorf("topic permissions restrict user '%s' on exchange '%s' in vhost '%s', so to.routing_key is required", c.name(), to.Exchange, vhost)
		}
	}
	if err != nil {
		reply(w, http.StatusUnauthorized, problem{"not_authorised", err.Error()})
	}
	return err == nil
}

// backFor is where requeued messages go: dead letters that are on their way into the queue
// again, delayed messages to where they would go later, others to the queue in which they died.
func backFor(q *topology.Queue, deadLettered bool) *leader.Destination {
	switch {
	case q.Delays != "":
		return &leader.Destination{}
	case deadLettered:
		return &leader.Destination{Queue: q.Name}
	default:
		return &leader.Destination{Back: true}
	}
}

func operationOf(f spec.Object) (o leader.Operation, reason string) {
	switch f["state"] {
	case nil, "":
	case stateDead:
		o.Letters = true
	default:
		return o, "state must be dead_lettered, or be omitted"
	}
	list, given := f["numbers"].([]any)
	_, filtered := f["filter"].(map[string]any)
	if given == filtered || (f["numbers"] != nil && f["filter"] != nil) {
		return o, "select the messages with either numbers or filter, but not both"
	}
	if len(list) > leader.MaxOperated {
		return o, fmt.Sprintf("numbers must not have more than %d elements", leader.MaxOperated)
	}
	if given {
		o.Numbers = []uint64{}
	}
	for _, v := range list {
		n, ok := v.(int64)
		if !ok || n <= 0 {
			return o, "numbers must contain only positive integers"
		}
		o.Numbers = append(o.Numbers, uint64(n))
	}
	return o, ""
}

// destinationOf is where messages are moved: {"queue": name}, or {"exchange": name} with a
// routing_key or their own.
func destinationOf(f spec.Object) (*leader.Destination, string) {
	object, _ := f["to"].(map[string]any)
	to := spec.Object(object)
	for name := range to {
		if name != "queue" && name != "exchange" && name != "routing_key" {
			return nil, fmt.Sprintf(`unknown field %q in "to"; use queue, or exchange and routing_key`, spec.Truncate(name))
		}
	}
	queue, ok1 := to.OptionalString("queue")
	exchange, ok2 := to.OptionalString("exchange")
	key, ok3 := to.OptionalString("routing_key")
	toExchange := to["exchange"] != nil
	if !ok1 || !ok2 || !ok3 || (queue == "") == !toExchange {
		return nil, `the field "to" must be an object with either "queue" or "exchange"`
	}
	return &leader.Destination{Queue: queue, Exchange: exchange, Key: key, HasKey: to["routing_key"] != nil}, ""
}

// messageSearch selects up to limit messages that match a filter, after a message number.
type messageSearch struct {
	filter string
	after  uint64
	limit  int
}

func searchOf(f spec.Object) (search messageSearch, reason string) {
	limit, limited := f.Int("limit")
	after, resumed := f.Int("after")
	switch {
	case f["limit"] != nil && (!limited || limit < 1):
		return search, "limit must be a positive integer without a decimal point"
	case f["after"] != nil && (!resumed || after < 0):
		return search, "after must be 0 or a positive integer without a decimal point"
	case f["numbers"] != nil && (limited || resumed):
		return search, "limit and after apply only to a filter, not to numbers"
	case !limited || limit > leader.MaxOperated:
		limit = leader.MaxOperated
	}
	filter, reason := encodeFilter(spec.ObjectOf(f["filter"]))
	return messageSearch{filter, uint64(after), int(limit)}, reason
}

// find returns the numbers of the selected messages, and the number after which to continue, or 0 at the end.
func (s *Server) find(ctx context.Context, id queue.ID, search messageSearch, deadLettered bool) (numbers []uint64, more uint64, err error) {
	numbers, more = []uint64{}, search.after
	for end := time.Now().Add(operateTime); ; {
		look := leader.Browse{After: more, Limit: search.limit - len(numbers), Letters: deadLettered}
		sight, err := s.cfg.Messages.Browse(ctx, id, look, search.filter)
		if err != nil {
			return nil, 0, err
		}
		for i := range sight.Messages {
			if !sight.Messages[i].Held {
				numbers = append(numbers, sight.Messages[i].Number)
			}
		}
		more = sight.Next
		if more == 0 || len(numbers) >= search.limit || time.Now().After(end) {
			return numbers, more, nil
		}
	}
}
