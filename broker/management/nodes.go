package management

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xslices"
)

// nodeAPI serves the state of nodes and runs admin commands on them.
type nodeAPI struct {
	audit    *auditlog.Log
	peers    nodequery.Client
	nodes    Nodes
	observer Observer
	local    Local
	settings []Setting
	removals *nodeRemovalAPI
}

func (s *nodeAPI) routes() []api.Route {
	forget := s.forgetting(s.forgetNode, false, "whether the node is stopped, and whether a queue group needs it")
	earlier := s.forgetting(s.removals.forgetDirectories, true, "whether a queue group needs an earlier data directory of the node")
	return []api.Route{
		{Match: "GET /api/nodes", Tag: api.Monitoring, Handler: sampled(s.listNodes), Query: api.Listing + api.Sampling, Response: []Node{}},
		{Match: "GET /api/nodes/{node}", Tag: api.Monitoring, Handler: sampled(s.getNode), Query: "columns " + api.Sampling, Response: Node{}},
		{
			Match: "GET /api/nodes/{node}/memory", Tag: api.Monitoring,
			Handler: s.nodeMemory(false), Query: "columns", Response: map[string]map[string]any{},
		},
		{
			Match: "GET /api/nodes/{node}/memory/relative", Tag: api.Monitoring,
			Handler: s.nodeMemory(true), Query: "columns", Response: map[string]map[string]any{},
		},
		{Match: "GET /api/config/effective", Tag: api.Administrator, Handler: s.environment, Response: "", Media: "text/plain"},
		{Match: "GET /api/warren/nodes/{node}/log", Tag: api.Administrator, Handler: s.nodeLog, Query: "after lines", Response: logJSON{}},
		{Match: "PUT /api/warren/nodes/{node}/maintenance", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.maintainNode("node.drain", true)},
		{Match: "DELETE /api/warren/nodes/{node}/maintenance", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.maintainNode("node.revive", false)},
		{Match: "DELETE /api/warren/nodes/{node}", Tag: api.Administrator, Cost: api.Total, DryRun: api.Sandboxed, Handler: forget, Query: "force wait"},
		// An older node would ignore a new parameter of DELETE /api/warren/nodes/{node}, and remove the node itself.
		{Match: "DELETE /api/warren/nodes/{node}/replaced", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: earlier, Query: "force", Response: forgottenJSON{}},
		{Match: "DELETE /api/reset /api/reset/{node}", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.resetStatistics},
		{Match: "GET /api/warren/status", Tag: api.Administrator, Handler: s.status, Response: map[string]any{}},
		{
			Match: "PUT /api/warren/nodes/{node}/log/level", Tag: api.Administrator,
			DryRun: api.Sandboxed, Handler: s.adminCommand(SetLogLevel, true), Body: "value:string!",
		},
		{Match: "POST /api/warren/nodes/{node}/log/rotation", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.adminCommand(RotateLog, false)},
		{
			Match: "PUT /api/warren/nodes/{node}/limits/memory", Tag: api.Administrator,
			DryRun: api.Sandboxed, Handler: s.adminCommand(SetWatermark, true), Body: "value:string!",
		},
		{
			Match: "PUT /api/warren/nodes/{node}/limits/disk", Tag: api.Administrator,
			DryRun: api.Sandboxed, Handler: s.adminCommand(SetDiskFreeLimit, true), Body: "value:string!",
		},
		{
			Match: "POST /api/warren/nodes/{node}/gc /api/warren/nodes/{node}/collection", Tag: api.Administrator,
			Cost: api.Total, DryRun: api.Sandboxed, Handler: s.adminCommand(FreeMemory, false),
		},
		{Match: "PUT /api/warren/nodes/{node}/suspension", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.adminCommand(SuspendListeners, false)},
		{Match: "DELETE /api/warren/nodes/{node}/suspension", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.adminCommand(ResumeListeners, false)},
		{
			Match: "GET /api/nodes/{node}/memory/ets /api/nodes/{node}/memory/ets/relative /api/nodes/{node}/memory/ets/{filter}",
			Tag:   api.Monitoring, Handler: s.nodeTables, Query: "columns", Response: map[string]string{},
		},
		{
			Match: "GET /api/nodes/{node}/memory/ets/{filter}/relative", Tag: api.Monitoring,
			Handler: s.nodeTables, Query: "columns", Response: map[string]string{},
		},
	}
}

