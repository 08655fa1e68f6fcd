// Package metrics serves RabbitMQ's Prometheus endpoints, with the same metric names, labels and types. It also serves the Kubernetes
// probes.
//
// A RabbitMQ metric that has no meaning in Warren is omitted, not reported as zero. The size of /metrics does not depend on the number of
// queues. Its cost does only if there are streams, whose lag takes a pass over the queues that the node leads.
package metrics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/errcode/httpcode"
)

const (
	// scrapes is the maximum number of concurrent scrapes. scrapeTime is the timeout for one scrape.
	scrapes    = 4
	scrapeTime = 30 * time.Second
	// maxPerObjectScrapes limits concurrent per-object scrapes.
	maxPerObjectScrapes = 2
	// memoryTime limits a per-object scrape's wait for memory. It is half of Prometheus's default timeout.
	memoryTime = 5 * time.Second
	// headerTime and headerBytes limit the read time and size of request headers, which arrive before authentication.
	headerTime  = 5 * time.Second
	headerBytes = 16 << 10
	idleTime    = 2 * time.Minute
)

// Health holds the node's health probes. Each returns nil if the node is healthy.
type Health struct {
	Live    func() error // must not depend on other nodes, because a failed probe restarts this node
	Ready   func() error // the node can serve clients
	Started func() error // the node has been ready at least once
}

// Config holds a Server's data sources. Fields without a default are required.
type Config struct {
	Identity func() Identity
	Node     func() Node
	Stats    *stats.Node
	Health   Health
	// Queues returns the queues that this node leads.
	Queues func(context.Context) []Queue
	// Heads is optional. It returns the timestamp property of each given queue's first message, in Unix seconds.
	Heads func(context.Context, []queue.ID) map[queue.ID]int64
	// Streams is optional. It returns totals over the streams that this node leads.
	Streams func() Streams
	// ConsumerLags is optional. It lists the named consumers of the streams that this node leads.
	ConsumerLags func() []leader.ConsumerLag
	// Connections and Channels list this node's client connections and channels.
	Connections func() []Connection
	Channels    func() []Channel
	Attempts    *auth.Attempts // login attempts
	// View gives read access to the definitions.
	View func(func(*topology.Topology))
	// Replication adds the log and replica metrics. It may be nil.
	Replication func(*Families)
	// Memory is charged for per-object scrapes. It may be nil.
	Memory    *budget.Budget
	Path      string // base path of all endpoints except the probes; default "/metrics"
	PerObject bool   // serve per-object metrics at Path instead of aggregated ones
	// Guard is optional authentication middleware for the metrics endpoints. Probes bypass it.
	Guard  func(http.Handler) http.Handler
	Logger *slog.Logger // default slog.Default()
}

// Server answers scrapes and probes.
type Server struct {
	cfg            Config
	mux            *http.ServeMux
	runtime        *prometheus.Registry // Go runtime metrics
	perObjectSlots chan struct{}        // semaphore for per-object scrapes
}

// New makes a Server.
func New(cfg Config) (*Server, error) {
	if cfg.Identity == nil || cfg.Node == nil || cfg.Stats == nil || cfg.Queues == nil || cfg.Connections == nil || cfg.Channels == nil ||
		cfg.Attempts == nil || cfg.View == nil || cfg.Health.Live == nil || cfg.Health.Ready == nil || cfg.Health.Started == nil {
		return nil, errors.New("metrics: Config requires Identity, Node, Stats, Queues, Connections, Channels, Attempts, View and Health")
	}
	defaults.Set(&cfg.Replication, func(*Families) {})
	defaults.Set(&cfg.Logger, slog.Default())
	s := &Server{cfg: cfg, mux: http.NewServeMux(), runtime: prometheus.NewRegistry(), perObjectSlots: make(chan struct{}, maxPerObjectScrapes)}
	if err := errors.Join(s.runtime.Register(collectors.NewGoCollector()),
		s.runtime.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))); err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	aggregated, perObject := s.serve(prometheus.Gatherers{gatherer(s.aggregated), s.runtime}), s.perObjectHandler((*scrape).perObject)
	if cfg.PerObject {
		aggregated = perObject
	}
	path := "GET " + cmp.Or(cfg.Path, "/metrics")
	for below, answer := range map[string]http.Handler{
		"": aggregated, "/per-object": perObject, "/detailed": s.perObjectHandler((*scrape).detailed), "/memory-breakdown": s.serve(gatherer(s.memory)),
	} {
		if cfg.Guard != nil {
			answer = cfg.Guard(answer)
		}
		s.mux.Handle(path+below, answer)
	}
	s.mux.HandleFunc("GET /healthz/live", probe(cfg.Health.Live))
	s.mux.HandleFunc("GET /healthz/ready", probe(cfg.Health.Ready))
	s.mux.HandleFunc("GET /healthz/startup", probe(cfg.Health.Started))
	return s, nil
}

// gatherer collects the metric families of one endpoint.
type gatherer func(*Families)

// Gather implements prometheus.Gatherer.
func (g gatherer) Gather() ([]*dto.MetricFamily, error) {
	var f Families
	g(&f)
	return f.sorted(), nil
}

func (s *Server) serve(g prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(g, promhttp.HandlerOpts{
		ErrorLog: &errorLog{logger: s.cfg.Logger}, ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: scrapes, Timeout: scrapeTime,
		EnableOpenMetrics: true, // writes histogram bounds as le="100.0", which RabbitMQ's dashboards expect
	})
}

// errorLog logs the errors of scrapes. A canceled scrape fails in the same way for every metric family, so errorLog skips an error that
// it has logged within the last second.
type errorLog struct {
	logger *slog.Logger

	mu       sync.Mutex
	last     string
	loggedAt time.Time
}

func (l *errorLog) Println(v ...any) {
	text := fmt.Sprint(v...)
	l.mu.Lock()
	defer l.mu.Unlock()
	if text != l.last || time.Since(l.loggedAt) >= time.Second {
		l.last, l.loggedAt = text, time.Now()
		l.logger.Warn("metrics scrape failed", "error", text)
	}
}

// aggregated serves /metrics.
func (s *Server) aggregated(f *Families) {
	n := s.cfg.Node()
	f.identity(s.cfg.Identity(), "aggregated")
	f.usage(&n)
	f.limits(&n)
	f.disk(&n)
	f.state(&n)
	f.totals(&n, s.cfg.Stats)
	f.churn(s.cfg.Stats)
	f.traffic(s.cfg.Stats)
	f.messages(s.cfg.Stats)
	f.sums(&n, s.cfg.Stats)
	f.attempts(s.cfg.Attempts)
	if s.cfg.Streams != nil {
		f.streams(s.cfg.Streams())
	}
	s.cfg.Replication(f)
}

// probe responds with 200 and "ok", or with 503 and the error.
func probe(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if err := check(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mux.ServeHTTP(httpcode.Writer(w), r)
}

// HTTP returns an HTTP server with size limits and timeouts that protect against unauthenticated clients.
func (s *Server) HTTP() *http.Server {
	return &http.Server{
		Handler: s, ReadHeaderTimeout: headerTime, ReadTimeout: headerTime, WriteTimeout: 2 * scrapeTime, IdleTimeout: idleTime, MaxHeaderBytes: headerBytes,
		ErrorLog: slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug),
	}
}
