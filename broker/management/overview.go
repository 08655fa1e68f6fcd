package management

import (
	"context"
	"math"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/parameters"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// overviewAPI serves cluster-wide totals.
type overviewAPI struct {
	defs                   api.Catalog
	peers                  nodequery.Client
	nodes                  api.NodeSet
	observer               Observer
	operatorPoliciesClosed bool
	defaultQueueType       string
	nodeTags               map[string]string
	version                string
	rabbitMQVersion        string
	clients                *clientAPI
	globals                *parameters.Globals
	queues                 *queueAPI
	nodeAPI                *nodeAPI
	health                 func() Health
}

func (s *overviewAPI) routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/overview", Tag: api.Management,
			Cost: api.Total, Unreserved: true, Handler: sampled(s.overview), Query: "columns disable_stats enable_queue_totals " + api.Sampling, Response: overviewJSON{},
		},
		{Match: "GET /api/warren/message-sizes", Tag: api.Monitoring, Handler: s.messageSizes, Query: api.Listing, Response: []class{}},
	}
}

// overviewJSON summarizes the cluster. RabbitMQ's clients require most of its fields.
type overviewJSON struct {
	ManagementVersion string            `json:"management_version"`
	RatesMode         string            `json:"rates_mode"`
	Retention         retentionJSON     `json:"sample_retention_policies"`
	ExchangeTypes     []named           `json:"exchange_types"`
	ProductVersion    string            `json:"product_version"`
	ProductName       string            `json:"product_name"`
	RabbitMQVersion   string            `json:"rabbitmq_version"`
	ClusterName       string            `json:"cluster_name"`
	ClusterTags       map[string]string `json:"cluster_tags"`
	NodeTags          map[string]string `json:"node_tags"`
	ErlangVersion     string            `json:"erlang_version"`
	ErlangFullVersion string            `json:"erlang_full_version"`
	CryptoLibVersion  string            `json:"crypto_lib_version"`
	SupportStatus     string            `json:"release_series_support_status"`
	DisableStats      bool              `json:"disable_stats"`
	DefaultQueueType  string            `json:"default_queue_type"`
	OperatorUpdates   bool              `json:"is_op_policy_updating_enabled"`
	EnableQueueTotals bool              `json:"enable_queue_totals"`
	RequireExtension  bool              `json:"require_definition_json_extension"`
	Node              string            `json:"node"`
	ObjectTotals      objectTotals      `json:"object_totals"`
	StandbyRole       string            `json:"standby_role,omitempty"`  // only in a paired cluster
	ClosedReason      string            `json:"closed_reason,omitempty"` // why the cluster refuses clients and changes
	*activityJSON
	*nodeListenersJSON
}

// activityJSON holds the overview fields that are omitted when statistics are disabled.
type activityJSON struct {
	MessageStats statsMap        `json:"message_stats"`
	ChurnRates   statsMap        `json:"churn_rates"`
	QueueTotals  queueTotalsJSON `json:"queue_totals"`
	EventQueue   int             `json:"statistics_db_event_queue"` // always 0
}

// queueTotalsJSON holds the message counts of all queues and streams.
type queueTotalsJSON struct {
	lengthsJSON
	*backlogJSON // omitted while an older node is running
}

// backlogJSON counts the ready messages outside streams.
type backlogJSON struct {
	Backlog        uint64  `json:"messages_backlog"`
	BacklogDetails details `json:"messages_backlog_details"`
}

func showBacklog(f *stats.Figures, r *stats.Ranges) *backlogJSON {
	j := &backlogJSON{BacklogDetails: detail(observe.BacklogSchema, f, r, 0)}
	if f.Now != nil {
		j.Backlog = f.Now[0]
	}
	return j
}

// nodeListenersJSON is shown only to callers with the monitoring tag.
type nodeListenersJSON struct {
	Listeners []Listener `json:"listeners"`
	Contexts  []Context  `json:"contexts"`
}

