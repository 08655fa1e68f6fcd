package metrics

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/warrenmq/warren/broker/gzipped"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/xslices"
)

// Queue holds the statistics of a queue that this node leads.
type Queue struct {
	ID             queue.ID
	VHost, Name    string
	Type           stats.QueueType
	Ready, Unacked uint64
	Bytes          uint64 // total message size
	OutBytes       uint64 // size of the unacknowledged messages, where known
	Consumers      int
	Capacity       float64 // fraction of recent time in which no message waited for a consumer
	Memory         uint64  // memory use
	InMemory       bool    // the queue's messages are held in one node's memory
	Paused         bool
	Grouped        bool        // the queue uses message groups
	KeysOwned      uint64      // group keys owned by consumers
	KeyWaiting     uint64      // messages waiting for their group key to become free
	Duplicates     uint64      // messages dropped by deduplication
	WindowIDs      uint64      // number of IDs in the queue's deduplication windows
	Spilled        uint64      // messages that an InMemory queue has moved to disk
	SpilledBytes   uint64      // total size of the spilled messages
	Scheduled      uint64      // messages that are not due yet
	Oldest         time.Time   // publish time of the first message; zero if the queue is empty
	Unread         uint64      // for a stream, the lag of the slowest consumer
	Published      uint64      // messages ever enqueued
	Events         stats.Tally // event counts since this node became the queue's leader

	Ledger      *queue.Ledger // nil if it is unknown
	RemoteBytes *uint64       // the part of Bytes that is in the object store; nil unless the queue is a stream that has been used

	Jobs *leader.JobStats // nil unless the queue has a setting for job queues
}

// family is one of RabbitMQ's metric groups, selected by the family parameter of /metrics/detailed.
type family struct {
	name string
	add  func(*scrape)
}

// scrape is one request for per-object metrics.
type scrape struct {
	Families
	columns []column
	s       *Server
	vhosts  []string // nil: all
	names   *pattern.Pattern

	// These functions load their data on first use and cache it. Names in the results are escaped for use as label values.
	node        func() *Node
	queues      func() []Queue
	heads       func() []head
	connections func() []Connection
	channels    func() []Channel
}

// families lists the RabbitMQ metric groups that Warren supports.
var families = []family{
	{"connection_churn_metrics", func(s *scrape) { s.churn(s.s.cfg.Stats) }},
	{"node_coarse_metrics", func(s *scrape) { s.usage(s.node()) }},
	{"node_metrics", func(s *scrape) { s.limits(s.node()) }},
	{"node_persister_metrics", func(s *scrape) { s.disk(s.node()) }},
	{"queue_coarse_metrics", (*scrape).queueLengths},
	{"queue_consumer_count", (*scrape).queueConsumers},
	{"queue_metrics", (*scrape).queueSizes},
	{"queue_delivery_metrics", (*scrape).queueDeliveries},
	{"stream_consumer_metrics", (*scrape).streamConsumers},
	{"connection_coarse_metrics", func(s *scrape) { s.traffic(s.s.cfg.Stats) }},
	{"connection_metrics", (*scrape).perConnection},
	{"channel_metrics", (*scrape).channelLengths},
	{"channel_exchange_metrics", func(s *scrape) { s.channelEvents(incoming) }},
	{"channel_queue_metrics", func(s *scrape) { s.channelEvents(outgoing) }},
	{"channel_queue_exchange_metrics", func(s *scrape) { s.published("rabbitmq_queue_messages_published_total") }},
	{"queue_exchange_metrics", func(s *scrape) { s.published("rabbitmq_queue_exchange_messages_published_total") }},
	{"auth_attempt_metrics", func(s *scrape) { s.attempts(s.s.cfg.Attempts) }},
	{"auth_attempt_detailed_metrics", (*scrape).sources},
	{"exchange_metrics", (*scrape).exchanges},
	{"ra_metrics", func(s *scrape) { s.s.cfg.Replication(&s.Families) }},
}

// clusterFamilies are served only by /metrics/detailed and use a separate name prefix.
var clusterFamilies = []family{
	{"vhost_status", (*scrape).vhostStatus},
	{"exchange_bindings", (*scrape).exchangeBindings},
	{"exchange_names", (*scrape).exchangeNames},
}

