package management

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/moves"
	"github.com/warrenmq/warren/broker/management/internal/streams"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/moveplan"
)

// queueAPI serves queues.
type queueAPI struct {
	defs       api.Catalog
	audit      *auditlog.Log
	peers      nodequery.Client
	placeOf    func(*topology.Queue) Place
	health     func() Health
	timeout    time.Duration
	operations *auditlog.Operations
	clients    *clientAPI

	index     queueIndex
	snapshots snapshotCache
}

func (s *queueAPI) routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/queues /api/queues/detailed /api/queues/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: sampled(s.listQueues), Query: api.Listing + "disable_stats effective_settings enable_queue_totals exclude_streams " + api.Sampling,
			Response: []queueJSON{},
		},
		{
			Match: "GET /api/queues/{vhost}/{queue}", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, Handler: sampled(s.getQueue), Query: "columns effective_settings " + api.Sampling, Response: queueJSON{},
		},
		{
			Match: "PUT /api/queues/{vhost}/{queue}", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.putQueue, Creates: true, Body: "durable:boolean auto_delete:boolean arguments:object",
		},
		{
			Match: "DELETE /api/queues/{vhost}/{queue}", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Result, DryRun: api.Sandboxed, Handler: ofQueue(s.defs, s.deleteQueue), Query: "if-empty if-unused force",
		},
		{Match: "DELETE /api/queues/{vhost}/{queue}/contents", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: ofQueue(s.defs, s.purgeQueue)},
		{Match: "PUT /api/queues/{vhost}/{queue}/pause", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.pauseQueue(true)},
		{Match: "PUT /api/queues/{vhost}/{queue}/resume", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.pauseQueue(false)},
		{
			Match: "POST /api/queues/{vhost}/{queue}/actions", Tag: api.Administrator, VHost: api.VHostAccess,
			DryRun: api.AccessOnly, Handler: ofQueue(s.defs, s.queueAction), Body: "action:string!",
		},
		{
			Match: "GET /api/users/{user}/queues", Tag: api.Management,
			Cost: api.Total, Handler: sampled(s.userQueues), Query: api.Listing + "disable_stats effective_settings enable_queue_totals " + api.Sampling, Response: []queueJSON{},
		},
		{
			Match: "GET /api/warren/queues/{vhost}/{queue}/explain", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Total, Unreserved: true, Handler: s.explain, Response: explainJSON{},
		},
	}
}

// ofQueue returns a handler that calls serve with the queue named in the path.
func ofQueue(defs api.Catalog, serve func(http.ResponseWriter, *http.Request, topology.Queue) error) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		q, err := defs.FindQueue(p)
		if err != nil {
			return err
		}
		return serve(w, r, q)
	}
}

// queueJSON is a queue in listings.
type queueJSON struct {
	Name            string         `json:"name"`
	VHost           string         `json:"vhost"`
	Type            string         `json:"type"`
	Durable         bool           `json:"durable"`
	AutoDelete      bool           `json:"auto_delete"`
	Exclusive       bool           `json:"exclusive"`
	Arguments       map[string]any `json:"arguments"`
	Node            string         `json:"node"`
	Leader          string         `json:"leader,omitempty"`
	Members         []string       `json:"members,omitempty"`
	Online          []string       `json:"online,omitempty"`
	State           string         `json:"state"`
	Policy          *string        `json:"policy"`
	OperatorPolicy  *string        `json:"operator_policy"`
	EffectivePolicy map[string]any `json:"effective_policy_definition"`
	DeliveryLimit   any            `json:"delivery_limit,omitempty"`    // a number, or "unlimited"
	MaxDeliveryRate float64        `json:"max_delivery_rate,omitempty"` // the effective limit in messages per second
	MaxUnacked      uint32         `json:"max_unacked,omitempty"`
	FairKey         string         `json:"fair_key,omitempty"`

	KeySources    map[string]keySourceJSON `json:"effective_policy_sources,omitempty"`
	Settings      map[string]any           `json:"effective_settings,omitzero"` // see wantsSettings
	Deduplication *deduplicationJSON       `json:"deduplication,omitempty"`

	Group  uint64           `json:"group,omitempty"`  // the queue group of a replicated queue
	Pinned bool             `json:"pinned,omitempty"` // balancing leaves the queue in its group
	Move   *moveplan.Status `json:"move,omitempty"`   // the latest move to another group

	Owner *ConnectionDetails `json:"owner_pid_details,omitempty"` // the connection that an exclusive queue belongs to
	*lengthsJSON
	*queueStats
	*queueDetails
}

