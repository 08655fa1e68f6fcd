// Package features serves RabbitMQ's feature flag routes and related routes. Most of the responses are constant.
package features

import (
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// API serves the version, feature flags and deprecated features that RabbitMQ's tools ask for.
type API struct {
	Defs            api.Catalog
	RabbitMQVersion string
}

// Routes returns the route table.
func (s *API) Routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/version", Tag: api.Management, Handler: s.getVersion, Response: ""},
		{Match: "GET /api/feature-flags", Tag: api.Management, Handler: s.featureFlags, Query: api.Listing, Response: []featureJSON{}},
		{Match: "PUT /api/feature-flags/{name}/enable", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.enableFeature},
		{
			Match: "GET /api/deprecated-features", Tag: api.Management,
			Handler: s.deprecatedFeatures(false), Query: api.Listing, Response: []deprecatedJSON{},
		},
		{
			Match: "GET /api/deprecated-features/used", Tag: api.Management,
			Cost: api.Total, Handler: s.deprecatedFeatures(true), Query: api.Listing, Response: []deprecatedJSON{},
		},
		{Match: "GET /api/extensions", Tag: api.Management, Handler: listExtensions, Query: api.Listing, Response: []any{}},
	}
}

// featureJSON is one of RabbitMQ's feature flags.
type featureJSON struct {
	Name       string `json:"name"`
	Desc       string `json:"desc"`
	DocURL     string `json:"doc_url"`
	State      string `json:"state"`
	Stability  string `json:"stability"`
	ProvidedBy string `json:"provided_by"`
}

// features lists the feature flags that are always enabled in Warren. Clients query them, and scripts enable them.
var features = [...]struct{ name, desc string }{
	{"classic_mirrored_queue_version", "No effect, because durable queues are always replicated"},
	{"classic_queue_type_delivery_support", "Message delivery works the same way for all queue types"},
	{"delete_ra_cluster_mqtt_node", "MQTT client IDs need no Raft group of their own"},
	{"detailed_queues_endpoint", "Detailed queue list at /api/queues/detailed"},
	{"direct_exchange_routing_v2", "Direct exchanges look up bindings by routing key"},
	{"drop_unroutable_metric", "Dropped unroutable messages are counted"},
	{"empty_basic_get_metric", "basic.get calls on an empty queue are counted"},
	{"feature_flags_v2", "Nodes agree on the features that all of them support"},
	{"implicit_default_bindings", "Every queue is implicitly bound to the default exchange"},
	{"khepri_db", "Definitions are replicated with Raft"},
	{"listener_records_in_ets", "Each node reports its own listeners"},
	{"maintenance_mode_status", "Nodes can be put into maintenance mode"},
	{"message_containers", "Messages keep their original properties"},
	{"message_containers_deaths_v2", "Dead-lettering events are recorded in order"},
	{"mqtt_v5", "MQTT 5.0"},
	{"quorum_queue", "Quorum queues"},
	{"quorum_queue_non_voters", "New replicas catch up before they vote"},
	{"rabbit_exchange_type_local_random", "Exchange type x-local-random"},
	{"rabbit_mqtt_qos0_queue", "MQTT subscribers with QoS 0 need no stored queue"},
	{"rabbitmq_4.0.0", "Required by tools that expect RabbitMQ 4.0"},
	{"rabbitmq_4.1.0", "Required by tools that expect RabbitMQ 4.1"},
	{"rabbitmq_4.2.0", "Required by tools that expect RabbitMQ 4.2"},
	{"restart_streams", "The leader of a stream can move to another node"},
	{"stream_filtering", "Stream consumers can filter messages"},
	{"stream_queue", "Streams"},
	{"stream_sac_coordinator_unblock_group", "A stream's consumer group can elect its active consumer again"},
	{"stream_single_active_consumer", "Single active consumer for streams"},
	{"stream_update_config_command", "A stream's settings can change while it runs"},
	{"tracking_records_in_ets", "Each node tracks its own connections"},
	{"user_limits", "Per-user connection and channel limits"},
	{"virtual_host_metadata", "Virtual hosts have a description and tags"},
}

func (s *API) featureFlags(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	list := make([]featureJSON, len(features))
	for i, f := range features {
		list[i] = featureJSON{f.name, f.desc, "", "enabled", "required", "rabbit"}
	}
	return api.ReplyList(w, r, list)
}

// enableFeature is a no-op for a known flag, because every flag is always enabled.
func (s *API) enableFeature(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	for _, f := range features {
		if f.name == p["name"] || p["name"] == "all" {
			return api.Done(w, false)
		}
	}
	return api.BadRequest("unsupported")
}

// deprecatedJSON is a feature that RabbitMQ has deprecated.
type deprecatedJSON struct {
	Name       string `json:"name"`
	Desc       string `json:"desc"`
	Phase      string `json:"deprecation_phase"`
	DocURL     string `json:"doc_url"`
	ProvidedBy string `json:"provided_by"`
}

// deprecated lists features that are deprecated in RabbitMQ. Warren supports or accepts them and does not deprecate them.
var deprecated = [...]struct {
	deprecatedJSON
	used func(*topology.Topology, string) bool // reports whether a vhost uses the feature; nil if use cannot be detected from the definitions
}{
	{deprecatedJSON{"classic_queue_mirroring", "Policies with ha-mode. They have no effect, because durable queues are always replicated",
		"removed", "", "rabbit"}, mirrors},
	{deprecatedJSON{"global_qos", "A prefetch limit shared by all consumers of a channel", "permitted_by_default", "", "rabbit"}, nil},
	{deprecatedJSON{"transient_nonexcl_queues", "Queues that are neither durable nor exclusive", "permitted_by_default", "", "rabbit"}, transient},
}

func mirrors(t *topology.Topology, vhost string) bool {
	return slices.ContainsFunc(t.Policies(vhost, false), func(p *policy.Policy) bool { return p.Definition["ha-mode"] != nil })
}

func transient(t *topology.Topology, vhost string) bool {
	return slices.ContainsFunc(t.Queues(vhost), func(q *topology.Queue) bool { return !q.Durable && !q.Exclusive && !topology.IsReplyQueue(q.Name) })
}

func (s *API) deprecatedFeatures(onlyUsed bool) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, _ api.Params) error {
		list := []deprecatedJSON{}
		s.Defs.View(func(t *topology.Topology) {
			for _, d := range deprecated {
				if !onlyUsed || (d.used != nil && slices.ContainsFunc(t.VHosts(), func(vhost string) bool { return d.used(t, vhost) })) {
					list = append(list, d.deprecatedJSON)
				}
			}
		})
		return api.ReplyList(w, r, list)
	}
}

func (s *API) getVersion(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	return api.Reply(w, s.RabbitMQVersion)
}

// listExtensions serves an empty list, because Warren has no management UI extensions.
func listExtensions(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	return api.ReplyList(w, r, []any{})
}