// retentionJSON holds the sample retention periods, in seconds. Detailed is empty, because Warren keeps no samples for individual
// channel-queue pairs.
type retentionJSON struct {
	Global   []int64 `json:"global"`
	Basic    []int64 `json:"basic"`
	Detailed []int64 `json:"detailed"`
}

type objectTotals struct {
	Channels    int `json:"channels"`
	Connections int `json:"connections"`
	Consumers   int `json:"consumers"`
	Exchanges   int `json:"exchanges"`
	Queues      int `json:"queues"`
	Streams     int `json:"streams"` // included in Queues
}

func (s *overviewAPI) overview(w http.ResponseWriter, r *http.Request, _ api.Params, sampling stats.Ranges) error {
	global, basic := s.observer.Retention()
	ctx, query, caller := r.Context(), r.URL.Query(), api.CallerOf(r.Context())
	pair := s.health().Pair
	o := overviewJSON{
		ManagementVersion: s.rabbitMQVersion, RatesMode: "basic", ProductVersion: s.version, ProductName: "Warren",
		Retention:     retentionJSON{ages(global), ages(basic), []int64{}},
		ExchangeTypes: exchangeTypes(), RabbitMQVersion: s.rabbitMQVersion, ClusterName: s.globals.ClusterName(),
		ClusterTags: s.globals.ClusterTags(), NodeTags: s.nodeTags,
		ErlangVersion: "n/a", ErlangFullVersion: "n/a", CryptoLibVersion: "Go crypto", SupportStatus: "supported", DefaultQueueType: s.defaultQueueType,
		OperatorUpdates: !s.operatorPoliciesClosed, Node: s.nodes.Self(), StandbyRole: pair.Role, ClosedReason: pair.Refusal,
		DisableStats: query.Get("disable_stats") == "true", EnableQueueTotals: query.Get("enable_queue_totals") == "true",
	}
	visible := s.defs.VHosts(caller.CanSeeVHost)
	sum := clusterTotals(ctx, s.peers, nodequery.Request{Ranges: sampling, VHosts: visible, Sum: true})
	var err error
	if o.ObjectTotals, err = s.countObjects(ctx, visible, &sum); err != nil {
		return err
	}
	if !o.DisableStats {
		a := &activityJSON{ChurnRates: statsOf(stats.ChurnSchema, &sum.Churn, &sampling, stats.Lengths)}
		all := sum.of(visible)
		a.QueueTotals.lengthsJSON = showLengths(stats.LengthSchema, &all.Lengths, &sampling)
		if !sum.lacksBacklog {
			a.QueueTotals.backlogJSON = showBacklog(&all.Backlog, &sampling)
		}
		a.MessageStats = messageStats(&all, &sampling)
		o.activityJSON = a
	}
	if caller.CanMonitor() {
		o.nodeListenersJSON = &nodeListenersJSON{Listeners: []Listener{}, Contexts: []Context{}}
		for _, n := range s.nodeAPI.allNodes(ctx) {
			o.Listeners = append(o.Listeners, n.Listeners...)
			o.Contexts = append(o.Contexts, n.Contexts...)
		}
	}
	return api.ReplyOne(w, r, o)
}

func ages(keep stats.Retention) (list []int64) {
	for _, s := range keep {
		list = append(list, s.Age)
	}
	return list
}

func exchangeTypes() []named {
	return xslices.Map(topology.ExchangeTypes(), func(name string) named { return named{name, "AMQP " + name + " exchange", true} })
}

// totals holds cluster-wide statistics.
type totals struct {
	VHosts      map[string]*observe.VHost
	Churn       stats.Figures
	Connections int
	Channels    int
	Consumers   int
	Sizes       stats.SizeTally

	counterGaps, lengthGaps stats.Figures   // see observe.Missing
	lacksBacklog            bool            // a node did not report VHost.Backlog
	responded               map[string]bool // by node
}

// noVHosts selects no virtual host, because none has the empty name.
var noVHosts = []string{""}