// queueStats holds a queue's statistics. They are omitted if the queue's leader does not respond or the request disables them.
type queueStats struct {
	Persistent         uint64   `json:"messages_persistent"`
	InMemory           uint64   `json:"messages_ram"`
	InMemoryReady      uint64   `json:"messages_ready_ram"`
	InMemoryOut        uint64   `json:"messages_unacknowledged_ram"`
	Scheduled          uint64   `json:"messages_scheduled"`
	DeadLetters        uint64   `json:"messages_dlx"`
	DeadLettersDetails details  `json:"messages_dlx_details"`
	DeadBytes          uint64   `json:"message_bytes_dlx"`
	Bytes              uint64   `json:"message_bytes"`
	ReadyBytes         uint64   `json:"message_bytes_ready"`
	UnackedBytes       uint64   `json:"message_bytes_unacknowledged"`
	PersistentSize     uint64   `json:"message_bytes_persistent"`
	InMemorySize       uint64   `json:"message_bytes_ram"`
	Consumers          int      `json:"consumers"`
	Capacity           float64  `json:"consumer_capacity"`
	Utilisation        float64  `json:"consumer_utilisation"`
	Memory             uint64   `json:"memory"`
	IdleSince          string   `json:"idle_since,omitempty"`
	HeadTimestamp      *int64   `json:"head_message_timestamp"`    // in seconds; see readsHeads
	OldestReady        int64    `json:"oldest_ready_at,omitempty"` // publish time in Unix ms; 0 if there is no such message
	OldestUnacked      int64    `json:"oldest_unacknowledged_at,omitempty"`
	Oldest             int64    `json:"oldest_message_at,omitempty"` // the earlier of the two
	Messages           statsMap `json:"message_stats"`

	Duplicates       uint64 `json:"messages_deduplicated"`
	DeduplicationIDs uint64 `json:"deduplication_ids"`

	RestoreIncomplete bool `json:"restore_incomplete,omitempty"`

	Ledger *ledgerJSON `json:"ledger,omitempty"`

	*messageGroupsJSON
	*unackedLimitJSON
	*fairJSON
	*tiersJSON

	from       *observe.Queue
	publishers int // set only when a single queue is requested
}

// tiersJSON divides a stream's message_bytes between the replicas' disks and the object store.
type tiersJSON struct {
	Local  uint64 `json:"message_bytes_local"`
	Remote uint64 `json:"message_bytes_remote"`
}

// queueDetails holds the extra fields that are returned when a single queue is requested.
type queueDetails struct {
	ConsumerDetails []Consumer `json:"consumer_details"`
	SingleActive    *string    `json:"single_active_consumer_tag"`
	Exclusive       *string    `json:"exclusive_consumer_tag"`

	MissingDeadLetterExchange string `json:"missing_dead_letter_exchange,omitempty"`

	SuperStreams []string `json:"super_streams,omitempty"` // the super streams of which this stream is a partition

	FairBacklogs []keyBacklogJSON `json:"fair_backlogs,omitzero"` // nil unless the queue is fair and the caller may read its messages

	// OpenFiles is 0 for every node, because all queues share the node's log.
	OpenFiles  map[string]int `json:"open_files,omitempty"`
	Incoming   []any          `json:"incoming"`                  // always empty; RabbitMQ fills it in rates mode "detailed"
	Deliveries []any          `json:"deliveries"`                // always empty
	Returns    []class        `json:"message_returns,omitempty"` // histogram of requeue counts near the head of the queue
	Latency    float64        `json:"commit_latency,omitempty"`  // commit time of the group's last batch, in ms
	Publishers int            `json:"publishers"`                // number of channels that have published to the queue
	ReadyAgain uint64         `json:"messages_ready_returned"`
	// ByPriority counts ready messages. It is omitted for long queues and for queues without priorities.
	ByPriority   map[uint8]uint64 `json:"messages_by_priority,omitempty"`
	NextRetry    int64            `json:"next_delayed_at,omitempty"` // when the next delayed retry is due, in Unix ms
	LastRetry    int64            `json:"last_delayed_at,omitempty"`
	*delayedJSON                  // messages in a retry delay, plus all messages held by the delayed message exchanges that route to this queue

	*streamJSON
}

