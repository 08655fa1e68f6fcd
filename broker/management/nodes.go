package management

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/stats"
)

// Node is what a node says of itself.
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
	MemWatermark   string     `json:"mem_watermark"` // as it was set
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

	SocketsTotal   uint64    `json:"sockets_total"`
	MemStrategy    string    `json:"mem_calculation_strategy"`
	NetTicktime    int       `json:"net_ticktime"` // seconds
	ConfigFiles    []string  `json:"config_files"`
	LogFiles       []string  `json:"log_files"`
	DBDir          string    `json:"db_dir"`
	AuthMechanisms []named   `json:"auth_mechanisms"`
	ExchangeTypes  []named   `json:"exchange_types"`
	Applications   []any     `json:"applications"` // Erlang's: there are none
	Contexts       []Context `json:"contexts"`
	ClusterLinks   []any     `json:"cluster_links"`

	More statsMap `json:"-"` // sampled figures, beside the others
}

// named is something that a node can do.
type named struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Enabled     bool   `json:"enabled"`
}

type plainNode Node

// MarshalJSON puts the sampled figures beside the others.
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

// alsoInNode are the sampled figures that Node has as they stand.
var alsoInNode = []string{"mem_used", "fd_used", "proc_used", "disk_free"}

// UnmarshalJSON takes them apart again.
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

// Listener is where a node can be reached.
type Listener struct {
	Node      string `json:"node"`
	Protocol  string `json:"protocol"` // amqp, amqp/ssl, clustering
	IPAddress string `json:"ip_address"`
	Port      int    `json:"port"`
	// Options are an object, or an empty list where there are none to tell: so RabbitMQ writes them.
	Options any `json:"socket_opts"`

	CertFile, CACertFile string `json:"-"` // with TLS
}

// Context is something that a node serves over HTTP.
type Context struct {
	Node        string `json:"node"`
	Description string `json:"description"`
	Path        string `json:"path"`
	IP          string `json:"ip"`
	Port        string `json:"port"`
	TLS         any    `json:"ssl_opts"`    // an object of its files, or an empty list, as with Listener.Options
	Options     string `json:"cowboy_opts"` // of its server, as an Erlang term
}

// ownNode is this one, with its samples.
func (s *Server) ownNode(ctx context.Context, r *stats.Ranges) Node {
	n, now := s.cfg.Local.Node()
	for _, name := range auth.DefaultMechanisms() {
		n.AuthMechanisms = append(n.AuthMechanisms, named{name, "SASL " + name, true})
	}
	n.ExchangeTypes, n.EnabledPlugins = exchangeTypes(), slices.Sorted(slices.Values(append(PluginNames(), n.EnabledPlugins...)))
	n.fill()
	machine := s.cfg.Observer.Machine(ctx, now, r)
	churn := s.cfg.Observer.Totals(ctx, r).Churn
	n.More = statsOf(observe.NodeSchema, &machine, r, stats.NodeStats)
	for name, value := range statsOf(stats.ChurnSchema, &churn, r, stats.Lengths) {
		n.More[name] = value
	}
	return n
}

// fill makes lists of those that there are none of: clients do not expect null.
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

// nodes are all nodes of the cluster by name; one that does not answer is not running.
func (s *Server) nodes(ctx context.Context) []Node { return s.sampledNodes(ctx, stats.Ranges{}) }

func (s *Server) sampledNodes(ctx context.Context, asked stats.Ranges) []Node {
	list := nodequery.Collect[Node](ctx, s.nodeClient(), nodequery.Request{Kind: nodequery.Node, Ranges: asked})
	for _, name := range s.cfg.Nodes.Names() {
		if !slices.ContainsFunc(list, func(n Node) bool { return n.Name == name }) {
			n := Node{Name: name, Type: "disc"}
			n.fill()
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

func (s *Server) listNodes(w http.ResponseWriter, r *http.Request, _ params) {
	if asked, ok := ranges(w, r); ok {
		replyList(w, r, s.sampledNodes(r.Context(), asked))
	}
}

func (s *Server) getNode(w http.ResponseWriter, r *http.Request, p params) {
	asked, ok := ranges(w, r)
	if !ok {
		return
	}
	for _, n := range s.sampledNodes(r.Context(), asked) {
		if n.Name == p["node"] {
			replyOne(w, r, n)
			return
		}
	}
	missing(w)
}
