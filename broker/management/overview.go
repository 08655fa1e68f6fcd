package management

import (
	"context"
	"net/http"

	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// overviewJSON is the cluster at a glance. RabbitMQ's clients insist on most of it.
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
	*activityJSON
	*wholeJSON
}

// activityJSON is left out of an overview without statistics.
type activityJSON struct {
	MessageStats statsMap    `json:"message_stats"`
	ChurnRates   statsMap    `json:"churn_rates"`
	QueueTotals  lengthsJSON `json:"queue_totals"`
	EventQueue   int         `json:"statistics_db_event_queue"` // nothing waits to be counted
}

// wholeJSON is for callers who may know of all nodes.
type wholeJSON struct {
	Listeners []Listener `json:"listeners"`
	Contexts  []Context  `json:"contexts"`
}

// retentionJSON are the ages that samples are kept for, in seconds. Detailed ones would be of
// what single channels do with single queues: there are none.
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
}

func (s *Server) overview(w http.ResponseWriter, r *http.Request, _ params) {
	asked, ok := ranges(w, r)
	if !ok {
		return
	}
	global, basic := s.cfg.Observer.Retention()
	ctx, query, caller := r.Context(), r.URL.Query(), callerOf(r.Context())
	o := overviewJSON{
		ManagementVersion: s.cfg.RabbitMQVersion, RatesMode: "basic", ProductVersion: s.cfg.Version, ProductName: "Warren",
		Retention:     retentionJSON{ages(global), ages(basic), []int64{}},
		ExchangeTypes: exchangeTypes(), RabbitMQVersion: s.cfg.RabbitMQVersion, ClusterName: s.clusterName(),
		ClusterTags: s.clusterTags(), NodeTags: s.cfg.NodeTags,
		ErlangVersion: "n/a", ErlangFullVersion: "n/a", CryptoLibVersion: "Go crypto", SupportStatus: "supported", DefaultQueueType: s.cfg.DefaultQueueType,
		OperatorUpdates: !s.cfg.Restrictions.OperatorPolicies, Node: s.cfg.Nodes.Self(),
		DisableStats: query.Get("disable_stats") == "true", EnableQueueTotals: query.Get("enable_queue_totals") == "true",
	}
	visible := s.vhosts(caller.learnsOf)
	sum := s.totals(ctx, asked)
	o.ObjectTotals = s.countObjects(ctx, visible, &sum)
	if !o.DisableStats {
		a := &activityJSON{ChurnRates: statsOf(stats.ChurnSchema, &sum.Churn, &asked, stats.Lengths)}
		all := sum.of(visible)
		a.QueueTotals = showLengths(stats.LengthSchema, &all.Lengths, &asked)
		a.MessageStats = messageStats(&all, &asked)
		o.activityJSON = a
	}
	if caller.monitors() {
		o.wholeJSON = &wholeJSON{Listeners: []Listener{}, Contexts: []Context{}}
		for _, n := range s.nodes(ctx) {
			o.Listeners = append(o.Listeners, n.Listeners...)
			o.Contexts = append(o.Contexts, n.Contexts...)
		}
	}
	replyOne(w, r, o)
}

func ages(keep stats.Retention) (list []int64) {
	for _, s := range keep {
		list = append(list, s.Age)
	}
	return list
}

func exchangeTypes() (list []named) {
	for _, name := range topology.ExchangeTypes() {
		list = append(list, named{name, "AMQP " + name + " exchange", true})
	}
	return list
}

// totals are the figures of the whole cluster.
type totals struct {
	VHosts      map[string]*observe.VHost
	Churn       stats.Figures
	Connections int
	Channels    int
	Consumers   int
	Sizes       stats.SizeTally
}

// totals adds up what the nodes say.
func (s *Server) totals(ctx context.Context, asked stats.Ranges) totals {
	sum := totals{VHosts: make(map[string]*observe.VHost)}
	for _, a := range s.nodeClient().Query(ctx, nodequery.Request{Kind: nodequery.Totals, Ranges: asked}) {
		t := &a.Totals
		sum.Churn.Add(&t.Churn)
		sum.Connections += t.Connections
		sum.Channels += t.Channels
		sum.Consumers += t.Consumers
		sum.Sizes.Add(&t.Sizes)
		for i := range t.VHosts {
			v := &t.VHosts[i]
			if known := sum.VHosts[v.Name]; known != nil {
				known.Add(v)
				continue
			}
			sum.VHosts[v.Name] = v
		}
	}
	return sum
}

// of adds up some vhosts.
func (t *totals) of(vhosts []string) (sum observe.VHost) {
	for _, name := range vhosts {
		if v := t.VHosts[name]; v != nil {
			sum.Add(v)
		}
	}
	return sum
}

// countObjects counts what the caller may know of.
func (s *Server) countObjects(ctx context.Context, vhosts []string, all *totals) objectTotals {
	n := objectTotals{Connections: all.Connections, Channels: all.Channels, Consumers: all.Consumers}
	s.cfg.Definitions.View(func(t *topology.Topology) {
		names := s.index.names(t)
		for _, vhost := range vhosts {
			n.Queues += len(of(names, vhost))
			n.Exchanges += t.ExchangeCount(vhost)
		}
	})
	if caller := callerOf(ctx); !caller.monitors() {
		n.Connections, n.Channels, n.Consumers = 0, 0, 0
		for _, c := range s.connections(ctx, nil) {
			if caller.sees(c.User) {
				n.Connections++
				n.Channels += c.Channels
			}
		}
	}
	return n
}
