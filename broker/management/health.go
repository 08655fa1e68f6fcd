package management

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/certs"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/xslices"
)

// healthAPI serves the health checks.
type healthAPI struct {
	defs        api.Catalog
	nodes       api.NodeSet
	health      func() Health
	nodeAPI     *nodeAPI
	queueGroups *groupAPI
}

func (s *healthAPI) routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/healthchecks/node /api/healthchecks/node/{node}", Tag: api.Management, Handler: s.nodeCheck, Response: status{}},
		{Match: "GET /api/aliveness-test/{vhost}", Tag: api.Management, VHost: api.VHostAccess, Handler: s.started(s.aliveness), Response: status{}},
		{Match: "GET /api/health/checks/is-in-service", Tag: api.Anyone, Handler: s.inService, Response: status{}},
		{Match: "GET /api/health/checks/below-node-connection-limit", Tag: api.Anyone, Handler: s.belowConnectionLimit, Response: status{}},
		{Match: "GET /api/health/checks/ready-to-serve-clients", Tag: api.Anyone, Handler: s.readyToServe, Response: status{}},
		{Match: "GET /api/health/checks/reached-target-cluster-size", Tag: api.Anyone, Handler: s.reachedSize, Response: status{}},
		{Match: "GET /api/health/checks/alarms", Tag: api.Management, Handler: s.alarmsCheck(false), Response: status{}},
		{Match: "GET /api/health/checks/local-alarms", Tag: api.Management, Handler: s.alarmsCheck(true), Response: status{}},
		{Match: "GET /api/health/checks/metadata-store/initialized", Tag: api.Management, Handler: s.metadataReady, Response: status{}},
		{Match: "GET /api/health/checks/metadata-store/initialized/with-data", Tag: api.Management, Handler: s.metadataFilled, Response: status{}},
		{Match: "GET /api/health/checks/certificate-expiration/{within}/{unit}", Tag: api.Management, Handler: s.certificates, Response: status{}},
		{Match: "GET /api/health/checks/port-listener/{port}", Tag: api.Management, Handler: s.started(s.portListener), Response: status{}},
		{Match: "GET /api/health/checks/protocol-listener/{protocols}", Tag: api.Management, Handler: s.started(s.protocolListener), Response: status{}},
		{Match: "GET /api/health/checks/virtual-hosts", Tag: api.Management, Handler: s.started(s.virtualHosts), Response: status{}},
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
			MustExist: true, Handler: s.leaderless, Response: status{},
		},
		{
			Match: "GET /api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern}",
			Tag:   api.Management, VHost: api.AnyVHost, MustExist: true, Handler: s.leaderless, Response: status{},
		},
	}
}

// Health is a node's local health status. It is computed without contacting other nodes.
type Health struct {
	InService       bool     // the node accepts clients: it has started and is not in maintenance
	MetadataReady   bool     // the definitions are loaded, including those imported at startup
	MetadataAtEdge  bool     // if set, the node is quorum-critical regardless of the state of the meta group's voters
	MetadataVoters  int      // number of voters in the meta group's configuration
	MetadataNodes   []string // names of the meta group's voters, except replaced or forgotten servers
	FirstStart      bool     // this is the node's first start with this data directory
	Connections     int      // open AMQP connections
	MostConnections int
	Listeners       []Listener
	Members         int // nodes of the cluster
	Online          int // running nodes
	Target          int // target cluster size

	MetadataReplaced []string      // names of the meta group's voters that MetadataNodes omits
	Report           health.Report // the node's facts for the health model
	Pair             health.Pair   // the cluster's standby or primary; InService does not depend on it

	Certificates func() []certs.Status // returns the certificates in use; nil if there are none
}

func healthy(w http.ResponseWriter) error { return api.Reply(w, map[string]any{"status": "ok"}) }

// unhealthy returns the 503 response for a failed check. The map argument holds extra fields for the response body.
func unhealthy(reason string, found map[string]any) error {
	body := map[string]any{"status": "failed", "reason": reason}
	maps.Copy(body, found)
	return &api.Error{Status: http.StatusServiceUnavailable, Body: body}
}

