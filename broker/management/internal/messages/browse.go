package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
)

// Browser lists, moves, deletes and reschedules stored messages without consuming them.
type Browser struct {
	Defs  api.Catalog
	Audit *auditlog.Log
	Store Store
	Now   func() time.Time

	Memory *budget.Budget // nil means unlimited
}

// Routes returns the route table.
func (s *Browser) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/warren/queues/{vhost}/{queue}/messages /api/warren/exchanges/{vhost}/{exchange}/messages",
			Tag:   api.Management, VHost: api.VHostAccess, Handler: s.browseMessages, Query: api.Browsing, Response: browsedJSON{},
		},
		{
			Match: "GET /api/warren/queues/{vhost}/{queue}/messages/deaths", Tag: api.Management, VHost: api.VHostAccess,
			Handler: s.countDeaths, Query: "after limit split", Response: deathsJSON{},
		},
		{
			Match: "POST /api/warren/queues/{vhost}/{queue}/messages/delete /api/warren/exchanges/{vhost}/{exchange}/messages/delete",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.operateMessages("delete"), Selects: true, Body: operateBody, Response: operatedJSON{},
		},
		{
			Match: "POST /api/warren/queues/{vhost}/{queue}/messages/move /api/warren/exchanges/{vhost}/{exchange}/messages/move",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.operateMessages("move"), Selects: true, Body: operateBody + " to:object", Response: operatedJSON{},
		},
		{
			Match: "POST /api/warren/queues/{vhost}/{queue}/messages/requeue /api/warren/exchanges/{vhost}/{exchange}/messages/requeue",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.operateMessages("requeue"), Selects: true, Body: operateBody + " original_address:boolean", Response: operatedJSON{},
		},
		{
			Match: "GET /api/queues/{vhost}/{queue}/scheduled /api/exchanges/{vhost}/{exchange}/scheduled",
			Tag:   api.Management, VHost: api.VHostAccess,
			Handler: s.listScheduled, Query: "after limit truncate encoding", Response: scheduledPage{},
		},
		{
			Match: "PUT /api/queues/{vhost}/{queue}/scheduled/{message_id} /api/queues/{vhost}/{queue}/scheduled/number/{number}",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.changeScheduled, Selects: true, Body: "deliver_at:integer!", Response: map[string]uint64{},
		},
		{
			Match: "DELETE /api/queues/{vhost}/{queue}/scheduled/{message_id} /api/queues/{vhost}/{queue}/scheduled/number/{number}",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.changeScheduled, Response: map[string]uint64{},
		},
		{
			Match: "PUT /api/exchanges/{vhost}/{exchange}/scheduled/{message_id} /api/exchanges/{vhost}/{exchange}/scheduled/number/{number}",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.changeScheduled, Selects: true, Body: "deliver_at:integer!", Response: map[string]uint64{},
		},
		{
			Match: "DELETE /api/exchanges/{vhost}/{exchange}/scheduled/{message_id} /api/exchanges/{vhost}/{exchange}/scheduled/number/{number}",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.changeScheduled, Response: map[string]uint64{},
		},
	}
}

// Store reads and changes the messages of any queue. See management.Messages.
type Store interface {
	Browse(ctx context.Context, id queue.ID, b leader.Browse, filter string) (leader.BrowsePage, error)
	Operate(ctx context.Context, id queue.ID, o leader.Operation) (leader.Operated, error)
	ListScheduled(ctx context.Context, id queue.ID, q leader.ScheduleQuery) (leader.SchedulePage, error)
	ChangeScheduled(ctx context.Context, id queue.ID, c leader.ScheduleChange) (uint64, error)
}

const (
	browseLimit    = 50   // default number of messages in a response
	browseLimitMax = 500  // maximum number of messages in a response
	browsePayload  = 4096 // default number of payload bytes shown per message
	browseBytesMax = 16 << 20
)

// browsedMessage is a stored message. Times are in Unix milliseconds.
type browsedMessage struct {
	Number       uint64  `json:"number"`
	Offset       *uint64 `json:"offset,omitempty"` // only in a stream
	State        string  `json:"state"`
	Consumer     string  `json:"consumer_tag,omitempty"`
	Redelivered  bool    `json:"redelivered"`
	Returned     uint32  `json:"returned" renamed:"requeue_count"`
	Failed       uint32  `json:"failed"` // requeues that count against the delivery limit
	PublishedAt  int64   `json:"published_at"`
	ExpiresAt    int64   `json:"expires_at,omitempty"`
	Reason       string  `json:"reason,omitempty"` // why it was dead-lettered
	DiedAt       int64   `json:"died_at,omitempty"`
	Exchange     string  `json:"exchange"`
	RoutingKey   string  `json:"routing_key"`
	PayloadBytes int     `json:"payload_bytes"`
	content
	Body *decodedBody `json:"amqp10_body,omitempty"`
}

