package management

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/topology"
)

// healthAPI serves the health checks.
type healthAPI struct {
	defs        api.Catalog
	placeOf     func(*topology.Queue) Place
	nodes       api.NodeSet
	health      func() Health
	nodeAPI     *nodeAPI
	queueGroups *groupAPI
}

func (s *healthAPI) routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/healthchecks/node /api/healthchecks/node/{node}", Tag: api.Management, Handler: s.nodeCheck, Response: status{}},
		{Match: "GET /api/aliveness-test/{vhost}", Tag: api.Management, VHost: api.VHostAccess, Handler: s.aliveness, Response: status{}},
		{Match: "GET /api/health/checks/is-in-service", Tag: api.Anyone, Handler: s.inService, Response: status{}},
		{Match: "GET /api/health/checks/below-node-connection-limit", Tag: api.Anyone, Handler: s.belowConnectionLimit, Response: status{}},
		{Match: "GET /api/health/checks/ready-to-serve-clients", Tag: api.Anyone, Handler: s.readyToServe, Response: status{}},
		{Match: "GET /api/health/checks/reached-target-cluster-size", Tag: api.Anyone, Handler: s.reachedSize, Response: status{}},
		{Match: "GET /api/health/checks/alarms", Tag: api.Management, Handler: s.alarmsCheck(false), Response: status{}},
		{Match: "GET /api/health/checks/local-alarms", Tag: api.Management, Handler: s.alarmsCheck(true), Response: status{}},
		{Match: "GET /api/health/checks/metadata-store/initialized", Tag: api.Management, Handler: s.metadataReady, Response: status{}},
		{Match: "GET /api/health/checks/metadata-store/initialized/with-data", Tag: api.Management, Handler: s.metadataFilled, Response: status{}},
		{Match: "GET /api/health/checks/certificate-expiration/{within}/{unit}", Tag: api.Management, Handler: s.certificates, Response: status{}},
		{Match: "GET /api/health/checks/port-listener/{port}", Tag: api.Management, Handler: s.portListener, Response: status{}},
		{Match: "GET /api/health/checks/protocol-listener/{protocols}", Tag: api.Management, Handler: s.protocolListener, Response: status{}},
		{Match: "GET /api/health/checks/virtual-hosts", Tag: api.Management, Handler: s.virtualHosts, Response: status{}},
		{Match: "GET /api/health/checks/node-is-quorum-critical", Tag: api.Management, Handler: s.quorumCritical, Response: status{}},
		{
			Match: "GET /api/health/checks/quorum-queues-without-elected-leaders/all-vhosts", Tag: api.Management,
			Handler: s.leaderless, Response: status{},
		},
		{
			Match: "GET /api/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/{pattern}", Tag: api.Management,
			Handler: s.leaderless, Response: status{},
		},
		{
			Match: "GET /api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}", Tag: api.Management, VHost: api.AnyVHost,
			Handler: s.leaderless, Response: status{},
		},
		{
			Match: "GET /api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern}",
			Tag:   api.Management, VHost: api.AnyVHost, Handler: s.leaderless, Response: status{},
		},
	}
}

// Health is a node's own state, for which it asks nobody.
type Health struct {
	InService       bool     // clients are let in: the node has started and is not in maintenance
	MetadataReady   bool     // the definitions are known, also those that the node was to import
	MetadataAtEdge  bool     // without this node the cluster's metadata would have no majority
	MetadataVoters  int      // voters in the meta group's configuration
	MetadataNodes   []string // their names, without servers that were replaced or forgotten
	FirstStart      bool     // this is the first process on its data directory
	Connections     int      // of AMQP, open
	MostConnections int
	Listeners       []Listener
	Members         int // nodes of the cluster
	Online          int // those that run
	Target          int // how many there should be
}

func healthy(w http.ResponseWriter) error { return api.Reply(w, map[string]any{"status": "ok"}) }

// unhealthy is the answer of a check that fails, with what it found.
func unhealthy(reason string, found map[string]any) error {
	body := map[string]any{"status": "failed", "reason": reason}
	maps.Copy(body, found)
	return &api.Error{Status: http.StatusServiceUnavailable, Body: body}
}

// inService is /api/health/checks/is-in-service.
func (s *healthAPI) inService(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	if !s.health().InService {
		return unhealthy("this rabbit node is not currently available to serve", nil)
	}
	return healthy(w)
}

const connectionLimitReached = "node connection limit is reached"

// belowConnectionLimit is /api/health/checks/below-node-connection-limit.
func (s *healthAPI) belowConnectionLimit(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	if h := s.health(); h.Connections >= h.MostConnections {
		return unhealthy(connectionLimitReached, nil)
	}
	return healthy(w)
}