// started makes a check fail while the node is starting.
func (s *healthAPI) started(check api.Handler) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		if report := s.health().Report; report.Waiting != "" {
			return unhealthy(report.Refusal().Text, nil)
		}
		return check(w, r, p)
	}
}

// refusalFields returns the fields that explain why a node is not in service. The check's own reason is RabbitMQ's text.
func refusalFields(r *health.Report) map[string]any {
	fields := make(map[string]any)
	if why := r.Refusal(); why.Cause != "" {
		fields["cause"] = why.Cause
	}
	if r.Waiting != "" {
		fields["waiting_for"] = r.Waiting
	}
	return fields
}

func (s *healthAPI) inService(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	h := s.health()
	if !h.InService {
		return unhealthy("this rabbit node is not currently available to serve", refusalFields(&h.Report))
	}
	return healthyIfOpen(w, &h)
}

// healthyIfOpen is the last step of the checks for load balancers. It must be the last, because warrenctl await_startup takes its failure
// to mean that the node itself is ready.
func healthyIfOpen(w http.ResponseWriter, h *Health) error {
	if h.Pair.Refusal != "" {
		return unhealthy(h.Pair.Refusal, map[string]any{"cause": health.ClusterClosed})
	}
	return healthy(w)
}

const connectionLimitReached = "node connection limit is reached"

func (s *healthAPI) belowConnectionLimit(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	if h := s.health(); h.Connections >= h.MostConnections {
		return unhealthy(connectionLimitReached, nil)
	}
	return healthy(w)
}

func (s *healthAPI) readyToServe(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	h := s.health()
	switch {
	case !h.InService:
		return unhealthy("the rabbit node is not currently available to serve", refusalFields(&h.Report))
	case !slices.ContainsFunc(h.Listeners, func(l Listener) bool { return l.Protocol == "amqp" || l.Protocol == "amqp/ssl" }):
		return unhealthy("no active listeners for AMQP/AMQPS", nil)
	case h.Connections >= h.MostConnections:
		return unhealthy(connectionLimitReached, map[string]any{"connections": h.Connections})
	case h.Report.Unready().Cause != "":
		return unhealthy(h.Report.Unready().Text, map[string]any{"cause": h.Report.Unready().Cause})
	default:
		return healthyIfOpen(w, &h)
	}
}

func (s *healthAPI) reachedSize(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	if h := s.health(); h.Members < h.Target {
		return unhealthy(fmt.Sprintf("target cluster size not reached: %d of %d nodes are online", h.Online, h.Target),
			map[string]any{"online": h.Online, "target": h.Target})
	}
	return healthy(w)
}

func (s *healthAPI) metadataReady(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	if !s.health().MetadataReady {
		return unhealthy("Metadata store has not yet reported as initialized", nil)
	}
	return healthy(w)
}

func (s *healthAPI) metadataFilled(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	var vhosts int
	s.defs.View(func(t *topology.Topology) { vhosts = t.VHostCount() })
	if !s.health().MetadataReady || vhosts == 0 {
		return unhealthy("Metadata store has not yet been initialized: it reports to have no virtual hosts", nil)
	}
	return healthy(w)
}

// virtualHosts passes on every node that has started, because a virtual host cannot fail on its own.
func (s *healthAPI) virtualHosts(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	return healthy(w)
}

// aliveness checks only that the virtual host exists, as in RabbitMQ.
func (s *healthAPI) aliveness(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	if !s.defs.HasVHost(p["vhost"]) {
		return api.ErrMissing
	}
	return healthy(w)
}

func (s *healthAPI) portListener(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	port, err := strconv.Atoi(p["port"])
	if err != nil {
		return api.BadRequest("Invalid port")
	}
	ports := xslices.Map(s.health().Listeners, func(l Listener) int { return l.Port })
	if !slices.Contains(ports, port) {
		return unhealthy("No active listener", map[string]any{"missing": port, "ports": ports})
	}
	return api.Reply(w, map[string]any{"status": "ok", "port": port})
}

