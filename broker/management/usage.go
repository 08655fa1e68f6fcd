package management

import (
	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/restore"
)

// usage is what routes take and answer beside what their paths say: the OpenAPI document has it
// from here, and a test compares it with what they do.
type usage struct {
	routes string // METHOD path, and further paths
	query  string // names of parameters
	body   string // name:type of the members of a JSON object; those that have to be there end in !
	answer any    // a value of the type that comes with 200; nil: none does
	media  string // of the answer, when it is not JSON
	form   string // media type of the body, when it is not JSON
	later  bool   // it is done after the answer

	selects bool // the body says what the route acts on, so inputRules checks it
}

// routeUsages has the usages by "METHOD pattern".
var routeUsages = usageByRoute()

// Parameters that go together.
const (
	listing   = "columns sort sort_reverse page page_size name use_regex "
	sampling  = "lengths_age lengths_incr msg_rates_age msg_rates_incr data_rates_age data_rates_incr node_stats_age node_stats_incr "
	browsing  = "after limit truncate state encoding routing_key header text"
	importing = "links server_named"
)

// Bodies that several routes take.
const (
	policyBody      = "pattern:string! definition:object! priority:integer apply-to:string"
	definitionsBody = "exchanges:array policies:array parameters:array queues:array bindings:array"
	operateBody     = "numbers:array filter:object state:string limit:integer after:integer"
)

const scheduledPaths = "/api/queues/{vhost}/{queue}/scheduled/{message_id} /api/queues/{vhost}/{queue}/scheduled/number/{number} " +
	"/api/exchanges/{vhost}/{exchange}/scheduled/{message_id} /api/exchanges/{vhost}/{exchange}/scheduled/number/{number}"

// status is what checks say.
type status map[string]any

