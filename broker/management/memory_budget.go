package management

import (
	"github.com/warrenmq/warren/internal/budget"
)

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
