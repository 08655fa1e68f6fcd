package history

import (
	"fmt"
	"maps"
	"strings"
)

// SeamStats shows how much of the broker the feature interaction ("seam") workload has exercised.
type SeamStats struct {
	Rounds    int            `json:"rounds"`
	Confirmed int            `json:"confirmed"`
	Changes   int            `json:"changes"` // number of successful operator requests
	Ledgers   map[string]int `json:"ledgers"` // ledger counters, summed over all queues
}

// MeasureSeams summarizes the events of the feature interaction ("seam") workload.
func MeasureSeams(events []Event) SeamStats {
	s := SeamStats{Ledgers: map[string]int{}}
	for _, e := range events {
		s.Rounds = max(s.Rounds, e.Round)
		switch {
		case e.Type == SeamAudit && e.Counts != nil:
			s.add(e.Counts)
		case e.Round == 0 || e.Outcome != OK:
		case e.Type == SeamPublish:
			s.Confirmed++
		default:
			s.Changes++
		}
	}
	maps.DeleteFunc(s.Ledgers, func(_ string, n int) bool { return n == 0 })
	return s
}

func (s SeamStats) add(c *Counts) {
	s.Ledgers["acknowledged"] += c.Acknowledged
	s.Ledgers["moved"] += c.Moved
	s.Ledgers["duplicates"] += c.Duplicates
	for reason, n := range c.Discarded {
		s.Ledgers["discarded."+reason] += n
	}
	for reason, n := range c.DeadLettered {
		s.Ledgers["dead_lettered."+reason] += n
	}
}

func (s SeamStats) String() string {
	return fmt.Sprintf("%d rounds, %d confirms, %d changes, ledgers %s", s.Rounds, s.Confirmed, s.Changes, strings.TrimPrefix(fmt.Sprint(s.Ledgers), "map"))
}