// delayedJSON counts delayed messages.
type delayedJSON struct {
	Messages uint64  `json:"messages_delayed"`
	Move     details `json:"messages_delayed_details"`
}

// delayed sums the messages held by delayed message exchanges, given their hidden queues. It returns nil if no queues are given.
func (s *queueAPI) delayed(ctx context.Context, hidden []queue.ID, sampling stats.Ranges) *delayedJSON {
	if len(hidden) == 0 {
		return nil
	}
	list := make([]queueJSON, len(hidden))
	s.addStats(ctx, list, hidden, nodequery.Request{Kind: nodequery.Queues, Ranges: sampling})
	sum := new(delayedJSON)
	for i, q := range list {
		l := q.lengthsJSON
		if l == nil { // the leader did not respond
			l = &lengthsJSON{MessagesDetails: details{Incomplete: true}}
		}
		sum.Messages += l.Messages
		if d := &l.MessagesDetails; i == 0 {
			sum.Move = details{Rate: d.Rate, Samples: d.Samples, Incomplete: d.Incomplete}
		} else {
			sum.Move.add(d)
		}
	}
	return sum
}

// delaysFor returns the hidden queue of each delayed message exchange with a binding to q.
func (s *queueAPI) delaysFor(q *topology.Queue) (hidden []queue.ID) {
	s.defs.View(func(t *topology.Topology) {
		for _, b := range t.BindingsTo(q.VHost, q.Name, false) {
			if x := t.Exchange(b.VHost, b.Source); x != nil && x.DelayQueue != 0 && !slices.Contains(hidden, x.DelayQueue) {
				hidden = append(hidden, x.DelayQueue)
			}
		}
	})
	return hidden
}

// retries reports whether q delays requeued messages.
func (s *queueAPI) retries(q *topology.Queue) (wait bool) {
	s.defs.View(func(t *topology.Topology) { wait = t.Settings(q).Retry != queue.RetryAtOnce })
	return wait
}

// Place names the nodes that hold a queue.
type Place struct {
	Leader          string // "" if no leader is known
	Members, Online []string
}

// describeQueue fills in the fields that come from the definitions. If "only" names a field, other expensive fields are left empty.
func describeQueue(t *topology.Topology, q *topology.Queue, only string) queueJSON {
	wanted := func(member string) bool { return only == "" || only == member }
	j := queueJSON{
		Name: q.Name, VHost: q.VHost, Type: q.Type(), Durable: q.Durable, AutoDelete: q.AutoDelete, Exclusive: q.Exclusive, State: "running",
		Group: q.Group, Pinned: q.Move().Pinned, Move: moves.StatusOf(q),
	}
	if q.Paused {
		j.State = "paused"
	}
	if wanted("arguments") {
		j.Arguments = message.JSONTable(q.Arguments)
	}
	user, operator := t.QueuePolicies(q)
	j.Policy, j.OperatorPolicy = policyName(user), policyName(operator)
	if wanted("effective_policy_definition") || wanted("effective_policy_sources") {
		j.EffectivePolicy, j.KeySources = policy.Effective(user, operator), keySources(user, operator)
		if j.EffectivePolicy == nil {
			j.EffectivePolicy = map[string]any{}
		}
	}
	if only == "effective_settings" {
		j.Settings = effectiveSettings(t, q)
	}
	if wanted("max_delivery_rate") || wanted("max_unacked") || wanted("fair_key") {
		s := t.Settings(q)
		j.MaxDeliveryRate, j.MaxUnacked, j.FairKey = s.Controls.DeliveryRate, s.MaxUnacked, string(s.FairKey)
	}
	if wanted("deduplication") {
		j.Deduplication = queueDeduplication(t, q)
	}
	if wanted("delivery_limit") && policy.KindOf(q.Arguments) == policy.QuorumQueue {
		j.DeliveryLimit = "unlimited"
		if limit := t.Settings(q).DeliveryLimit; limit.Set && limit.N >= 0 {
			j.DeliveryLimit = limit.N
		}
	}
	return j
}