// Node is a node in listings.
type Node struct {
	Name           string     `json:"name"`
	Type           string     `json:"type"`
	Running        bool       `json:"running"`
	OS             string     `json:"os,omitempty"` // as in GOOS
	Partitions     []string   `json:"partitions"`
	OSPid          string     `json:"os_pid"`
	Uptime         int64      `json:"uptime"` // milliseconds
	Processors     int        `json:"processors"`
	RunQueue       int        `json:"run_queue"`
	ProcTotal      int        `json:"proc_total"`
	ProcUsed       int        `json:"proc_used"`
	FDTotal        uint64     `json:"fd_total"`
	FDUsed         uint64     `json:"fd_used"`
	MemUsed        uint64     `json:"mem_used"`
	MemLimit       uint64     `json:"mem_limit"`
	MemAlarm       bool       `json:"mem_alarm"`
	MemWatermark   string     `json:"mem_watermark"` // as configured
	MemTotal       uint64     `json:"mem_total"`
	DiskFree       uint64     `json:"disk_free"`
	DiskTotal      uint64     `json:"disk_total,omitempty"` // used plus free bytes
	DiskFreeLimit  uint64     `json:"disk_free_limit"`
	DiskFreeAlarm  bool       `json:"disk_free_alarm"`
	RatesMode      string     `json:"rates_mode"`
	EnabledPlugins []string   `json:"enabled_plugins"`
	BeingDrained   bool       `json:"being_drained"`
	Version        string     `json:"version"`
	DataDir        string     `json:"data_dir"`
	Connections    int        `json:"connections"`
	Listeners      []Listener `json:"listeners"`

	StandbyLagAlarm bool     `json:"standby_lag_alarm,omitempty"` // max-lag blocks publishers
	PluginWarnings  []string `json:"plugin_warnings,omitempty"`   // where the list of rabbitmq-plugins differs from the code that runs

	SocketsTotal   uint64    `json:"sockets_total"`
	MemStrategy    string    `json:"mem_calculation_strategy"`
	NetTicktime    int       `json:"net_ticktime"` // seconds
	ConfigFiles    []string  `json:"config_files"`
	LogFiles       []string  `json:"log_files"`
	DBDir          string    `json:"db_dir"`
	AuthMechanisms []named   `json:"auth_mechanisms"`
	ExchangeTypes  []named   `json:"exchange_types"`
	Applications   []any     `json:"applications"` // Erlang applications; always empty
	Contexts       []Context `json:"contexts"`
	ClusterLinks   []any     `json:"cluster_links"`

	MemoryBudget *MemoryBudget `json:"memory_budget,omitempty"` // nil if the node is down or runs an earlier release

	More statsMap `json:"-"` // sampled statistics, encoded as top-level fields
}

// named is an authentication mechanism or an exchange type.
type named struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Enabled     bool   `json:"enabled"`
}

type plainNode Node

// MarshalJSON encodes the entries of More as top-level fields.
func (n Node) MarshalJSON() ([]byte, error) {
	b, err := json.Marshal(plainNode(n))
	if err != nil || len(n.More) == 0 {
		return b, err
	}
	more := make(statsMap, len(n.More))
	for name, value := range n.More {
		if !slices.Contains(alsoInNode, name) {
			more[name] = value
		}
	}
	rest, err := json.Marshal(more)
	return append(append(b[:len(b)-1], ','), rest[1:]...), err
}

// alsoInNode lists the sampled statistics that have their own field in Node, in addition to their entry in Node.More.
var alsoInNode = []string{"mem_used", "fd_used", "proc_used", "disk_free"}

// UnmarshalJSON decodes a node, and collects its top-level sampled statistics in More.
func (n *Node) UnmarshalJSON(b []byte) error {
	if err := json.Unmarshal(b, (*plainNode)(n)); err != nil {
		return err
	}
	var all statsMap
	if err := json.Unmarshal(b, &all); err != nil {
		return err
	}
	n.More = make(statsMap)
	for _, schema := range []stats.Schema{observe.NodeSchema, stats.ChurnSchema} {
		for _, c := range schema {
			for _, name := range []string{c.Name, c.Name + "_details"} {
				if value, there := all[name]; there {
					n.More[name] = value
				}
			}
		}
	}
	return nil
}

// Listener describes one of a node's listening addresses.
type Listener struct {
	Node      string `json:"node"`
	Protocol  string `json:"protocol"` // amqp, amqp/ssl, clustering
	IPAddress string `json:"ip_address"`
	Port      int    `json:"port"`
	// Options is an object, or an empty list if there are no options, as in RabbitMQ.
	Options any `json:"socket_opts"`

	CertFile, CACertFile string `json:"-"` // set for TLS listeners
}

// Context is an HTTP service of a node.
type Context struct {
	Node        string `json:"node"`
	Description string `json:"description"`
	Path        string `json:"path"`
	IP          string `json:"ip"`
	Port        string `json:"port"`
	TLS         any    `json:"ssl_opts"`    // an object with the TLS files, or an empty list
	Options     string `json:"cowboy_opts"` // HTTP server options, as an Erlang term
}

