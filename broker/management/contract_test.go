package management

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

// contract lists the fields required by strict clients, with their JSON types: n (number), s (string), b (boolean), l (list), o (object) or
// * (any).
var contract = []struct{ path, fields string }{
	{"/api/overview", `cluster_name:s node:s erlang_version:s erlang_full_version:s rabbitmq_version:s product_name:s product_version:s
		statistics_db_event_queue:n churn_rates:o queue_totals:o object_totals:o message_stats:o listeners:l management_version:s
		rates_mode:s sample_retention_policies:o exchange_types:l disable_stats:b enable_queue_totals:b contexts:l cluster_tags:o node_tags:o
		crypto_lib_version:s default_queue_type:s is_op_policy_updating_enabled:b require_definition_json_extension:b release_series_support_status:s`},
	{"/api/overview?columns=queue_totals.messages,queue_totals.messages_details.rate", `queue_totals:o`},
	{"/api/nodes/n1", `name:s uptime:n run_queue:n processors:n os_pid:s fd_total:n proc_total:n mem_limit:n mem_alarm:b disk_free_limit:n
		disk_free_alarm:b rates_mode:s enabled_plugins:l being_drained:b running:b partitions:l fd_used:n sockets_used:n sockets_total:n mem_used:n
		disk_free:n proc_used:n applications:l auth_mechanisms:l exchange_types:l contexts:l cluster_links:l config_files:l log_files:l db_dir:s
		gc_num:n gc_num_details:o gc_bytes_reclaimed:n context_switches:n mem_used_details:o connection_created:n channel_closed_details:o`},
	{"/api/nodes/n2", `name:s running:b partitions:l enabled_plugins:l applications:l`}, // n2 does not respond
	{"/api/queues/%2F/q1", `name:s vhost:s type:s durable:b auto_delete:b exclusive:b arguments:o node:s state:s leader:s members:l online:l
		memory:n consumers:n consumer_utilisation:n consumer_capacity:n policy:* operator_policy:* effective_policy_definition:o message_bytes:n
		message_bytes_ready:n message_bytes_unacknowledged:n message_bytes_persistent:n message_bytes_ram:n messages:n messages_persistent:n
		messages_ram:n messages_ready:n messages_unacknowledged:n messages_details:o message_stats:o consumer_details:l incoming:l deliveries:l`},
	{"/api/exchanges/%2F/amq.topic", `name:s vhost:s type:s durable:b auto_delete:b internal:b arguments:o message_stats:o incoming:l outgoing:l`},
	{"/api/vhosts/%2F", `name:s description:s tags:l default_queue_type:s metadata:o tracing:b cluster_state:o messages:n messages_details:o
		recv_oct:n send_oct:n recv_oct_details:o message_stats:o`},
	{"/api/connections/c1", `name:s node:s protocol:s user:s connected_at:n state:s host:s port:n peer_host:s peer_port:n channel_max:n channels:n
		client_properties:o vhost:s auth_mechanism:s frame_max:n recv_cnt:n recv_oct:n recv_oct_details:o send_cnt:n send_oct:n send_oct_details:o
		send_pend:n ssl:b timeout:n type:s user_who_performed_action:s reductions:n garbage_collection:o`},
	{"/api/channels/c1%20(1)", `number:n name:s connection_details:o vhost:s state:s consumer_count:n confirm:b prefetch_count:n messages_unacknowledged:n
		messages_unconfirmed:n messages_uncommitted:n acks_uncommitted:n global_prefetch_count:n transactional:b user:s node:s
		pending_raft_commands:n message_stats:o consumer_details:l publishes:l deliveries:l`},
	{"/api/nodes/n1/memory", `memory:o`},
}

// memoryContract lists the required categories of a node's memory breakdown.
const memoryContract = `connection_readers connection_writers connection_channels connection_other queue_procs quorum_queue_procs stream_queue_procs
	stream_queue_replica_reader_procs stream_queue_coordinator_procs plugins metadata_store other_proc metrics mgmt_db mnesia quorum_ets
	metadata_store_ets other_ets binary msg_index code atom other_system allocated_unused reserved_unallocated strategy total`

