package management

import (
	"math"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/internal/budget"
)

// Memory is a node's memory use, broken down into RabbitMQ's categories. It omits categories with no equivalent in Go's runtime.
type Memory struct {
	Node string `json:"node"`

	Binary              uint64 `json:"binary"`               // objects on the heap: messages, buffers, definitions
	OtherProc           uint64 `json:"other_proc"`           // goroutine stacks
	OtherSystem         uint64 `json:"other_system"`         // runtime overhead
	AllocatedUnused     uint64 `json:"allocated_unused"`     // free space in the heap
	ReservedUnallocated uint64 `json:"reserved_unallocated"` // the rest of the resident set
	Total               uint64 `json:"rss"`
	Allocated           uint64 `json:"allocated"`
}

// memoryClasses lists RabbitMQ's memory categories that have no equivalent in Warren. They are reported as 0.
var memoryClasses = []string{
	"connection_readers", "connection_writers", "connection_channels", "connection_other", "queue_procs", "quorum_queue_procs",
	"stream_queue_procs", "stream_queue_replica_reader_procs", "stream_queue_coordinator_procs", "plugins", "metadata_store",
	"metrics", "mgmt_db", "mnesia", "quorum_ets", "metadata_store_ets", "other_ets", "msg_index", "code", "atom",
}

func (m *Memory) classes() map[string]any {
	all := map[string]any{
		"binary": m.Binary, "other_proc": m.OtherProc, "other_system": m.OtherSystem,
		"allocated_unused": m.AllocatedUnused, "reserved_unallocated": m.ReservedUnallocated,
	}
	for _, name := range memoryClasses {
		all[name] = uint64(0)
	}
	return all
}

// nodeMemory serves a node's memory breakdown in bytes, or in percent if relative is set.
func (s *nodeAPI) nodeMemory(relative bool) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		for _, m := range nodequery.Collect[Memory](r.Context(), s.peers, nodequery.Request{Kind: nodequery.Memory}) {
			if m.Node != p["node"] {
				continue
			}
			all := m.classes()
			if relative {
				for name, bytes := range all {
					all[name] = percentage(bytes.(uint64), m.Total)
				}
				all["total"] = 100
			} else {
				all["strategy"] = "rss"
				all["total"] = map[string]uint64{"rss": m.Total, "allocated": m.Allocated, "erlang": m.Allocated - min(m.Allocated, m.AllocatedUnused)}
			}
			return api.ReplyOne(w, r, map[string]any{"memory": all})
		}
		return api.ErrMissing
	}
}

// nodeTables reports that the node has no Erlang ETS tables.
func (s *nodeAPI) nodeTables(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.checkNode(p); err != nil {
		return err
	}
	return api.ReplyOne(w, r, map[string]string{"ets_tables_memory": "no_tables"})
}

// percentage returns part as a percentage of total. As in RabbitMQ, a nonzero part is at least 1 percent.
func percentage(part, total uint64) int {
	if part == 0 || total == 0 {
		return 0
	}
	return max(1, int(math.Round(100*float64(part)/float64(total))))
}

// MemoryBudget is the state of a node's memory budget.
type MemoryBudget struct {
	Limit int64       `json:"limit"` // bytes
	Uses  []MemoryUse `json:"uses"`
}

// MemoryUse describes one category of a node's memory budget.
type MemoryUse struct {
	Name     string `json:"name"`
	Bytes    int64  `json:"bytes"`
	Waiting  int    `json:"waiting"`  // requests that are waiting for memory now
	Refusals uint64 `json:"refusals"` // objects refused since the node started
}

// DescribeMemoryBudget returns the current state of b.
func DescribeMemoryBudget(b *budget.Budget) *MemoryBudget {
	s := b.Status()
	described := &MemoryBudget{Limit: s.Limit}
	for _, u := range s.Uses {
		described.Uses = append(described.Uses, MemoryUse{Name: u.Use.String(), Bytes: u.Bytes, Waiting: u.Waiting, Refusals: u.Refusals})
	}
	return described
}