// place fills in the nodes of a queue's leader and replicas. Do not call it inside Definitions.View: place also locks the definitions, and
// nested locking deadlocks if a writer is waiting.
func (s *queueAPI) place(j *queueJSON, q *topology.Queue) {
	j.at(q, s.placeOf(q))
}

func (j *queueJSON) at(q *topology.Queue, at Place) {
	j.Node = at.Leader
	if q.Group != 0 {
		j.Leader, j.Members, j.Online = at.Leader, at.Members, at.Online
	}
}

func policyName(p *policy.Policy) *string {
	if p == nil {
		return nil
	}
	return &p.Name
}

func (s *queueAPI) getQueue(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	q, err := s.defs.FindQueue(p)
	if err != nil {
		return err
	}
	var j queueJSON
	s.defs.View(func(t *topology.Topology) {
		j = describeQueue(t, &q, "")
		if wantsSettings(r) {
			j.Settings = effectiveSettings(t, &q)
		}
	})
	s.place(&j, &q)
	list := []queueJSON{j}
	s.addStats(r.Context(), list, []queue.ID{q.ID}, nodequery.Request{Kind: nodequery.Queues, Ranges: sampling, Heads: readsHeads(r, 1), Publishers: true})
	s.addOwners(r.Context(), list, []topology.Queue{q})
	delayed := s.delayed(r.Context(), s.delaysFor(&q), sampling)
	backlogs := showFairBacklogs(r, &q, list[0].queueStats)
	ctx := api.WithoutWarnings(r.Context()) // most commands that read a queue ignore its consumers
	return s.clients.consumersOf(&q).With(ctx, func(consumers []Consumer) error {
		s.addDetails(&list[0], &q, consumers, delayed)
		list[0].FairBacklogs = backlogs
		return api.ReplyOne(w, r, list[0])
	})
}

// addDetails fills in the fields that only a single queue has.
func (s *queueAPI) addDetails(j *queueJSON, q *topology.Queue, consumers []Consumer, delayed *delayedJSON) {
	details := queueDetails{ConsumerDetails: consumers, Incoming: []any{}, Deliveries: []any{}, OpenFiles: make(map[string]int), delayedJSON: delayed}
	for _, c := range details.ConsumerDetails {
		if c.ActivityStatus == "single_active" && !q.Stream() { // a stream has one active consumer per group
			details.SingleActive = &c.Tag
		}
		if c.Exclusive {
			details.Exclusive = &c.Tag
		}
	}
	if f := j.queueStats; f != nil {
		details.Returns, details.Latency = classesOf(f.from.Returns[:], leader.ReturnBounds[:]), float64(f.from.Latency)/float64(time.Millisecond)
		details.Publishers, details.ReadyAgain, details.ByPriority = f.publishers, f.from.Returned, f.from.Priorities
		details.NextRetry, details.LastRetry = api.Milliseconds(f.from.NextRetry), api.Milliseconds(f.from.LastRetry)
		details.streamJSON = describeStream(f.from.Stream, details.ConsumerDetails)
		if s.retries(q) {
			if details.delayedJSON == nil {
				details.delayedJSON = new(delayedJSON)
			}
			details.delayedJSON.Messages += f.from.Delayed
		}
	}
	for _, node := range j.Online {
		details.OpenFiles[node] = 0
	}
	s.defs.View(func(t *topology.Topology) {
		details.MissingDeadLetterExchange, details.SuperStreams = missingDeadLetterExchange(t, q), streams.SuperStreamsOf(t, q)
	})
	j.queueDetails = &details
}

