package ctl

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// nodeClock is the "clock" field of a node in /api/warren/cluster. Times are in milliseconds.
type nodeClock struct {
	Offset int64 `json:"offset"`
	Skew   int64 `json:"skew"`
}

// nodeClocks maps node names to clocks. It omits nodes that do not report a clock.
type nodeClocks map[string]nodeClock

// text returns the clock section of cluster_status, or "" if no node reports its clock.
func (clocks nodeClocks) text() string {
	if len(clocks) == 0 {
		return ""
	}
	var skew int64
	var offsets []string
	for _, name := range slices.Sorted(maps.Keys(clocks)) {
		skew = max(skew, clocks[name].Skew)
		offsets = append(offsets, fmt.Sprintf("%s %v", name, time.Duration(clocks[name].Offset)*time.Millisecond))
	}
	return fmt.Sprintf("Clock skew between nodes: %v (offsets from the cluster time: %s)\n\n", time.Duration(skew)*time.Millisecond, strings.Join(offsets, ", "))
}