// localNode describes this node, with its samples.
func (s *nodeAPI) localNode(ctx context.Context, r *stats.Ranges) Node {
	n, now := s.local.Node()
	for _, name := range auth.DefaultMechanisms() {
		n.AuthMechanisms = append(n.AuthMechanisms, named{name, "SASL " + name, true})
	}
	n.ExchangeTypes, n.EnabledPlugins = exchangeTypes(), slices.Sorted(slices.Values(append(PluginNames(), n.EnabledPlugins...)))
	n.fill()
	machine := s.observer.Machine(ctx, now, r)
	churn := churnOf(ctx, s.observer, r)
	n.More = statsOf(observe.NodeSchema, &machine, r, stats.NodeStats)
	maps.Copy(n.More, statsOf(stats.ChurnSchema, &churn, r, stats.Lengths))
	return n
}

// churnObserver is an optional part of an Observer.
type churnObserver interface {
	Churn(ctx context.Context, ranges *stats.Ranges) stats.Figures
}

var _ churnObserver = (*observe.Recorder)(nil)

func churnOf(ctx context.Context, o Observer, r *stats.Ranges) stats.Figures {
	if c, ok := o.(churnObserver); ok {
		return c.Churn(ctx, r)
	}
	return o.Totals(ctx, r).Churn
}

// fill replaces nil lists with empty ones, because clients do not expect null.
func (n *Node) fill() {
	fillList(&n.Partitions, &n.EnabledPlugins, &n.ConfigFiles, &n.LogFiles)
	fillList(&n.Applications, &n.ClusterLinks)
	fillList(&n.Contexts)
	fillList(&n.AuthMechanisms, &n.ExchangeTypes)
	fillList(&n.Listeners)
}

func fillList[T any](lists ...*[]T) {
	for _, l := range lists {
		if *l == nil {
			*l = []T{}
		}
	}
}

// allNodes returns the cluster's nodes sorted by name. A node that does not respond is reported as not running.
func (s *nodeAPI) allNodes(ctx context.Context) []Node { return s.sampledNodes(ctx, stats.Ranges{}) }

func (s *nodeAPI) sampledNodes(ctx context.Context, sampling stats.Ranges) []Node {
	list := nodequery.Collect[Node](ctx, s.peers, nodequery.Request{Kind: nodequery.Node, Ranges: sampling})
	for _, name := range s.nodes.Names() {
		if !slices.ContainsFunc(list, func(n Node) bool { return n.Name == name }) {
			n := Node{Name: name, Type: "disc"}
			n.fill()
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

func (s *nodeAPI) listNodes(w http.ResponseWriter, r *http.Request, _ api.Params, sampling stats.Ranges) error {
	return api.ReplyList(w, r, s.sampledNodes(r.Context(), sampling))
}

func (s *nodeAPI) getNode(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	for _, n := range s.sampledNodes(r.Context(), sampling) {
		if n.Name == p["node"] {
			return api.ReplyOne(w, r, n)
		}
	}
	return api.ErrMissing
}

// Setting is a key and value from this node's startup configuration. Secret values are redacted.
type Setting struct{ Key, Value string }

// environment serves this node's settings as Erlang terms, as RabbitMQ does.
func (s *nodeAPI) environment(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	pairs := xslices.Map(s.settings, func(x Setting) string { return "{" + policy.Atom(x.Key) + "," + policy.BinaryTerm(x.Value) + "}" })
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintf(w, "[{warren,[%s]}]\n", strings.Join(pairs, ",\n          "))
	return nil
}

const (
	logLines    = 50 // default number of lines, as in RabbitMQ's log_tail
	logLinesMax = 10_000
)

// logJSON is the end of a node's log.
type logJSON struct {
	Lines []string `json:"lines"` // the oldest first
	Next  uint64   `json:"next"`  // the "after" parameter for fetching the next lines
}

func (s *nodeAPI) localLog(after uint64, most int) logJSON {
	j := logJSON{}
	j.Lines, j.Next = s.local.Log(after, most)
	fillList(&j.Lines)
	return j
}

// nodeLog serves the tail of any node's log.
func (s *nodeAPI) nodeLog(w http.ResponseWriter, r *http.Request, p api.Params) error {
	query := r.URL.Query()
	after, badAfter := api.QueryNumber(query, "after", 0, 1<<63)
	lines, badLimit := api.QueryNumber(query, "lines", logLines, logLinesMax)
	if badAfter+badLimit != "" {
		return api.BadRequest(cmp.Or(badAfter, badLimit))
	}
	for _, j := range nodequery.Collect[logJSON](r.Context(), s.peers, nodequery.Request{Kind: nodequery.Log, Name: p["node"], After: after, Lines: int(lines)}) {
		query.Set("after", strconv.FormatUint(j.Next, 10))
		w.Header().Set("Link", "<?"+query.Encode()+api.NextLinkSuffix)
		return api.Reply(w, j)
	}
	return api.ErrMissing
}