// readyToServe is /api/health/checks/ready-to-serve-clients.
func (s *healthAPI) readyToServe(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	h := s.health()
	switch {
	case !h.InService:
		return unhealthy("the rabbit node is not currently available to serve", nil)
	case !slices.ContainsFunc(h.Listeners, func(l Listener) bool { return l.Protocol == "amqp" || l.Protocol == "amqp/ssl" }):
		return unhealthy("no active listeners for AMQP/AMQPS", nil)
	case h.Connections >= h.MostConnections:
		return unhealthy(connectionLimitReached, map[string]any{"connections": h.Connections})
	default:
		return healthy(w)
	}
}

// reachedSize is /api/health/checks/reached-target-cluster-size.
func (s *healthAPI) reachedSize(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	if h := s.health(); h.Members < h.Target {
		return unhealthy(fmt.Sprintf("target cluster size not reached: %d of %d nodes are online", h.Online, h.Target),
			map[string]any{"online": h.Online, "target": h.Target})
	}
	return healthy(w)
}

// metadataReady is /api/health/checks/metadata-store/initialized.
func (s *healthAPI) metadataReady(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	if !s.health().MetadataReady {
		return unhealthy("Metadata store has not yet reported as initialized", nil)
	}
	return healthy(w)
}

// metadataFilled is /api/health/checks/metadata-store/initialized/with-data.
func (s *healthAPI) metadataFilled(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	var vhosts int
	s.defs.View(func(t *topology.Topology) { vhosts = len(t.VHosts()) })
	if !s.health().MetadataReady || vhosts == 0 {
		return unhealthy("Metadata store has not yet been initialized: it reports to have no virtual hosts", nil)
	}
	return healthy(w)
}

// virtualHosts is /api/health/checks/virtual-hosts: they cannot be down by themselves.
func (s *healthAPI) virtualHosts(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	return healthy(w)
}

// aliveness is /api/aliveness-test/{vhost}, which tests nothing any more but that
// there is such a vhost, as in RabbitMQ.
func (s *healthAPI) aliveness(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	if !s.defs.HasVHost(p["vhost"]) {
		return api.ErrMissing
	}
	return healthy(w)
}

// portListener is /api/health/checks/port-listener/{port}.
func (s *healthAPI) portListener(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	port, err := strconv.Atoi(p["port"])
	if err != nil {
		return api.BadRequest("Invalid port")
	}
	ports := []int{}
	for _, l := range s.health().Listeners {
		ports = append(ports, l.Port)
	}
	if !slices.Contains(ports, port) {
		return unhealthy("No active listener", map[string]any{"missing": port, "ports": ports})
	}
	return api.Reply(w, map[string]any{"status": "ok", "port": port})
}

// protocolNames are further names of what listeners speak.
var protocolNames = map[string]string{
	"amqp091": "amqp", "amqp0.9.1": "amqp", "amqp0-9-1": "amqp", "amqp0_9_1": "amqp",
	"amqp10": "amqp", "amqp1.0": "amqp", "amqp1-0": "amqp", "amqp1_0": "amqp", "amqps": "amqp/ssl",
	"http1": "http", "http1.1": "http", "http_api": "http", "management": "http", "management_ui": "http", "ui": "http",
	"cli": "clustering", "distribution": "clustering",
	"cli/ssl": "clustering/ssl", "cli/tls": "clustering/ssl", "distribution/ssl": "clustering/ssl", "distribution/tls": "clustering/ssl",
}

// protocolListener is /api/health/checks/protocol-listener/{protocols}: all of them, comma separated.
func (s *healthAPI) protocolListener(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	active := []string{}
	for _, l := range s.health().Listeners {
		active = append(active, l.Protocol)
	}
	slices.Sort(active)
	active = slices.Compact(active)
	missing := []string{}
	for name := range strings.SplitSeq(strings.ToLower(p["protocols"]), ",") {
		if known, ok := protocolNames[name]; ok {
			name = known
		}
		name = ListenerProtocol(name)
		if !slices.Contains(active, name) && !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return unhealthy("No active listener", map[string]any{"missing": missing, "protocols": active})
	}
	return api.Reply(w, map[string]any{"status": "ok", "protocols": active})
}

// affectedQueue is a queue that a check complains of.
type affectedQueue struct {
	ReadableName string `json:"readable_name"`
	Name         string `json:"name"`
	VHost        string `json:"virtual_host"`
	Type         string `json:"type"`
}