// clusterTotals sums the statistics of all nodes. It sets the request's kind.
func clusterTotals(ctx context.Context, peers nodequery.Client, request nodequery.Request) totals {
	request.Kind = nodequery.Totals
	sum := totals{VHosts: make(map[string]*observe.VHost), responded: make(map[string]bool)}
	var reports []observe.Coverage
	responses := peers.Query(ctx, request)
	nodes := make([]*observe.Totals, len(responses))
	for i := range responses {
		nodes[i], sum.responded[responses[i].Node] = &responses[i].Totals, true
	}
	observe.ExcuseOutages(nodes, &request.Ranges)
	for _, t := range nodes {
		reports = append(reports, t.Coverage)
		sum.Churn.Add(&t.Churn)
		sum.Connections += t.Connections
		sum.Channels += t.Channels
		sum.Consumers += t.Consumers
		sum.Sizes.Add(&t.Sizes)
		for i := range t.VHosts {
			v := &t.VHosts[i]
			sum.lacksBacklog = sum.lacksBacklog || v.Backlog.Now == nil
			if known := sum.VHosts[v.Name]; known != nil {
				known.Add(v)
				continue
			}
			sum.VHosts[v.Name] = v
		}
	}
	sum.counterGaps, sum.lengthGaps = observe.Missing(reports, &request.Ranges)
	sum.Churn.Add(&sum.counterGaps)
	return sum
}

// of sums the statistics of the given virtual hosts.
func (t *totals) of(vhosts []string) (sum observe.VHost) {
	for _, name := range vhosts {
		if v := t.VHosts[name]; v != nil {
			sum.Add(v)
		}
	}
	sum.Add(&observe.VHost{Lengths: t.lengthGaps, Backlog: t.lengthGaps, Activity: t.counterGaps, Disk: t.counterGaps})
	return sum
}

// countObjects counts the objects that the caller may see.
func (s *overviewAPI) countObjects(ctx context.Context, vhosts []string, all *totals) (n objectTotals, err error) {
	n = objectTotals{Connections: all.Connections, Channels: all.Channels, Consumers: all.Consumers}
	s.defs.View(func(t *topology.Topology) {
		names := s.queues.index.names(t)
		for _, vhost := range vhosts {
			queues := inVHost(names, vhost)
			n.Queues += len(queues)
			n.Streams += xslices.Count(queues, func(q queueName) bool { return q.stream })
			n.Exchanges += t.ExchangeCount(vhost)
		}
	})
	if api.CallerOf(ctx).CanMonitor() {
		return n, nil
	}
	ctx, own := api.WithoutWarnings(ctx), visibleClients(ctx, nil)
	n.Consumers = 0
	if n.Connections, err = queryOf(s.clients, connectionKind, own).Count(ctx); err == nil {
		n.Channels, err = queryOf(s.clients, channelKind, own).Count(ctx)
	}
	return n, err
}

// class is a histogram bucket. It counts the messages above the previous bucket's bound, up to AtMost.
type class struct {
	AtMost   *uint64 `json:"at_most"` // null in the last bucket
	Messages uint64  `json:"messages"`
	Percent  float64 `json:"percent"` // share of all messages
}

// classesOf builds a histogram from counts and upper bounds. The last bucket is unbounded.
func classesOf(counts, bounds []uint64) []class {
	list, all := make([]class, len(counts)), uint64(0)
	for i, n := range counts {
		list[i].Messages = n
		if i < len(bounds) {
			list[i].AtMost = &bounds[i]
		}
		all += n
	}
	for i := range list {
		if all > 0 {
			list[i].Percent = math.Round(1000*float64(list[i].Messages)/float64(all)) / 10
		}
	}
	return list
}

// messageSizes serves a histogram of message sizes in bytes. It covers all messages published since the nodes started.
func (s *overviewAPI) messageSizes(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	sum := clusterTotals(r.Context(), s.peers, nodequery.Request{VHosts: noVHosts}).Sizes
	return api.ReplyList(w, r, classesOf(sum.Classes[:], stats.SizeBounds[:]))
}