// The states of a message. Pending dead-lettered messages are numbered separately and listed only on request.
const (
	stateReady   = "ready"
	stateUnacked = "unacknowledged"
	stateDead    = "dead_lettered"
)

func showBrowsed(m *leader.Browsed, deadLettered bool, encoding string) browsedMessage {
	body := m.Message.Body
	if len(body) < m.BodyBytes {
		body = api.WholeCharacters(body)
	}
	j := browsedMessage{
		Number: m.Number, State: stateReady, Consumer: m.Consumer, Redelivered: m.Redelivered, Returned: m.Returned, Failed: m.Failed,
		PublishedAt: m.At.UnixMilli(), Exchange: m.Message.Exchange, RoutingKey: m.Message.RoutingKey, PayloadBytes: m.BodyBytes,
		content: contentOf(m.Message.Properties, body, browseBytesMax, encoding),
	}
	if properties, _ := j.Properties.(map[string]any); properties["type"] == encodedBodyType {
		j.Body = decodeBody(m.Message.Body, len(m.Message.Body) < m.BodyBytes)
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

// messageQueue returns the queue named in the URL path. It fails unless the caller may read the queue's messages. If the path names a
// delayed message exchange, the result is that exchange's hidden queue.
func (s *Browser) messageQueue(r *http.Request, p api.Params) (q topology.Queue, err error) {
	name, ofExchange := p["exchange"]
	if ofExchange {
		err = api.ErrMissing
		s.Defs.View(func(t *topology.Topology) {
			if x := t.Exchange(p["vhost"], name); x != nil && x.DelayQueue != 0 {
				q, err = *t.QueueByID(x.DelayQueue), nil
			}
		})
	} else {
		name = p["queue"]
		q, err = s.Defs.FindQueue(p)
	}
	if err != nil {
		return q, err
	}
	if err := checkAccess(r, auth.Read, auth.Resource{VHost: p["vhost"], Name: name, Exchange: ofExchange}); err != nil {
		return q, err
	}
	if err := topology.CheckExclusive(&q, ""); err != nil && !api.CallerOf(r.Context()).IsAdministrator() {
		return q, err
	}
	return q, nil
}

// checkAccess checks one permission. Unlike api.CheckAccess, it includes the cause of a denial in the response.
func checkAccess(r *http.Request, a auth.Access, to auth.Resource) error {
	c := api.CallerOf(r.Context())
	if c.Operator {
		return nil
	}
	if err := c.Identity.CheckAccess(a, to); err != nil {
		return api.NotAuthorized(errcode.Of(err).Code, err.Error())
	}
	return nil
}

// browseMessages serves a page of a queue's messages without changing the queue.
func (s *Browser) browseMessages(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := s.messageQueue(r, p)
	if err != nil {
		return err
	}
	query := r.URL.Query()
	after, badAfter := api.QueryNumber(query, "after", 0, 1<<63)
	limit, badLimit := api.QueryNumber(query, "limit", browseLimit, browseLimitMax)
	payload, badTruncate := api.QueryNumber(query, "truncate", browsePayload, browseBytesMax)
	filter, badFilter := filterInQuery(query)
	state, encoding := query.Get("state"), query.Get("encoding")
	switch {
	case badAfter+badLimit+badTruncate+badFilter != "":
		return api.BadRequest(cmp.Or(badAfter, badLimit, badTruncate, badFilter))
	case state != "" && state != stateUnacked && state != stateDead:
		return api.BadRequest("state must be unacknowledged or dead_lettered, or be omitted")
	case encoding == "":
		encoding = "auto"
	case encoding != "auto" && encoding != "base64":
		return api.BadRequest("Unsupported encoding. Please use auto or base64.")
	}
	if filter, err = s.filterForLevel(filter); err != nil {
		return err
	}
	memory, err := s.reservePage(w, r, limit, payload)
	if err != nil {
		return err
	}
	defer memory.Close()
	request := leader.Browse{After: after, Limit: int(limit), Bytes: int(payload), Letters: state == stateDead, Held: state == stateUnacked}
	found, err := s.Store.Browse(r.Context(), q.ID, request, filter)
	if err != nil {
		return err
	}
	page := showPage(&found, q.Stream(), request.Letters, encoding)
	page.QueueID = queueID(&q)
	return replyPage(w, page.Messages, page.position)
}

// showPage ends the page early if its decoded bodies reach decodedBytesMax.
func showPage(found *leader.BrowsePage, stream, deadLettered bool, encoding string) browsedJSON {
	list, decoded := make([]browsedMessage, 0, len(found.Messages)), 0
	for i := range found.Messages {
		if decoded >= decodedBytesMax {
			return browsedJSON{list, position{Next: next(list[i-1].Number)}}
		}
		m := showBrowsed(&found.Messages[i], deadLettered, encoding)
		if stream {
			m.Offset = new(m.Number - 1)
		}
		list, decoded = append(list, m), decoded+m.Body.size()
	}
	return browsedJSON{list, position{Next: next(found.Next)}}
}

type browsedJSON struct {
	Messages []browsedMessage `json:"messages"`
	position
}

// position says which queue a page is from, and where the next page starts.
type position struct {
	QueueID string  `json:"queue_id"`
	Next    *uint64 `json:"next"` // null on the last page
}

// queueID tells a queue from an earlier one of the same name, whose messages had the same numbers. It is text, because JavaScript would
// round a large number.
func queueID(q *topology.Queue) string { return strconv.FormatUint(uint64(q.ID), 10) }

// checkQueueID refuses a request whose messages were selected in an earlier queue of the same name.
func checkQueueID(f spec.Object, q *topology.Queue) error {
	id, isText := f["queue_id"].(string)
	switch {
	case f["queue_id"] != nil && !isText:
		return api.BadField("not_string", "queue_id")
	case isText && id != queueID(q):
		return conflict("the queue was deleted and declared again after its messages were listed; list them again")
	}
	return nil
}

func next(n uint64) *uint64 {
	if n == 0 {
		return nil
	}
	return &n
}

// operateMessages deletes, moves or requeues messages. The request selects them by number or by filter.
func (s *Browser) operateMessages(what string) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		q, err := s.messageQueue(r, p)
		if err != nil {
			return err
		}
		f, err := api.Body(r)
		if err != nil {
			return err
		}
		o, reason := operationOf(f)
		search, invalid := searchOf(f)
		if reason = cmp.Or(reason, invalid); reason == "" {
			switch what {
			case "move":
				o.To, reason = destinationOf(f)
			case "requeue":
				o.To, reason = requeueTarget(f, &q, o.Letters)
			}
		}
		if reason != "" {
			return api.BadRequest(reason)
		}
		search.filter, err = s.filterForLevel(search.filter)
		if err := cmp.Or(checkQueueID(f, &q), err, s.checkMove(r, q.VHost, o.To)); err != nil {
			return err
		}
		var result operatedJSON
		dry := dryrun.Active(r.Context())
		if dry && q.Stream() {
			return leader.ErrStream
		}
		if dry || o.Numbers == nil || (o.To != nil && o.To.Back) {
			o.Numbers, err = s.choose(r, &q, o, search, &result)
		}
		if err := cmp.Or(err, r.Context().Err()); err != nil {
			return err
		}
		if dry {
			return api.Reply(w, result)
		}
		done, err := s.Store.Operate(r.Context(), q.ID, o)
		if errors.Is(err, leader.ErrUnavailable) { // audit the attempt, because messages may have been removed despite the error
			s.Audit.Record(r, "messages."+what, "vhost", q.VHost, "queue", q.Name, "messages", done.Done, "outcome", "unknown")
		}
		if err != nil {
			return err
		}
		s.Audit.Record(r, "messages."+what, "vhost", q.VHost, "queue", q.Name, "messages", done.Done)
		result.Done, result.Held = done.Done, result.Held+done.Held
		result.addFailures(done.Failed, done.Cause)
		return api.Reply(w, result)
	}
}