var usages = []usage{
	{routes: "GET /api/overview", query: "columns disable_stats enable_queue_totals " + sampling, answer: overviewJSON{}},
	{routes: "GET /api/cluster-name", answer: map[string]string{}},
	{routes: "PUT /api/cluster-name", body: "name:string!"},
	{routes: "GET /api/nodes", query: listing + sampling, answer: []Node{}},
	{routes: "GET /api/nodes/{node}", query: "columns " + sampling, answer: Node{}},
	{routes: "GET /api/nodes/{node}/memory /api/nodes/{node}/memory/relative", query: "columns", answer: map[string]map[string]any{}},
	{
		routes: "GET /api/nodes/{node}/memory/ets /api/nodes/{node}/memory/ets/relative /api/nodes/{node}/memory/ets/{filter} /api/nodes/{node}/memory/ets/{filter}/relative",
		query:  "columns", answer: map[string]string{},
	},
	{routes: "GET /api/warren/nodes/{node}/log", query: "after lines", answer: logJSON{}},
	{routes: "DELETE /api/warren/nodes/{node}", query: "force"},
	{routes: "PUT /api/warren/nodes/{node}/log/level /api/warren/nodes/{node}/limits/memory /api/warren/nodes/{node}/limits/disk", body: "value:string!"},
	{routes: "PUT /api/warren/vhosts/{vhost}/tracing", query: "node"},
	{routes: "DELETE /api/warren/vhosts/{vhost}/tracing", query: "node"},
	{routes: "GET /api/warren/message-sizes", query: listing, answer: []class{}},
	{routes: "GET /api/warren/status", answer: map[string]any{}},
	{routes: "POST /api/warren/authenticate", body: "username:string! password:string!"},
	{routes: "GET /api/config/effective", answer: "", media: "text/plain"},
	{routes: "GET /api/warren/cluster", answer: clusterJSON{}},
	{routes: "GET /api/warren/groups", query: listing, answer: []groupJSON{}},
	{routes: "PUT /api/warren/groups/{group}/leader", selects: true, body: "node:string!"},
	{routes: "POST /api/warren/rebalance", selects: true, body: "type:string vhost_pattern:string queue_pattern:string", answer: rebalanceJSON{}},
	{routes: "GET /api/warren/recovery", query: listing, answer: []Remains{}},
	{routes: "POST /api/warren/recovery/{group}", answer: Remains{}},
	{routes: "GET /api/warren/audit", query: listing + "text", answer: []auditLine{}},
	{routes: "GET /api/warren/stuck", answer: stuckJSON{}},
	{routes: "GET " + backupPath, query: "vhost queue", answer: "", media: backup.ContentType},
	{routes: "POST /api/warren/restore/check /api/warren/restore/delete /api/warren/restore/begin", selects: true, answer: restore.Report{}},
	{routes: "POST " + restoreMessagesPath, query: "overwrite", answer: restore.Report{}},
	{routes: "GET " + eventsPath, query: "watch interval", answer: "", media: "text/event-stream"},
	{routes: "GET /api/warren/openapi.json", answer: map[string]any{}},

	{
		routes: "GET /api/queues /api/queues/detailed /api/queues/{vhost} /api/users/{user}/queues",
		query:  listing + "disable_stats enable_queue_totals " + sampling, answer: []queueJSON{},
	},
	{routes: "GET /api/queues/{vhost}/{queue}", query: "columns " + sampling, answer: queueJSON{}},
	{routes: "PUT /api/queues/{vhost}/{queue}", body: "durable:boolean auto_delete:boolean arguments:object"},
	{routes: "DELETE /api/queues/{vhost}/{queue}", query: "if-empty if-unused force"},
	{routes: "POST /api/queues/{vhost}/{queue}/get", selects: true, body: "ackmode:string! count:integer! encoding:string! truncate:integer", answer: []gotten{}},
	{routes: "POST /api/queues/{vhost}/{queue}/actions", body: "action:string!"},
	{routes: "GET /api/warren/queues/{vhost}/{queue}/explain", answer: explainJSON{}},
	{routes: "GET /api/queues/quorum/{vhost}/{queue}/status", answer: []replicaJSON{}},
	{routes: "POST /api/queues/quorum/{vhost}/{queue}/replicas/add", selects: true, body: "node:string!"},
	{routes: "DELETE /api/queues/quorum/{vhost}/{queue}/replicas/delete", selects: true, body: "node:string!", later: true},
	{routes: "PUT /api/queues/quorum/{vhost}/{queue}/leader", selects: true, body: "node:string!"},
	{routes: "DELETE /api/queues/quorum/replicas/on/{node}/shrink", later: true},
	{routes: "POST /api/warren/replicas/grow", selects: true, body: "count:integer! vhost_pattern:string! queue_pattern:string! strategy:string!"},
	{routes: "POST /api/queues/quorum/replicas/on/{node}/grow", selects: true, body: "vhost_pattern:string! queue_pattern:string! strategy:string!"},

	{routes: "GET /api/warren/queues/{vhost}/{queue}/messages /api/warren/exchanges/{vhost}/{exchange}/messages", query: browsing, answer: browsedJSON{}},
	{
		routes: "POST /api/warren/queues/{vhost}/{queue}/messages/delete /api/warren/exchanges/{vhost}/{exchange}/messages/delete " +
			"/api/warren/queues/{vhost}/{queue}/messages/requeue /api/warren/exchanges/{vhost}/{exchange}/messages/requeue",
		selects: true, body: operateBody, answer: operatedJSON{},
	},
	{
		routes:  "POST /api/warren/queues/{vhost}/{queue}/messages/move /api/warren/exchanges/{vhost}/{exchange}/messages/move",
		selects: true, body: operateBody + " to:object", answer: operatedJSON{},
	},

	{routes: "GET /api/queues/{vhost}/{queue}/scheduled /api/exchanges/{vhost}/{exchange}/scheduled", query: "after limit truncate encoding", answer: scheduledPage{}},
	{routes: "PUT " + scheduledPaths, selects: true, body: "deliver_at:integer!", answer: map[string]uint64{}},
	{routes: "DELETE " + scheduledPaths, answer: map[string]uint64{}},

	{routes: "GET /api/exchanges /api/exchanges/{vhost}", query: listing + "disable_stats " + sampling, answer: []exchangeJSON{}},
	{routes: "GET /api/exchanges/{vhost}/{exchange}", query: "columns " + sampling, answer: exchangeJSON{}},
	{routes: "PUT /api/exchanges/{vhost}/{exchange}", body: "type:string durable:boolean auto_delete:boolean internal:boolean arguments:object"},
	{routes: "DELETE /api/exchanges/{vhost}/{exchange}", query: "if-unused"},
	{
		routes: "POST /api/exchanges/{vhost}/{exchange}/publish /api/exchanges/{vhost}//publish",
		body:   "routing_key:string! properties:object! payload:string! payload_encoding:string!", answer: map[string]bool{},
	},
	{
		routes: "GET /api/bindings /api/bindings/{vhost} /api/bindings/{vhost}/e/{source}/q/{destination} /api/bindings/{vhost}/e/{source}/e/{destination} " +
			"/api/exchanges/{vhost}/{exchange}/bindings/source /api/exchanges/{vhost}/{exchange}/bindings/destination /api/queues/{vhost}/{queue}/bindings",
		query: listing, answer: []bindingJSON{},
	},
	{
		routes: "POST /api/bindings/{vhost}/e/{source}/q/{destination} /api/bindings/{vhost}/e/{source}/e/{destination}",
		body:   "routing_key:string arguments:object",
	},
	{
		routes: "GET /api/bindings/{vhost}/e/{source}/q/{destination}/{props} /api/bindings/{vhost}/e/{source}/e/{destination}/{props}",
		answer: bindingJSON{},
	},

	{
		routes: "GET /api/connections /api/connections/username/{user} /api/vhosts/{vhost}/connections", query: listing + sampling, answer: []Connection{},
	},
	{routes: "GET /api/connections/{name}", query: sampling, answer: Connection{}},
	{routes: "GET /api/connections/{name}/sessions", query: sampling, answer: []any{}},
	{routes: "DELETE /api/connections/{name} /api/connections/username/{user}", query: "X-Reason"},
	{routes: "GET /api/channels /api/vhosts/{vhost}/channels /api/connections/{name}/channels", query: listing + sampling, answer: []Channel{}},
	{routes: "GET /api/channels/{name}", query: "columns " + sampling, answer: Channel{}},
	{routes: "GET /api/consumers /api/consumers/{vhost} /api/warren/queues/{vhost}/{queue}/consumers", query: listing, answer: []Consumer{}},

	{routes: "GET /api/warren/mqtt/retained/{vhost}", query: listing + "topic_filter", answer: []retainedJSON{}},
	{routes: "GET /api/warren/mqtt/retained/{vhost}/{topic}", query: "columns", answer: retainedJSON{}},
	{routes: "GET /api/warren/mqtt/sessions/{vhost}", query: listing, answer: []mqttSessionJSON{}},

	{routes: "GET /api/vhosts", query: listing + "disable_stats " + sampling, answer: []vhostJSON{}},
	{routes: "GET /api/vhosts/{vhost}", query: "columns " + sampling, answer: vhostJSON{}},
	{
		routes: "PUT /api/vhosts/{vhost}",
		body:   "description:string tags:array|string default_queue_type:string protected_from_deletion:boolean tracing:boolean",
	},
	{routes: "GET /api/vhosts/{vhost}/deletion/protection", answer: protectionJSON{}},
	{routes: "GET /api/vhost-limits /api/vhost-limits/{vhost}", query: listing, answer: []vhostLimitsJSON{}},
	{routes: "GET /api/user-limits /api/user-limits/{user}", query: listing, answer: []userLimitsJSON{}},
	{routes: "PUT /api/vhost-limits/{vhost}/{name} /api/user-limits/{user}/{name}", body: "value:integer!"},

	{routes: "GET /api/whoami", answer: whoamiJSON{}},
	{
		routes: "POST /api/login", body: "username:string password:string resource:string page_url:string code:string code_verifier:string",
		form: "application/x-www-form-urlencoded", answer: loginJSON{},
	},
	{routes: "GET /api/auth", answer: authJSON{}},
	{routes: "GET /api/auth/hash_password/{password}", answer: map[string]string{}},
	{routes: "GET /api/auth/attempts/{node} /api/auth/attempts/{node}/source", answer: []attemptsJSON{}},
	{routes: "GET /api/users /api/users/without-permissions", query: listing, answer: []userJSON{}},
	{routes: "POST /api/users/bulk-delete", selects: true, body: "users:array!"},
	{routes: "GET /api/users/{user}", answer: userJSON{}},
	{routes: "PUT /api/users/{user}", body: "password:string password_hash:string hashing_algorithm:string tags:array|string! limits:object permissions:object"},
	{
		routes: "GET /api/permissions /api/users/{user}/permissions /api/vhosts/{vhost}/permissions", query: listing, answer: []permissionJSON{},
	},
	{routes: "GET /api/permissions/{vhost}/{user}", answer: permissionJSON{}},
	{routes: "PUT /api/permissions/{vhost}/{user}", body: "configure:string! write:string! read:string!"},
	{
		routes: "GET /api/topic-permissions /api/users/{user}/topic-permissions /api/vhosts/{vhost}/topic-permissions " +
			"/api/topic-permissions/{vhost}/{user} /api/topic-permissions/{vhost}/{user}/{exchange}",
		query: listing, answer: []topicPermissionJSON{},
	},
	{routes: "PUT /api/topic-permissions/{vhost}/{user} /api/topic-permissions/{vhost}/{user}/{exchange}", body: "exchange:string! write:string! read:string!"},

	{
		routes: "GET /api/policies /api/policies/{vhost} /api/operator-policies /api/operator-policies/{vhost}", query: listing, answer: []policyJSON{},
	},
	{routes: "GET /api/policies/{vhost}/{name} /api/operator-policies/{vhost}/{name}", answer: policyJSON{}},
	{routes: "PUT /api/policies/{vhost}/{name} /api/operator-policies/{vhost}/{name}", body: policyBody},
	{routes: "GET /api/parameters /api/parameters/{component} /api/parameters/{component}/{vhost}", query: listing, answer: []parameterJSON{}},
	{routes: "GET /api/parameters/{component}/{vhost}/{name} /api/shovels/vhost/{vhost}/{name}", answer: parameterJSON{}},
	{routes: "GET /api/warren/links /api/warren/links/{vhost}", query: listing, answer: []linkJSON{}},
	{routes: "GET /api/shovels /api/shovels/{vhost}", query: listing, answer: []map[string]any{}},
	{routes: "PUT /api/parameters/{component}/{vhost}/{name} /api/global-parameters/{name}", body: "value:any!"},
	{routes: "GET /api/global-parameters", query: listing, answer: []globalJSON{}},
	{routes: "GET /api/global-parameters/{name}", answer: globalJSON{}},

	{routes: "GET /api/definitions /api/definitions/{vhost} /api/all-configuration", query: "download exact", answer: definitionsJSON{}},
	{routes: "POST /api/definitions/{vhost}", query: importing, body: definitionsBody},
	{
		routes: "POST /api/definitions /api/all-configuration", query: importing,
		body: "users:array vhosts:array permissions:array topic_permissions:array global_parameters:array " + definitionsBody,
	},

	{
		routes: "GET /api/health/checks/is-in-service /api/health/checks/ready-to-serve-clients /api/health/checks/below-node-connection-limit " +
			"/api/health/checks/reached-target-cluster-size /api/health/checks/alarms /api/health/checks/local-alarms " +
			"/api/health/checks/metadata-store/initialized /api/health/checks/metadata-store/initialized/with-data " +
			"/api/health/checks/certificate-expiration/{within}/{unit} /api/health/checks/port-listener/{port} " +
			"/api/health/checks/protocol-listener/{protocols} /api/health/checks/virtual-hosts /api/health/checks/node-is-quorum-critical " +
			"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts /api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost} " +
			"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/{pattern} " +
			"/api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern} " +
			"/api/healthchecks/node /api/healthchecks/node/{node} /api/aliveness-test/{vhost}",
		answer: status{},
	},

	{routes: "GET /api/version", answer: ""},
	{routes: "GET /api/feature-flags", query: listing, answer: []featureJSON{}},
	{routes: "GET /api/deprecated-features /api/deprecated-features/used", query: listing, answer: []deprecatedJSON{}},
	{routes: "GET /api/extensions", query: listing, answer: []any{}},
	{
		routes: "GET /api/federation-links /api/federation-links/{vhost} /api/federation-links/state/down /api/federation-links/{vhost}/state/down",
		query:  listing, answer: []federationLinkJSON{},
	},
}
