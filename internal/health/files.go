package health

import (
	"fmt"
	"slices"
	"strings"
)

// The values of UnavailableFile.Condition.
const (
	FileAbsent     = "absent"     // no responding node has the file
	FileUnreadable = "unreadable" // the system refuses to read a copy, so that copy may be intact
	FileCorrupt    = "corrupt"
)

const (
	// MaxUnavailableFiles limits the files, and separately the log entries, of one queue group in a node's report.
	MaxUnavailableFiles = 20
	// maxOffsetRanges limits UnavailableFile.Offsets.
	maxOffsetRanges = 16
)

// UnavailableFile describes a stream's segment file of which no responding node has an intact copy. If LogEntry is set, it describes
// one queue's messages in such a log entry instead. Nodes exchange it as JSON.
type UnavailableFile struct {
	VHost     string `json:"vhost"`
	Stream    string `json:"stream"`
	File      string `json:"file"`
	Condition string `json:"condition"`
	Object    string `json:"object,omitempty"` // the URL of the file's missing or corrupt object, if the file was offloaded

	Messages uint64        `json:"messages"` // that no replica can serve
	Offsets  []OffsetRange `json:"offsets"`  // of those messages; if there are many ranges, the last one spans the rest

	WaitingFor []string `json:"waiting_for,omitempty"` // the nodes that did not respond and may have an intact copy
	GiveUpAt   int64    `json:"give_up_at,omitempty"`  // when the leader gives the messages up, in Unix ms; 0 if only an operator can
	Returnable bool     `json:"returnable"`            // whether the file restores the messages even after they were given up

	// LogEntry is the entry's index, and File is then the leader's log segment. Stream may name any queue, and is empty for retained MQTT
	// messages. Only streams have Offsets.
	LogEntry uint64 `json:"log_entry,omitempty"`
}

// OffsetRange is a range of stream offsets, including both ends.
type OffsetRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Add appends a range of offsets with the given number of messages.
func (f *UnavailableFile) Add(first, last, messages uint64) {
	f.Messages += messages
	if len(f.Offsets) == maxOffsetRanges {
		f.Offsets[maxOffsetRanges-1].Last = last
	} else {
		f.Offsets = append(f.Offsets, OffsetRange{first, last})
	}
}

// OffsetsText formats the offsets, such as "4, 10-19".
func (f *UnavailableFile) OffsetsText() string {
	texts := make([]string, len(f.Offsets))
	for i, r := range f.Offsets {
		texts[i] = fmt.Sprint(r.First)
		if r.Last > r.First {
			texts[i] += fmt.Sprint("-", r.Last)
		}
	}
	return strings.Join(texts, ", ")
}

// unavailableMessages returns one problem for each stream with unavailable files, and for each queue with unavailable log entries.
func (c *Cluster) unavailableMessages() (found []Problem) {
	for i := range c.Groups {
		g, at := &c.Groups[i], make(map[[3]string]int)
		for _, f := range g.Unavailable {
			kind, summary := f.problem()
			key := [3]string{kind, f.VHost, f.Stream}
			if _, known := at[key]; !known {
				at[key] = len(found)
				found = append(found, Problem{Kind: kind, Cause: f.Condition, Groups: []uint64{g.ID}, Summary: summary})
			}
			found[at[key]].Files = append(found[at[key]].Files, f)
		}
	}
	return found
}

func (f *UnavailableFile) problem() (kind, summary string) {
	switch {
	case f.Object != "":
		return MessagesUnavailable, fmt.Sprintf(
			"No replica can serve some messages of stream '%s' in vhost '%s', from offset %d in the object %s",
			f.Stream, f.VHost, f.firstOffset(), f.Object)
	case f.LogEntry == 0:
		return MessagesUnavailable, fmt.Sprintf(
			"No replica can serve some messages of stream '%s' in vhost '%s', from offset %d in the file %s",
			f.Stream, f.VHost, f.firstOffset(), f.File)
	case f.Stream == "":
		return EntriesUnavailable, fmt.Sprintf("No replica can serve some retained MQTT messages in vhost '%s'", f.VHost)
	}
	return EntriesUnavailable, fmt.Sprintf("No replica can serve some messages of queue '%s' in vhost '%s'", f.Stream, f.VHost)
}

func (f *UnavailableFile) firstOffset() uint64 {
	if len(f.Offsets) == 0 {
		return 0
	}
	return f.Offsets[0].First
}

// HideStreams removes the details of the streams in virtual hosts that are not visible from the problems.
func (c *Cluster) HideStreams(visible []string) {
	for i := range c.Problems {
		if p := &c.Problems[i]; len(p.Files) > 0 && !slices.Contains(visible, p.Files[0].VHost) {
			p.Summary, p.Files = "No replica can serve some messages of a stream in another virtual host", nil
			if p.Kind == EntriesUnavailable {
				p.Summary = "No replica can serve some messages in another virtual host"
			}
		}
	}
}