// queueFamilies lists the values of the "family" parameter that also emit rabbitmq_queue_info.
var queueFamilies = []string{"queue_coarse_metrics", "queue_consumer_count", "queue_metrics"}

func (s *Server) scrape(ctx context.Context) *scrape {
	c := &scrape{s: s}
	c.node = sync.OnceValue(func() *Node { return new(s.cfg.Node()) })
	c.queues = sync.OnceValue(func() []Queue {
		queues := slices.DeleteFunc(s.cfg.Queues(ctx), func(q Queue) bool { return !c.wants(q.VHost) || (c.names != nil && !c.names.Match(q.Name)) })
		repairLabels(queueNames(queues))
		for i := range queues {
			queues[i].VHost, queues[i].Name = escaped(queues[i].VHost), escaped(queues[i].Name)
		}
		return queues
	})
	c.heads = sync.OnceValue(func() []head { return s.heads(ctx, c.queues()) })
	c.connections = sync.OnceValue(func() []Connection {
		list := slices.DeleteFunc(s.cfg.Connections(), func(x Connection) bool { return !c.wants(x.VHost) })
		for i := range list {
			list[i].Name = escaped(list[i].Name)
		}
		return list
	})
	c.channels = sync.OnceValue(func() []Channel {
		list := slices.DeleteFunc(s.cfg.Channels(), func(x Channel) bool { return !c.wants(x.VHost) })
		for i := range list {
			list[i].Name, list[i].VHost = escaped(list[i].Name), escaped(list[i].VHost)
		}
		return list
	})
	return c
}

func (s *scrape) wants(vhost string) bool { return s.vhosts == nil || slices.Contains(s.vhosts, vhost) }

// perObject serves /metrics/per-object.
func (s *scrape) perObject(url.Values) error {
	s.identity(s.s.cfg.Identity(), "per-object")
	s.totals(s.node(), s.s.cfg.Stats)
	s.messages(s.s.cfg.Stats)
	s.state(s.node())
	for _, family := range families {
		if family.name != "queue_consumer_count" { // already included in queue_metrics
			family.add(s)
		}
	}
	s.queueInfo()
	return nil
}

// maxFilter limits the length of the queue name filter.
const maxFilter = 1024

// detailed serves /metrics/detailed, with the requested families.
func (s *scrape) detailed(q url.Values) error {
	if q.Has("vhost") {
		s.vhosts = q["vhost"]
	}
	switch filter := q["queue"]; {
	case len(filter) > 1:
		return errors.New("only one 'queue' query parameter is allowed")
	case len(filter) == 1 && len(filter[0]) > maxFilter:
		return errors.New("'queue' regex too long")
	case len(filter) == 1 && filter[0] != "":
		var err error
		if s.names, err = pattern.Compile(filter[0]); err != nil {
			return fmt.Errorf("invalid 'queue' regex: %w", err)
		}
	}
	s.identity(s.s.cfg.Identity(), "detailed")
	wanted := q["family"]
	s.prefix = "rabbitmq_detailed_"
	for _, family := range families {
		if slices.Contains(wanted, family.name) && !(family.name == "queue_consumer_count" && slices.Contains(wanted, "queue_metrics")) {
			family.add(s)
		}
	}
	if slices.ContainsFunc(queueFamilies, func(name string) bool { return slices.Contains(wanted, name) }) {
		s.queueInfo()
	}
	s.prefix = "rabbitmq_cluster_"
	for _, family := range clusterFamilies {
		if slices.Contains(wanted, family.name) {
			family.add(s)
		}
	}
	return nil
}

func (s *scrape) perQueue(name, help string, value func(*Queue) float64) {
	addColumn(s, s.queues, queueLabels, name, help, value)
}

func queueLabels(line []byte, q *Queue) []byte {
	return appendLabel(appendLabel(line, "queue", q.Name), "vhost", q.VHost)
}

func (s *scrape) queueLengths() {
	s.perQueue("rabbitmq_queue_messages_ready", helpReady, func(q *Queue) float64 { return float64(q.Ready) })
	s.perQueue("rabbitmq_queue_messages_unacked", helpUnacked, func(q *Queue) float64 { return float64(q.Unacked) })
	s.perQueue("rabbitmq_queue_messages", helpMessages, func(q *Queue) float64 { return float64(q.Ready + q.Unacked) })
	s.perQueue("warren_queue_messages_scheduled", helpScheduled, func(q *Queue) float64 { return float64(q.Scheduled) })
}