type operatedJSON struct {
	Done   uint64 `json:"done"`
	Held   uint64 `json:"held" renamed:"unacknowledged"` // messages skipped because consumers hold them
	Failed uint64 `json:"failed"`                        // could not be moved
	Reason string `json:"reason,omitempty"`
	// Warning is set by a dry run if the destination's limits can remove the messages again.
	Warning      string            `json:"warning,omitempty"`
	Next         *uint64           `json:"next"`                   // cursor (a message number) for continuing the search; null at the end
	Destinations map[string]uint64 `json:"destinations,omitempty"` // the selected messages of a replay, by the queue that x-death names
	Unverified   uint64            `json:"unverified,omitempty"`   // those whose x-death a client published
}

// checkMove checks that the caller may write to the destination of an operation, if it has one.
func (s *Browser) checkMove(r *http.Request, vhost string, to *leader.Destination) (err error) {
	switch {
	case to != nil && to.OriginalAddress: // an older leader would ignore it
		return s.requireLevel(level.Seventh, "replaying with the original address")
	case to == nil, to.Back: // each message names its own destination, which visit checks
		return nil
	case to.Queue != "" && checkQueueWrite(r, vhost, to.Queue) == nil: // the refusal of a move names the default exchange
		return nil
	}
	s.Defs.View(func(t *topology.Topology) {
		if x := t.Exchange(vhost, to.Exchange); x != nil { // a missing exchange needs no check: it receives no messages
			err = topology.CheckPublish(x)
		}
	})
	if err != nil {
		err = api.NotAuthorized(errcode.Of(err).Code, err.Error())
	}
	return cmp.Or(s.checkAddress(r, vhost, to), err)
}

