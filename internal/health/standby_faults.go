package health

import (
	"slices"
	"strings"
)

// standbyFault is a problem that a standby reports to its primary. The texts name no node or queue, so any user may see them.
type standbyFault struct {
	code, text string
	kinds      []string
	cause      string // "" matches every cause
}

func standbyFaults() []standbyFault {
	return []standbyFault{
		{"disk", "a disk alarm", []string{ResourceAlarm}, "disk"},
		{"memory", "a memory alarm", []string{ResourceAlarm}, "memory"},
		{"unreadable", "messages that it cannot read", []string{MessagesUnavailable, EntriesUnavailable}, ""},
		{"store", "a failing object store", []string{StoreFailing}, ""},
		{"leaderless", "queue groups without a leader", []string{NoLeader}, ""},
		{"down", "a node that is down", []string{NodeDown}, ""},
	}
}

// Faults returns the value of Pair.Faults for the primary of this cluster. It is "" if nothing would keep the cluster from taking over.
func (c *Cluster) Faults() string {
	var codes []string
	for _, f := range standbyFaults() {
		if slices.ContainsFunc(c.Problems, func(p Problem) bool {
			return slices.Contains(f.kinds, p.Kind) && (f.cause == "" || f.cause == p.Cause)
		}) {
			codes = append(codes, f.code)
		}
	}
	return strings.Join(codes, " ")
}

// describeFaults ignores the codes of later releases.
func describeFaults(codes string) string {
	var texts []string
	for _, f := range standbyFaults() {
		if slices.Contains(strings.Fields(codes), f.code) {
			texts = append(texts, f.text)
		}
	}
	return strings.Join(texts, ", and ")
}