func TestResponsesIncludeFieldsRequiredByStrictClients(t *testing.T) {
	w := newWorld(t)
	if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q1", Durable: true, Group: 1}}); err != nil {
		t.Fatal(err)
	}
	w.clients = []Connection{{Name: "c1", VHost: "/", ClientProperties: map[string]any{}}}
	w.channels = []Channel{{Name: "c1 (1)", Number: 1, ConnectionDetails: ConnectionDetails{Name: "c1"}, VHost: "/", MessageStats: statsMap{}}}
	kinds := map[string]string{"n": "float64", "s": "string", "b": "bool", "l": "[]interface {}", "o": "map[string]interface {}"}
	for _, c := range contract {
		code, body := w.do("GET " + c.path)
		var object map[string]any
		if err := json.Unmarshal([]byte(body), &object); err != nil || code != 200 {
			t.Errorf("%s: %d %s", c.path, code, body)
			continue
		}
		for field := range strings.FieldsSeq(c.fields) {
			name, kind, _ := strings.Cut(field, ":")
			value, there := object[name]
			if got := fmt.Sprintf("%T", value); !there || (kind != "*" && got != kinds[kind]) {
				t.Errorf("%s: %s is %s, want %s", c.path, name, got, kinds[kind])
			}
		}
		if memory, ok := object["memory"].(map[string]any); ok {
			for class := range strings.FieldsSeq(memoryContract) {
				if _, there := memory[class]; !there {
					t.Errorf("memory: no %s", class)
				}
			}
		}
	}
}

// A requested time range returns one sample per interval, newest first.
func TestSamplesAreReturnedOnlyOnRequest(t *testing.T) {
	w := newWorld(t)
	_, body := w.do("GET /api/overview?lengths_age=20&lengths_incr=10")
	var o struct {
		Totals struct {
			Messages details `json:"messages_details"`
		} `json:"queue_totals"`
		Stats map[string]any `json:"message_stats"`
	}
	if err := json.Unmarshal([]byte(body), &o); err != nil {
		t.Fatal(err)
	}
	m := o.Totals.Messages
	if len(m.Samples) != 3 || m.Samples[0].Timestamp-m.Samples[2].Timestamp != 20_000 || m.Avg == nil || m.AvgRate == nil {
		t.Errorf("%+v, want three samples 10 s apart", m)
	}
	if publish, _ := o.Stats["publish_details"].(map[string]any); publish["samples"] != nil {
		t.Errorf("unrequested samples: %v", publish)
	}
	w.steps([]step{
		{"GET /api/queues?lengths_age=5&lengths_incr=0", 400, `{"error":"bad_request","reason":"Invalid range parameters: age 5, incr 0"}`},
		{"GET /api/nodes?node_stats_age=5000&node_stats_incr=1", 400, `Invalid range parameters`},
	})
}

// Queues are sorted before paging. Queues without statistics keep their order.
func TestQueuesAreSortedByAStatisticBeforePagination(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "e", "d", "c", "b", "a") // queues with even IDs have no statistics
	w.steps([]step{
		{"GET /api/queues?page=1&sort=message_stats.publish&columns=name", 200, `"items":[{"name":"b"},{"name":"d"},{"name":"e"},{"name":"c"},{"name":"a"}]`},
		{"GET /api/queues?page=1&sort=message_stats.publish&sort_reverse=true&page_size=2&columns=name", 200, `"items":[{"name":"a"},{"name":"c"}]`},
		{"GET /api/queues?page=1&sort=messages&sort_reverse=true&name=none", 200, `"items":[]`},
		{"GET /api/queues?page=2&sort=name&sort_reverse=true&page_size=2&columns=name", 200, `"items":[{"name":"c"},{"name":"b"}]`},
		{"GET /api/queues?disable_stats=true&columns=name,messages", 200, `[{"name":"a"},`},
		{"GET /api/queues?disable_stats=true&enable_queue_totals=true&columns=name,messages,consumers", 200, `[{"messages":7,"name":"a"},`},
		{"DELETE /api/queues/%2F/c", 204, ""},
		{"PUT /api/vhosts/v", 201, ""},
		{"GET /api/queues?page=1&columns=name", 200, `"items":[{"name":"a"},{"name":"b"},{"name":"d"},{"name":"e"}]`},
	})
}