// checkQueueWrite checks that the caller may write to a queue, or else to the default exchange, which reaches every queue.
func checkQueueWrite(r *http.Request, vhost, name string) error {
	if checkDefaultWrite(r, vhost) == nil {
		return nil
	}
	return checkAccess(r, auth.Write, auth.Resource{VHost: vhost, Name: name})
}

func checkDefaultWrite(r *http.Request, vhost string) error {
	return checkAccess(r, auth.Write, auth.Resource{VHost: vhost, Exchange: true})
}

// checkAddress checks that the caller may publish with an exchange and a routing key. It cannot check each message's own routing key. A
// caller with topic permissions on the exchange must therefore specify one permitted routing key for all messages.
func (s *Browser) checkAddress(r *http.Request, vhost string, to *leader.Destination) error {
	exchange := auth.Resource{VHost: vhost, Name: to.Exchange, Exchange: true}
	if err := checkAccess(r, auth.Write, exchange); err != nil {
		return err
	}
	var err error
	topic := false
	s.Defs.View(func(t *topology.Topology) {
		x := t.Exchange(vhost, to.Exchange)
		topic = x != nil && x.Type == topology.Topic
	})
	if c := api.CallerOf(r.Context()); topic && !c.Operator {
		switch {
		case to.HasKey:
			err = c.Identity.CheckTopicAccess(auth.Write, exchange, to.Key)
		case !c.Identity.AnyTopic(exchange):
			err = errcode.TopicRefused.Wrap(fmt.Errorf("topic permissions restrict user '%s' on exchange '%s' in vhost '%s', so to.routing_key is required", c.Name(), to.Exchange, vhost))
		}
	}
	if err != nil {
		return api.NotAuthorized(errcode.Of(err).Code, err.Error())
	}
	return nil
}

// requeueTarget returns where an operator's "requeue" sends the messages of q. A delayed exchange's messages are routed immediately.
// Pending dead letters return to q. Other messages return to the queue that dead-lettered them.
func requeueTarget(f spec.Object, q *topology.Queue, deadLettered bool) (to *leader.Destination, reason string) {
	switch original, reason := f.Bool("original_address"); {
	case original && (q.Delays != "" || deadLettered):
		return nil, "original_address does not apply to delayed messages or pending dead letters, which still have that address; omit it"
	case q.Delays != "":
		return &leader.Destination{}, reason
	case deadLettered:
		return &leader.Destination{Queue: q.Name}, reason
	default:
		return &leader.Destination{Back: true, OriginalAddress: original}, reason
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
		n, err := typed.Integer(v)
		if err != nil || n <= 0 {
			return o, "numbers must contain only positive integers"
		}
		o.Numbers = append(o.Numbers, uint64(n))
	}
	return o, ""
}

// destinationOf parses the field "to": {"queue": name}, or {"exchange": name} with an optional routing_key.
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

const operateBody = "numbers:array filter:object state:string limit:integer after:integer through:integer queue_id:string dry_run:boolean"

func (m browsedMessage) MarshalJSON() ([]byte, error) {
	type plain browsedMessage
	return api.MarshalRenamed(plain(m))
}

func (j operatedJSON) MarshalJSON() ([]byte, error) {
	type plain operatedJSON
	return api.MarshalRenamed(plain(j))
}