func (s *scrape) queueConsumers() {
	s.perQueue("rabbitmq_queue_consumers", helpConsumers, func(q *Queue) float64 { return float64(q.Consumers) })
}

func (s *scrape) queueSizes() {
	s.queueConsumers()
	s.perQueue("rabbitmq_queue_messages_bytes", helpBytes, func(q *Queue) float64 { return float64(q.Bytes) })
	s.perQueue("rabbitmq_queue_messages_ready_bytes", "Size of ready messages.", func(q *Queue) float64 { return float64(q.Bytes - min(q.OutBytes, q.Bytes)) })
	s.perQueue("rabbitmq_queue_messages_unacked_bytes", "Size of unacknowledged messages.", func(q *Queue) float64 { return float64(q.OutBytes) })
	s.perQueue("rabbitmq_queue_consumer_capacity", "Fraction of the last few seconds in which the queue could "+
		"deliver messages to its consumers immediately.", func(q *Queue) float64 { return q.Capacity })
	s.perQueue("rabbitmq_queue_consumer_utilisation", "Same as consumer capacity: "+
		"the fraction of the last few seconds in which the queue could deliver messages immediately.", func(q *Queue) float64 { return q.Capacity })
	s.perQueue("rabbitmq_queue_process_memory_bytes", "Memory used by the queue. For a transient queue, this includes the messages in memory.",
		func(q *Queue) float64 { return float64(q.Memory) })
	s.stored("ram", "messages that a transient queue holds in memory", func(q *Queue) bool { return q.InMemory })
	s.stored("persistent", "messages that a replicated queue stores on disk", func(q *Queue) bool { return !q.InMemory })
	addColumn(s, s.heads, func(line []byte, h *head) []byte { return queueLabels(line, h.of) }, "rabbitmq_queue_head_message_timestamp",
		"Timestamp property of the first message in the queue, if the property is set.",
		func(h *head) float64 { return float64(h.stamp) })
	s.messageGroups()
	s.jobQueues()
	s.ledgers()
	s.streamTiers()
	s.perQueue("warren_queue_paused", "1 if deliveries from the queue are paused, otherwise 0.", func(q *Queue) float64 { return flag(q.Paused) })
	s.perQueue("warren_queue_messages_deduplicated_total", "Duplicate messages that the queue has confirmed and dropped.",
		func(q *Queue) float64 { return float64(q.Duplicates) })
	s.perQueue("warren_queue_deduplication_ids", "Message IDs in the queue's deduplication windows.", func(q *Queue) float64 { return float64(q.WindowIDs) })
	s.perQueue("warren_queue_oldest_message_age_seconds", "Age of the oldest message in the queue.", func(q *Queue) float64 { return age(q.Oldest) })
}

// maxHeads is the most queues for which a scrape reports the timestamp of the first message. With more queues, it reports none.
const maxHeads = 500

// head is the timestamp of a queue's first message.
type head struct {
	of    *Queue
	stamp int64
}

func (s *Server) heads(ctx context.Context, queues []Queue) (list []head) {
	if len(queues) > maxHeads || s.cfg.Heads == nil {
		return nil
	}
	stamps := s.cfg.Heads(ctx, xslices.Map(queues, func(q Queue) queue.ID { return q.ID }))
	for i := range queues {
		if stamp, has := stamps[queues[i].ID]; has {
			list = append(list, head{&queues[i], stamp})
		}
	}
	return list
}

// stored adds the per-queue count and size of the messages in memory or on disk. Queues that "is" does not select report 0.
func (s *scrape) stored(how, help string, is func(*Queue) bool) {
	only := func(value func(*Queue) uint64) func(*Queue) float64 {
		return func(q *Queue) float64 {
			if !is(q) {
				return 0
			}
			return float64(value(q))
		}
	}
	s.perQueue("rabbitmq_queue_messages_"+how, "Number of "+help+".", only(func(q *Queue) uint64 { return q.Ready + q.Unacked - q.Spilled }))
	s.perQueue("rabbitmq_queue_messages_"+how+"_bytes", "Size of the "+help+".", only(func(q *Queue) uint64 { return q.Bytes - q.SpilledBytes }))
}

func (s *scrape) queueDeliveries() {
	for _, e := range outgoing {
		s.perQueue("rabbitmq_"+e.aggregated[1]+"_total", e.help, func(q *Queue) float64 { return float64(q.Events[e.event]) })
	}
}

