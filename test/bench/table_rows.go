//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"slices"
)

// figure is the metric shown in a table row.
type figure struct {
	title        string
	value        func(Result) float64
	moreIsBetter bool
}

var (
	confirmRate     = figure{"Confirms/s", func(r Result) float64 { return r.PerSec }, true}
	operationRate   = figure{"Operations/s", func(r Result) float64 { return r.PerSec }, true}
	throughput      = figure{"Messages/s", func(r Result) float64 { return float64(r.Count) / max(r.Seconds, 1e-9) }, true}
	cpuPerMessage   = figure{"CPU µs per message", func(r Result) float64 { return r.CPU }, false}
	cpuPerDelivery  = figure{"CPU µs per delivery", cpuPerMessage.value, false}
	cpuPerPublish   = figure{"CPU µs per publish", cpuPerMessage.value, false}
	publishRate     = figure{"Publishes/s", throughput.value, true}
	confirmP50      = figure{"Confirm p50, ms", func(r Result) float64 { return millis(r.P50) }, false}
	confirmP99      = figure{"Confirm p99, ms", func(r Result) float64 { return millis(r.P99) }, false}
	cpuPerOperation = figure{"CPU µs per operation", cpuPerMessage.value, false}
	cpuNanoseconds  = figure{"CPU ns per message", func(r Result) float64 { return 1000 * r.CPU }, false}
	deliveryP50     = figure{"Delivery p50, ms", confirmP50.value, false}
	deliveryP99     = figure{"Delivery p99, ms", confirmP99.value, false}
	idleCPU         = figure{"CPU, % of a core", func(r Result) float64 { return r.IdlePercent }, false}
	memory          = figure{"Resident memory, MB", Result.megabytes, false}

	connectionMemory    = figure{"KB per connection", func(r Result) float64 { return r.KBPerConnection }, false}
	newConnectionMemory = figure{"KB per connection, just connected", func(r Result) float64 { return r.KBPerNewConnection }, false}
	connectionCount     = figure{"Connections opened", func(r Result) float64 { return float64(r.Count) }, true}
	connectTime         = figure{"Seconds to connect and subscribe", func(r Result) float64 { return r.Seconds }, false}
	connectRate         = figure{"Connections/s", func(r Result) float64 { return r.PerSec }, true}
)

// advantage returns the factor by which a is better than b.
func (f figure) advantage(a, b float64) float64 {
	if f.moreIsBetter {
		return a / b
	}
	return b / a
}

// figuresOf returns the figures that the tables show for a workload. The charts show the first one.
func figuresOf(w Workload) []figure {
	switch {
	case w.Kind == Pattern:
		return []figure{operationRate, cpuPerOperation}
	case w.Kind == Idle:
		return []figure{idleCPU, memory}
	case w.Kind == Latency:
		return []figure{deliveryP50, deliveryP99}
	case w.Kind == Stream:
		return []figure{cpuNanoseconds, throughput}
	case w.Kind == IdleClients:
		return []figure{connectionMemory, newConnectionMemory, connectionCount, connectTime, connectRate}
	case w.Kind == ManyQueues:
		return []figure{cpuPerPublish, publishRate}
	case w.Kind == ScaleOut:
		return []figure{cpuPerPublish}
	case w.Kind == Bulk:
		return []figure{quietLatency, controlLatency, quietSlowdown, bulkThroughput}
	case w.Kind == Failover:
		return []figure{pauseInConfirms, pauseInDeliveries}
	case w.Window == 1:
		return []figure{confirmRate, cpuPerMessage}
	case w.Rate > 0 && w.Queues > 1:
		return []figure{cpuPerMessage, confirmP50, confirmP99, memory}
	case w.Rate > 0:
		return []figure{cpuPerMessage, confirmP50, confirmP99}
	case w.Routing == Fanout:
		return []figure{cpuPerDelivery, {"Deliveries/s", throughput.value, true}}
	}
	return []figure{cpuPerMessage, throughput}
}

