package ctl

import (
	"fmt"
	"strings"
)

// memoryBudget is the memory_budget field of a node in the HTTP API.
type memoryBudget struct {
	Limit uint64 `json:"limit"`
	Uses  []struct {
		Name     string `json:"name"`
		Bytes    int64  `json:"bytes"`
		Waiting  int    `json:"waiting"`
		Refusals uint64 `json:"refusals"`
	} `json:"uses"`
}

// text formats the memory budget as a section of the status output. It returns "" if the node reports no budget.
func (m *memoryBudget) text(unit string) string {
	if m == nil {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\nMemory budget: %s\n\n", in(m.Limit, unit))
	for _, u := range m.Uses {
		fmt.Fprintf(&b, " * %s: %s", u.Name, in(uint64(max(u.Bytes, 0)), unit))
		if u.Waiting > 0 {
			fmt.Fprintf(&b, ", %d waiting", u.Waiting)
		}
		if u.Refusals > 0 {
			fmt.Fprintf(&b, ", %d refused since the node started", u.Refusals)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