func (s *scrape) queueInfo() {
	addColumn(s, s.queues, func(line []byte, q *Queue) []byte {
		line = appendLabel(appendLabel(line, "membership", "leader"), "queue", q.Name)
		return appendLabel(appendLabel(line, "queue_type", queueTypeLabel(q.Type)), "vhost", q.VHost)
	}, "rabbitmq_queue_info", "1 for each queue that this node leads.", func(*Queue) float64 { return 1 })
}

// published adds each queue's publish count. Unlike RabbitMQ's metric, this one has no exchange label.
func (s *scrape) published(name string) {
	addColumn(s, s.queues, func(line []byte, q *Queue) []byte {
		return appendLabel(appendLabel(line, "queue", q.Name), "queue_vhost", q.VHost)
	}, name, "Messages published to the queue.", func(q *Queue) float64 { return float64(q.Published) })
}

func (s *scrape) exchanges() {
	s.s.cfg.Stats.Exchanges.Each(func(x stats.ExchangeName, in, _ uint64) {
		if s.wants(x.VHost) {
			s.Counter("rabbitmq_exchange_messages_published_total", incoming[0].help, in, "vhost", x.VHost, "exchange", x.Name)
		}
	})
}

func (s *scrape) vhostStatus() {
	s.s.cfg.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			s.Gauge("rabbitmq_vhost_status", "1 for each virtual host. A virtual host cannot be down on a running node.", 1, "vhost", vhost)
		}
	})
}

// eachExchange calls f for each exchange, except default and internal exchanges.
func (s *scrape) eachExchange(f func(t *topology.Topology, x *topology.Exchange, labels []string)) {
	s.s.cfg.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, x := range t.Exchanges(vhost) {
				if x.Name != "" && !x.Internal && s.wants(vhost) {
					f(t, x, []string{"vhost", vhost, "exchange", x.Name, "type", x.Type})
				}
			}
		}
	})
}

func (s *scrape) exchangeBindings() {
	s.eachExchange(func(t *topology.Topology, x *topology.Exchange, labels []string) {
		s.Gauge("rabbitmq_exchange_bindings", "Bindings in which the exchange is the source.", float64(len(t.BindingsFrom(x.VHost, x.Name))), labels...)
	})
}

func (s *scrape) exchangeNames() {
	s.eachExchange(func(_ *topology.Topology, _ *topology.Exchange, labels []string) {
		s.Gauge("rabbitmq_exchange_name", "1 for each exchange.", 1, labels...)
	})
}

// perObjectHandler serves per-object scrapes. They can be large, so their concurrency is limited.
func (s *Server) perObjectHandler(fill func(*scrape, url.Values) error) http.Handler {
	return gzipped.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case s.perObjectSlots <- struct{}{}:
			defer func() { <-s.perObjectSlots }()
		default:
			http.Error(w, "too many concurrent per-object scrapes; try again later", http.StatusServiceUnavailable)
			return
		}
		memory := s.cfg.Memory.Account(budget.Queries, "metrics") // a pool of its own, so that a scrape does not wait behind the HTTP API
		defer memory.Close()
		waiting, cancel := context.WithTimeout(r.Context(), memoryTime)
		defer cancel()
		if memory.Acquire(waiting, s.cfg.Memory.QueryBytes()) != nil {
			http.Error(w, "the node's memory budget for per-object scrapes is used up; try again later", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), scrapeTime)
		defer cancel()
		c := s.scrape(ctx)
		if err := fill(c, r.URL.Query()); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		c.respond(w, r)
	}))
}

// text streams families in a text format, because the response may be too large to buffer.
func (s *Server) text(list []*dto.MetricFamily) http.Handler {
	h := promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return list, nil }), promhttp.HandlerOpts{
		ErrorLog: &errorLog{logger: s.cfg.Logger}, ErrorHandling: promhttp.HTTPErrorOnError, EnableOpenMetrics: true, DisableCompression: true,
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		accepted := "text/plain"
		if strings.Contains(r.Header.Get("Accept"), "application/openmetrics-text") {
			accepted = "application/openmetrics-text;version=1.0.0"
		}
		r = r.Clone(r.Context())
		r.Header.Set("Accept", accepted)
		h.ServeHTTP(w, r)
	})
}