// workloadTitles describes the published workloads, for readers who have not seen their definitions.
var workloadTitles = map[string]string{
	"prefetch-1":             "Consume with a prefetch count of 1",
	"get-ack":                "Get and acknowledge",
	"get-auto-ack":           "Get with auto-ack",
	"get-empty":              "Poll an empty queue",
	"consume-one-cancel":     "Consume one message and cancel",
	"confirm-each":           "Publish and wait for the confirm",
	"commit-each":            "Publish and commit a transaction",
	"declare-then-publish":   "Declare before each publish",
	"channel-per-publish":    "New channel for each publish",
	"connection-per-publish": "New connection for each publish",
	"rpc-direct-reply":       "RPC with direct reply-to",
	"rpc-queue-per-call":     "RPC with a new reply queue",
	"bind-unbind":            "Bind and unbind",
	"subscribe-and-leave":    "Connect, subscribe and disconnect",

	"idle":           "Idle cluster",
	"deliver-ack":    "Delivery with manual ack",
	"deliver-no-ack": "Delivery with auto-ack",
	"sync64":         "64 publishers that wait for confirms",
	"rate500":        "500 messages/s",
	"rate2000":       "2,000 messages/s",
	"12b":            "Saturated, 12 B",
	"1k":             "Saturated, 1 KiB",
	"1k-4queues":     "Saturated, 1 KiB, 4 queues",
	"apart":          "Saturated, clients on followers",
	"64k":            "Saturated, 64 KiB",
	"64k-4queues":    "Saturated, 64 KiB, 4 queues",
	"transient":      "Transient queue",
	"fanout":         "Fanout to 10 queues",
	"topic":          "Topic exchange, 1,000 bindings",
	"mixed":          "1,000 queues",
	"publish100":     "Publish to a stream, 100 B",
	"publish1k":      "Publish to a stream, 1 KiB",
	"replay100":      "Replay a stream, 100 B",
	"replay1k":       "Replay a stream, 1 KiB",

	"one-queue-wait": "1 queue, 1 unconfirmed",
	"fanout-12-wait": "Fanout to 12 queues, 1 unconfirmed",
	"one-queue":      "1 queue, 100 unconfirmed",
	"60-queues":      "60 queues, 100 unconfirmed",
	"one-queue-64k":  "1 queue, 64 KiB",
	"fanout-12-64k":  "Fanout to 12 queues, 64 KiB",
	scaleOutWorkload: "60 queues, 100 unconfirmed",

	"bulk-256k":    "1 bulk publisher, 256 KiB",
	"bulk-256k-32": "32 bulk publishers, 256 KiB",
	"bulk-1000":    "1 bulk publisher, 1,000 B",
	"bulk-1000-32": "32 bulk publishers, 1,000 B",
	"failover":     "Leader killed",
}

// row is one figure of one workload.
type row struct {
	key    Key
	kind   Kind
	figure figure
	first  bool // the workload's first figure
}

// measured returns the workloads that have samples, in the order of the tables.
func (r *Report) measured() []Workload {
	all := AllWorkloads(0)
	switch r.Mode {
	case ModeProtocols:
		all = ProtocolWorkloads(0)
	case ModeDisruptions:
		all = DisruptionWorkloads(0)
	}
	return slices.DeleteFunc(all, func(w Workload) bool {
		return !slices.ContainsFunc(r.Samples, func(s Result) bool { return s.key() == w.key() })
	})
}

// rows returns the rows that have samples and that keep accepts.
func (r *Report) rows(keep func(row) bool) (rows []row) {
	for _, w := range r.measured() {
		for i, f := range figuresOf(w) {
			if row := (row{w.key(), w.Kind, f, i == 0}); keep(row) {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// name identifies the row's workload within its table, as in -workloads.
func (r row) name() string { return "`" + r.key.Workload + "`" + clientSuffix(r.key) }

// title describes the row's workload without the help of a heading.
func (r row) title() string { return titleOf(r.key) }

func titleOf(k Key) string {
	setup := map[Setup]string{Single: ", 1 node", Cloud: ", cloud profile"}[k.Setup]
	return cmp.Or(workloadTitles[k.Workload], k.Workload) + clientSuffix(k) + setup
}

func clientSuffix(k Key) string {
	if k.Clients > 1 {
		return fmt.Sprintf(", %d clients", k.Clients)
	}
	return ""
}

// table returns the heading of the table that has the row.
func (r row) table() string {
	subjects := map[Kind]string{Pattern: "Patterns", ManyQueues: "Many queues", Stream: "Streams"}
	return fmt.Sprintf("%s on %s", cmp.Or(subjects[r.kind], "Steady load"), r.key.Setup)
}

// brokerTitle returns the name of a broker in this row. RabbitMQ's quorum cluster also runs the streams.
func (r row) brokerTitle(b Broker) string {
	if r.kind == Stream && b.ID == IDRabbitMQ {
		return "RabbitMQ stream"
	}
	return b.Title
}

// isHeadline reports whether the row's ratio to a reference is a headline ratio.
func (r row) isHeadline(reference string) bool {
	return slices.ContainsFunc(headlines, func(h headline) bool {
		return h.key == r.key && h.figure.title == r.figure.title && h.reference == reference
	})
}