// protocolNames maps each alias to the protocol name used by listeners.
var protocolNames = map[string]string{
	"amqp091": "amqp", "amqp0.9.1": "amqp", "amqp0-9-1": "amqp", "amqp0_9_1": "amqp",
	"amqp10": "amqp", "amqp1.0": "amqp", "amqp1-0": "amqp", "amqp1_0": "amqp", "amqps": "amqp/ssl",
	"http1": "http", "http1.1": "http", "http_api": "http", "management": "http", "management_ui": "http", "ui": "http",
	"cli": "clustering", "distribution": "clustering",
	"cli/ssl": "clustering/ssl", "cli/tls": "clustering/ssl", "distribution/ssl": "clustering/ssl", "distribution/tls": "clustering/ssl",
}

// protocolListener requires a listener for each of the comma-separated protocols in the path.
func (s *healthAPI) protocolListener(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	active := xslices.Map(s.health().Listeners, func(l Listener) string { return l.Protocol })
	slices.Sort(active)
	active = slices.Compact(active)
	missing := []string{}
	for name := range strings.SplitSeq(strings.ToLower(p["protocols"]), ",") {
		name = ListenerProtocol(cmp.Or(protocolNames[name], name))
		if !slices.Contains(active, name) && !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return unhealthy("No active listener", map[string]any{"missing": missing, "protocols": active})
	}
	return api.Reply(w, map[string]any{"status": "ok", "protocols": active})
}

// affectedQueue is a queue that is listed as the reason for a failed health check.
type affectedQueue struct {
	ReadableName string `json:"readable_name"`
	Name         string `json:"name"`
	VHost        string `json:"virtual_host"`
	Type         string `json:"type"`
}

// queuesIn lists the queues of the given groups in vhost, or in all virtual hosts if vhost is "". It also returns the groups without any.
func (s *healthAPI) queuesIn(groups []uint64, vhost string) (list []affectedQueue, empty []uint64) {
	list = []affectedQueue{}
	s.defs.View(func(t *topology.Topology) {
		for _, id := range groups {
			before := len(list)
			for _, q := range t.QueuesIn(id) {
				if vhost == "" || q.VHost == vhost {
					list = append(list, affectedQueue{fmt.Sprintf("queue '%s' in vhost '%s'", q.Name, q.VHost), q.Name, q.VHost, "rabbit_" + q.Type() + "_queue"})
				}
			}
			if len(list) == before {
				empty = append(empty, id)
			}
		}
	})
	slices.SortFunc(list, func(a, b affectedQueue) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name))
	})
	return list, empty
}

// assess queries all nodes, and returns the health of the cluster.
func (s *healthAPI) assess(r *http.Request) *health.Cluster {
	return s.queueGroups.assess(s.queueGroups.clusterViews(r.Context())).Cluster
}

// visibleQueues returns the queues whose virtual host passes the check, and whether it left any out. A health check must still fail
// because of the queues left out, although it cannot name them.
func visibleQueues(all []affectedQueue, check func(vhost string) bool) (visible []affectedQueue, hidden bool) {
	allowed := make(map[string]bool) // cached, because an access check can query an external backend
	visible = slices.DeleteFunc(all, func(q affectedQueue) bool {
		if _, known := allowed[q.VHost]; !known {
			allowed[q.VHost] = check(q.VHost)
		}
		return !allowed[q.VHost]
	})
	return visible, len(visible) < len(all)
}