// replicated lists the replicated queues of a vhost, or of all (""), for which a check says so.
func (s *healthAPI) replicated(vhost string, complain func(*topology.Queue, Place) bool) []affectedQueue {
	var queues []topology.Queue
	s.defs.View(func(t *topology.Topology) {
		for _, v := range t.VHosts() {
			if vhost != "" && v != vhost {
				continue
			}
			for _, q := range t.Queues(v) {
				if q.Group != 0 {
					queues = append(queues, *q)
				}
			}
		}
	})
	list := []affectedQueue{}
	places := make(map[uint64]Place) // by group: its queues share one
	for i := range queues {
		q := &queues[i]
		place, known := places[q.Group]
		if !known {
			place = s.placeOf(q)
			places[q.Group] = place
		}
		if complain(q, place) {
			list = append(list, affectedQueue{fmt.Sprintf("queue '%s' in vhost '%s'", q.Name, q.VHost), q.Name, q.VHost, "rabbit_" + q.Type() + "_queue"})
		}
	}
	return list
}

// quorumCritical is /api/health/checks/node-is-quorum-critical: would a queue lose its majority without this node,
// or have one that waits for a replica that has not caught up? A group with no queue yet counts: the next one may
// come into it.
func (s *healthAPI) quorumCritical(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	h, self := s.health(), s.nodes.Self()
	if h.Members == 1 {
		return api.Reply(w, map[string]any{"status": "ok", "reason": "single node cluster"})
	}
	var critical []uint64
	sights := s.queueGroups.clusterViews(r.Context())
	for _, g := range s.queueGroups.groupStatuses(sights) {
		if g.needs(self) {
			critical = append(critical, g.ID)
		}
	}
	used := make(map[uint64]bool)
	list := s.replicated("", func(q *topology.Queue, _ Place) bool {
		used[q.Group] = true
		return slices.Contains(critical, q.Group)
	})
	for _, id := range critical {
		if !used[id] {
			name := fmt.Sprintf("queue group %d", id)
			list = append(list, affectedQueue{name, name, "(not applicable)", "process"})
		}
	}
	if h.MetadataAtEdge || metadataNeeds(self, h, sights) {
		list = append(list, affectedQueue{"rabbitmq_metadata", "rabbitmq_metadata", "(not applicable)", "process"})
	}
	if len(list) > 0 {
		return unhealthy("There are quorum queues that would lose their quorum if the target node is shut down", map[string]any{"queues": list})
	}
	return healthy(w)
}

// leaderless is /api/health/checks/quorum-queues-without-elected-leaders/..., of a vhost or all, and of
// names that match a pattern or all. A queue with no replica here counts as led while a majority of them runs.
func (s *healthAPI) leaderless(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	names, err := pattern.Compile(p["pattern"])
	if err != nil {
		return api.BadRequest(err.Error())
	}
	list := s.replicated(p["vhost"], func(q *topology.Queue, place Place) bool {
		return names.Match(q.Name) && (place.Leader == "" || len(place.Online) <= len(place.Members)/2)
	})
	if len(list) > 0 {
		return unhealthy("Detected quorum queues without an elected leader", map[string]any{"queues": list})
	}
	return healthy(w)
}

// alarm is a node's shortage.
type alarm struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
}

func (n *Node) alarms() (list []alarm) {
	if n.MemAlarm {
		list = append(list, alarm{n.Name, "memory"})
	}
	if n.DiskFreeAlarm {
		list = append(list, alarm{n.Name, "disk space"})
	}
	return list
}

// alarmsCheck is /api/health/checks/alarms, and local-alarms: 503 while any node is short, or this one.
func (s *healthAPI) alarmsCheck(local bool) api.Handler {
	where := "in the cluster"
	if local {
		where = "on the node"
	}
	return func(w http.ResponseWriter, r *http.Request, _ api.Params) error {
		list := []alarm{}
		for _, n := range s.nodeAPI.allNodes(r.Context()) {
			if !local || n.Name == s.nodes.Self() {
				list = append(list, n.alarms()...)
			}
		}
		if len(list) > 0 {
			return unhealthy("There are alarms in effect "+where, map[string]any{"alarms": list})
		}
		return healthy(w)
	}
}

// nodeCheck is /api/healthchecks/node and .../{node}, which older tools ask: does it run, without alarms?
func (s *healthAPI) nodeCheck(w http.ResponseWriter, r *http.Request, p api.Params) error {
	name := cmp.Or(p["node"], s.nodes.Self())
	nodes := s.nodeAPI.allNodes(r.Context())
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	switch {
	case i < 0:
		return api.ErrMissing
	case !nodes[i].Running:
		return unhealthy("nodedown", nil)
	case len(nodes[i].alarms()) > 0:
		var resources []string
		for _, a := range nodes[i].alarms() {
			resources = append(resources, a.Resource)
		}
		return unhealthy("resource alarm(s) in effect:["+strings.Join(resources, ",")+"]", nil)
	default:
		return healthy(w)
	}
}

// status is the response of a health check.
type status map[string]any
