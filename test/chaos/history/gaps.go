package history

import (
	"maps"
	"slices"
	"time"
)

// Gaps holds a measured queue's longest interval without a confirm and its longest interval without a delivery, in seconds. Zero means that
// no client qualified for the measurement.
type Gaps struct {
	Confirm  float64 `json:"confirm_seconds"`
	Delivery float64 `json:"delivery_seconds"`
}

// FaultStats summarizes all faults of one kind.
type FaultStats struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
	// Exits counts the node processes that exited on their own because of the fault.
	Exits int `json:"exits"`
	// During holds the longest pauses in traffic once the fault has begun. It covers only clients of nodes in the majority.
	During Gaps `json:"during"`
	// AfterHealing holds the longest pauses in traffic between the end of the fault and the next fault. It covers all clients.
	AfterHealing Gaps `json:"after_healing"`
	// Target holds the desired limits for FaultStats.During. Exceeding a limit never fails a campaign.
	Target Gaps `json:"target"`
}

// timeline holds the times of the confirms and deliveries of one measured queue.
type timeline struct {
	rules                Rules
	confirms, deliveries []time.Duration
}

// window is a period in which gaps between confirms or deliveries are measured. A gap counts if it overlaps [start, end]. Only the part of
// the gap within [start, cutoff] contributes to its length.
type window struct {
	start, end, cutoff time.Duration
	excluded           []int
	gaps               *Gaps
}

// measureFaults returns the statistics for each kind of fault, sorted by name.
func measureFaults(events []Event) []FaultStats {
	kinds := map[string]*FaultStats{}
	var current *FaultStats
	var windows []*window
	var open []*window // windows whose cutoff is not known yet
	endLast := func(at time.Duration) {
		if len(open) > 0 {
			open[len(open)-1].end = at
		}
	}
	cutOff := func(at time.Duration) {
		endLast(at)
		for _, w := range open {
			w.cutoff = at
		}
		windows, open = append(windows, open...), nil
	}
	for _, e := range events {
		switch {
		case e.Type == Fault:
			cutOff(e.At)
			if kinds[e.Name] == nil {
				kinds[e.Name] = &FaultStats{Name: e.Name}
			}
			current = kinds[e.Name]
			current.Count++
		case current == nil:
		case e.Type == Outage:
			cutOff(e.At)
			open = append(open, &window{start: e.At, excluded: e.Nodes, gaps: &current.During})
		case e.Type == Heal:
			endLast(e.At)
			open = append(open, &window{start: e.At, gaps: &current.AfterHealing})
		case e.Type == Exit:
			current.Exits++
		case e.Type == Checkpoint && e.Final:
			cutOff(e.Since)
		}
	}
	for _, t := range timelines(events) {
		for _, w := range windows {
			w.measure(t)
		}
	}
	var stats []FaultStats
	for _, name := range slices.Sorted(maps.Keys(kinds)) {
		stats = append(stats, *kinds[name])
	}
	return stats
}

// timelines returns each measured queue's timeline. It assumes that each queue has one publisher with the same name as the queue.
func timelines(events []Event) map[string]*timeline {
	all := map[string]*timeline{}
	for _, e := range events {
		switch {
		case e.Type == Declare && e.Rules != nil && e.Rules.Measured:
			all[e.Queue] = &timeline{rules: *e.Rules}
		case e.Type == Confirm && all[e.Client] != nil:
			all[e.Client].confirms = append(all[e.Client].confirms, e.At)
		case e.Type == Deliver && all[e.Queue] != nil:
			all[e.Queue].deliveries = append(all[e.Queue].deliveries, e.At)
		}
	}
	return all
}

func (w *window) measure(t *timeline) {
	if slices.Contains(w.excluded, t.rules.PublisherNode) {
		return
	}
	w.gaps.Confirm = max(w.gaps.Confirm, w.longestGap(t.confirms).Seconds())
	if !slices.Contains(w.excluded, t.rules.ConsumerNode) {
		w.gaps.Delivery = max(w.gaps.Delivery, w.longestGap(t.deliveries).Seconds())
	}
}

func (w *window) longestGap(times []time.Duration) (longest time.Duration) {
	i, _ := slices.BinarySearch(times, w.start)
	for previous := w.start; previous < w.end; i++ {
		next := w.cutoff
		if i < len(times) {
			next = min(next, times[i])
		}
		longest, previous = max(longest, next-previous), next
	}
	return longest
}
