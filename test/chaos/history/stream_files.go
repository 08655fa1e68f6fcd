package history

import (
	"fmt"
	"slices"
)

const (
	// segmentName is the format of a segment file's name: group, queue, first and last sequence number, size and checksum.
	segmentName = "%d-%d-%d-%d-%d-%x.stream"
	replicas    = 3
)

// StreamFileViolations checks a StreamFiles event. Each file must be on every replica, also after a wipe or the loss of a file. Files must
// have been written, and retention must have deleted some, or else the campaign has not tested them.
func StreamFileViolations(e Event) (found []Violation) {
	nodes := map[string][]int{}
	oldest := map[uint64]uint64{} // the first sequence number in each stream's files
	for i, names := range e.Files {
		for _, name := range names {
			var group, queue, first, last, size, checksum uint64
			if _, err := fmt.Sscanf(name, segmentName, &group, &queue, &first, &last, &size, &checksum); err != nil {
				found = append(found, violation(WrongFiles, e, "n%d still has the file %s", i+1, name))
				continue
			}
			nodes[name] = append(nodes[name], i+1)
			if oldest[queue] == 0 || first < oldest[queue] {
				oldest[queue] = first
			}
		}
	}
	for name, on := range nodes {
		if len(on) != replicas {
			found = append(found, violation(WrongFiles, e, "the segment file %s is on the nodes %v instead of %d replicas", name, on, replicas))
		}
	}
	var complete, trimmed bool
	for _, first := range oldest {
		complete, trimmed = complete || first == 1, trimmed || first > 1
	}
	if !complete || !trimmed {
		found = append(found, violation(Incomplete, e, "no stream has all its segment files, or retention deleted none; the files start at %v", oldest))
	}
	return found
}

func checkStreamFiles(events []Event, required bool) []Violation {
	i := slices.IndexFunc(events, func(e Event) bool { return e.Type == StreamFiles })
	if i >= 0 {
		return StreamFileViolations(events[i])
	}
	if required {
		return []Violation{violation(Incomplete, events[len(events)-1], "the segment files were not listed")}
	}
	return nil
}

// StreamStats shows how much the streams workload has done.
type StreamStats struct {
	Stored        int `json:"stored"`
	Removed       int `json:"removed"` // by retention
	Subscriptions int `json:"subscriptions"`
	Reads         int `json:"reads"`
	Files         int `json:"files"` // segment files at the end, counted once per replica
}

// MeasureStreams summarizes the events of the streams workload.
func MeasureStreams(events []Event) (s StreamStats) {
	for _, e := range events {
		switch e.Type {
		case StreamAudit:
			s.Stored, s.Removed = s.Stored+e.Counts.Stored, s.Removed+e.Counts.Removed
		case StreamSubscribe:
			s.Subscriptions++
		case StreamRead:
			s.Reads++
		case StreamFiles:
			s.Files = len(slices.Concat(e.Files...))
		}
	}
	return s
}

func (s StreamStats) String() string {
	return fmt.Sprintf("%d messages stored, %d removed by retention, %d reads in %d subscriptions, %d segment files left",
		s.Stored, s.Removed, s.Reads, s.Subscriptions, s.Files)
}