// quorumCritical fails if stopping this node would leave a queue without a majority of replicas that count. It also checks the empty queue
// groups of the default size, because new queues may be placed in them.
func (s *healthAPI) quorumCritical(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	h, self := s.health(), s.nodes.Self()
	if h.Members == 1 {
		return api.Reply(w, map[string]any{"status": "ok", "reason": "single node cluster"})
	}
	var critical []uint64
	c := s.assess(r)
	for i := range c.Groups {
		if c.Needs(&c.Groups[i], self) {
			critical = append(critical, c.Groups[i].ID)
		}
	}
	list, empty := s.queuesIn(critical, "")
	list, hidden := visibleQueues(list, api.CallerOf(r.Context()).CanAccess)
	for _, id := range empty {
		name := fmt.Sprintf("queue group %d", id)
		list = append(list, affectedQueue{name, name, "(not applicable)", "process"})
	}
	if h.MetadataAtEdge || c.Needs(&c.Meta, self) {
		list = append(list, affectedQueue{"rabbitmq_metadata", "rabbitmq_metadata", "(not applicable)", "process"})
	}
	if len(list) > 0 || hidden {
		c.HideStreams(s.defs.Visible(r.Context(), nil))
		return unhealthy("There are quorum queues that would lose their quorum if the target node is shut down",
			map[string]any{"queues": list, "health_reasons": c.Reasons()})
	}
	return healthy(w)
}

// leaderless fails if any queue selected by the URL path has no leader that responds, or no majority.
func (s *healthAPI) leaderless(w http.ResponseWriter, r *http.Request, p api.Params) error {
	names, err := pattern.Compile(p["pattern"])
	if err != nil {
		return api.BadRequest(err.Error())
	}
	var groups []uint64
	for _, g := range s.assess(r).Groups {
		if g.Leader == "" || g.Majority == health.NoMajority {
			groups = append(groups, g.ID)
		}
	}
	list, _ := s.queuesIn(groups, p["vhost"])
	// Apply the name pattern only in the virtual hosts that the caller may monitor. Any other leaderless queue fails the check regardless of
	// the pattern, or the caller could discover its name by trying patterns.
	caller := api.CallerOf(r.Context())
	list, hidden := visibleQueues(list, caller.CanSeeVHost)
	list = slices.DeleteFunc(list, func(q affectedQueue) bool { return !names.Match(q.Name) })
	list, unnamed := visibleQueues(list, caller.CanAccess)
	if len(list) > 0 || hidden || unnamed {
		return unhealthy("Detected quorum queues without an elected leader", map[string]any{"queues": list})
	}
	return healthy(w)
}

// alarm is a resource alarm on a node.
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
	if n.StandbyLagAlarm {
		list = append(list, alarm{n.Name, "standby lag"})
	}
	return list
}

// alarmsCheck fails while any node has a resource alarm. If local is true, it considers only this node.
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

// nodeCheck checks that a node is running, has no alarms and accepts clients. The route exists for older tools.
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
		resources := xslices.Map(nodes[i].alarms(), func(a alarm) string { return a.Resource })
		return unhealthy("resource alarm(s) in effect:["+strings.Join(resources, ",")+"]", nil)
	}
	if n := s.assess(r).Node(name); n.Report != nil && !n.Accepts {
		return unhealthy(n.Reason, nil)
	}
	return healthy(w)
}

// status is the response of a health check.
type status map[string]any

var (
	versionedProtocol = regexp.MustCompile(`^(mqtt|stomp)[0-9][0-9._]*$`)
	webProtocol       = regexp.MustCompile(`^web[-_]?(mqtt|stomp)([/+](?:tls|ssl))?$`)
	secureProtocol    = regexp.MustCompile(`^(mqtt|stomp|stream)(?:s|\+tls|\+ssl)$`)
)

// ListenerProtocol maps a lowercase MQTT, STOMP or stream alias to the protocol name used by listeners. It accepts the same aliases as RabbitMQ's
// health checks, and returns other names unchanged.
func ListenerProtocol(name string) string {
	if m := webProtocol.FindStringSubmatch(name); m != nil {
		if m[2] != "" {
			return "https/web-" + m[1]
		}
		return "http/web-" + m[1]
	}
	return secureProtocol.ReplaceAllString(versionedProtocol.ReplaceAllString(name, "$1"), "$1/ssl")
}