func (s *queueAPI) deleteQueue(w http.ResponseWriter, r *http.Request, q topology.Queue) error {
	query := r.URL.Query()
	return s.operations.Perform(w, r, q.VHost, func(session *core.Session) (bool, error) {
		_, err := session.DeleteQueue(r.Context(), q.Name, query.Get("if-unused") == "true", query.Get("if-empty") == "true")
		return false, err
	})
}

func (s *queueAPI) purgeQueue(w http.ResponseWriter, r *http.Request, q topology.Queue) error {
	return s.operations.Perform(w, r, q.VHost, func(session *core.Session) (bool, error) {
		n, err := session.Purge(r.Context(), q.Name)
		if err == nil {
			s.audit.Record(r, "queue.purge", "vhost", q.VHost, "queue", q.Name, "messages", n)
		}
		return false, err
	})
}

// queueAction rejects every action, as RabbitMQ 4 does. Actions existed only for classic mirrored queues.
func (s *queueAPI) queueAction(_ http.ResponseWriter, r *http.Request, _ topology.Queue) error {
	f, err := api.Body(r, "action")
	if err != nil {
		return err
	}
	return api.BadField("unknown", fmt.Sprint(f["action"]))
}

func (s *queueAPI) putQueue(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := s.defs.BodyIn(r, p)
	if err != nil {
		return err
	}
	q, reason := spec.Queue(p["vhost"], p["queue"], f)
	if reason != "" {
		return api.BadRequest(reason)
	}
	return s.operations.Perform(w, r, q.VHost, func(session *core.Session) (bool, error) {
		info, err := session.DeclareQueue(r.Context(), core.QueueSpec{Name: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.Arguments})
		if err == nil {
			s.operations.WarnOfArguments(w, arguments.Queue, q.VHost, q.Name, q.Arguments)
			s.operations.WarnOfSettings(w, info.Queue)
			s.warnOfIgnoredType(w, p, f)
		}
		return info.Created, s.defs.CheckDeclared(r, auth.Resource{VHost: q.VHost, Name: q.Name}, info.Created, err)
	})
}

// warnOfIgnoredType warns if a declaration names a queue type outside its arguments, and the queue has another type. The field alone is no
// mistake: clients send it along with x-queue-type, and the response to a GET has it.
func (s *queueAPI) warnOfIgnoredType(w http.ResponseWriter, p api.Params, f spec.Object) {
	for _, field := range []string{"type", "queue_type", "queue-type"} {
		wanted, actual := topology.QueueTypeName(f.String(field)), ""
		if wanted == "" {
			continue
		}
		s.defs.View(func(t *topology.Topology) {
			if q := t.Queue(p["vhost"], p["queue"]); q != nil {
				actual = describeQueue(t, q, "").Type
			}
		})
		if actual != "" && actual != wanted {
			api.AddWarning(w, fmt.Sprintf(`the field %q is ignored, and the queue's type is %s; set "x-queue-type" in "arguments"`, field, actual))
		}
	}
}

// pauseQueue pauses or resumes a queue. It requires the configure permission because, like deletion, it affects all
// consumers. Only an administrator can pause another connection's exclusive queue.
func (s *queueAPI) pauseQueue(paused bool) api.Handler {
	event := "queue.resumed"
	if paused {
		event = "queue.paused"
	}
	return ofQueue(s.defs, func(w http.ResponseWriter, r *http.Request, q topology.Queue) error {
		if err := api.CheckAccess(r, auth.Configure, auth.Resource{VHost: q.VHost, Name: q.Name}); err != nil {
			return err
		}
		if err := topology.CheckExclusive(&q, ""); err != nil && !api.CallerOf(r.Context()).IsAdministrator() {
			return err
		}
		ctx, cancel := context.WithTimeout(r.Context(), s.timeout)
		defer cancel()
		result, err := s.defs.Apply(ctx, topology.PauseQueue{VHost: q.VHost, Name: q.Name, Paused: paused})
		if len(result.Changes) > 0 { // audit even if err is set: the change can be stored although the queue's leader has not responded
			s.audit.Record(r, event, "vhost", q.VHost, "queue", q.Name)
		}
		if err != nil {
			return err
		}
		return api.Done(w, false)
	})
}
