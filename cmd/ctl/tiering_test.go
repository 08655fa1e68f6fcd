//go:build system

package ctl

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/nodetest"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
	"github.com/warrenmq/warren/test/live"
	testports "github.com/warrenmq/warren/test/ports"
)

// fillStream publishes enough messages for a few segment files.
func fillStream(t *testing.T, url, stream string) {
	t.Helper()
	conn, err := amqp.Dial(url)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	for range 12 {
		confirm, err := ch.PublishWithDeferredConfirm("", stream, false, false, amqp.Publishing{Body: make([]byte, 256<<10)})
		must(t, err)
		if !confirm.Wait() {
			t.Fatal("a message was not confirmed")
		}
	}
}

// The stream's leader is node1, node2 has no object store, and the operator uses node3.
func TestTieringIsVisibleThroughAnyNode(t *testing.T) {
	t.Parallel()
	addresses, err := testports.Addresses(1)
	must(t, err)
	store := new(memstore.Store)
	cluster := nodetest.Start(t, nodetest.WithNodes(3), nodetest.WithConfig(func(c *node.Config) {
		if c.Name != "node2" {
			c.World.ObjectStore = store
		}
		if c.Name == "node1" {
			c.Metrics = addresses[0]
		}
	}))
	operator := realNode{dir: cluster.Nodes[2].DataDir}
	p := streamProbe{t, operator, time.Now().Add(live.Patience)}
	report, metrics := cluster.Nodes[2].ManagementURL()+"/api/warren/stuck", "http://"+addresses[0]+"/metrics"
	p.serves("GET", report, `"verdict":"healthy"`)

	operator.do(t, "declare_queue", "s", "--arguments", `{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 1048576}`)
	operator.do(t, "transfer_leadership", "s", "node1")
	p.lists("list_queues name leader", `^s\tnode1$`)
	operator.do(t, "set_policy", "tiered", "^s$", `{"local-max-length-bytes": 0}`)
	fillStream(t, cluster.URL(), "s")
	p.lists("list_queues name message_bytes_local message_bytes_remote", `^s\t\d+\t[1-9]\d{6}$`)
	p.await("stream_status", func() string { return operator.do(t, "stream_status", "s") }, `local_bytes +│ remote_bytes`)
	p.serves("GET", report, `"kind":"object_store_not_configured"[^}]*"node":"node2"`, `Its tiered streams include \\"s\\" in virtual host`)
	operator.do(t, "claim_objects", "--force")
	p.serves("GET", metrics, `^warren_object_store_state\{state="working"\} 1`, `^warren_tiering_remote_bytes [1-9]`, `^warren_tiering_remote_segments [1-9]`,
		`^warren_object_store_uploaded_bytes_total [1-9]`, `^warren_object_store_requests_total\{operation="put"\} [1-9]`)
	p.serves("GET", metrics+"/per-object", `^warren_stream_remote_bytes\{.*queue="s".*\} [1-9]`)

	store.SetFault(memstore.Failing(objectstore.Denied))
	fillStream(t, cluster.URL(), "s")
	p.serves("GET", report, `Node node1 cannot use s3://memory, because the object store refuses the credentials[^}]*"cause":"denied"[^}]*MiB waiting`)
	p.serves("GET", metrics, `^warren_object_store_state\{state="denied"\} 1`, `^warren_tiering_waiting_bytes [1-9]`,
		`^warren_object_store_failures_total\{operation="\w+"\} [1-9]`)
	p.serves("GET", strings.TrimSuffix(metrics, "metrics")+"healthz/ready", `^200`)
	p.serves("GET", cluster.Nodes[0].ManagementURL()+"/api/health/checks/node-is-quorum-critical", `^200`)
}
