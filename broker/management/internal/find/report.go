package find

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/internal/plural"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// recentLoss is how long a restart or an overflow of a record makes searches incomplete. Later, it only limits report.RecordSince.
	recentLoss = time.Hour
	// maxNamed limits the queues that a gap's text names, and the gaps that are listed for one node's record.
	maxNamed = 5
)

// report is the result of a search.
type report struct {
	VHost     string     `json:"vhost"`
	Found     bool       `json:"found"`
	Complete  bool       `json:"complete"` // false if there are gaps
	Summary   string     `json:"summary"`
	Locations []location `json:"locations"`
	Removals  []removed  `json:"removals"` // oldest first
	Gaps      []gap      `json:"gaps"`
	// QueuesSearched counts the queues that were searched to their end.
	QueuesSearched int `json:"queues_searched"`
	// RecordSince is the time in Unix milliseconds from which the records of all responding nodes cover removals.
	RecordSince int64 `json:"record_since,omitempty"`
}

// gap is a reason why a search is incomplete.
type gap struct {
	Cause string `json:"cause"`
	Text  string `json:"text"`
}

func newReport(s *scope, queues *queueSearch, records *records, nodes []string, now time.Time) *report {
	r := &report{VHost: s.vhost, Locations: []location{}, Removals: []removed{}, Gaps: []gap{}}
	r.addQueues(queues, records.connections, now)
	var since time.Time
	for _, node := range slices.Sorted(slices.Values(nodes)) {
		switch resp := records.byNode[node]; {
		case resp == nil && records.responding[node]:
			r.addGap("node_outdated", "node %s runs an older release that cannot search, or it responded too slowly", node)
		case resp == nil:
			r.addGap("node_down", "node %s did not respond, so its record of removals was not searched", node)
		case resp.Result == nil:
			r.addGap("record_gap", "the record of removals on node %s is not available", node)
		default:
			r.addRecord(node, resp, now)
			if resp.Result.Since.After(since) {
				since = resp.Result.Since
			}
		}
	}
	r.limitRemovals(records)
	r.Found, r.Complete, r.RecordSince = len(r.Locations)+len(r.Removals) > 0, len(r.Gaps) == 0, api.Milliseconds(since)
	r.Summary = r.summary(s, since, now)
	if s.queue != "" && len(queues.queues) == 0 {
		r.Summary += fmt.Sprintf(" The queue %s does not exist, so only the record was searched.", s.queue)
	}
	return r
}

func (r *report) addGap(cause, format string, args ...any) {
	r.Gaps = append(r.Gaps, gap{cause, fmt.Sprintf(format, args...)})
}

func (r *report) addQueues(s *queueSearch, connections map[Holder][]Connection, now time.Time) {
	var leaderless, unfinished, failed []*searchedQueue
	for _, q := range s.queues {
		for i := range q.matches {
			if m := &q.matches[i]; len(r.Locations) < maxResults {
				r.Locations = append(r.Locations, locationOf(q.Queue, m, connections[q.holder(m)], now))
			}
		}
		switch {
		case q.failure != "":
			failed = append(failed, q)
		case q.finished:
			r.QueuesSearched++
		case q.led:
			unfinished = append(unfinished, q)
		default:
			leaderless = append(leaderless, q)
		}
	}
	if len(failed) > 0 {
		r.addGap("read_error", "the search of %s failed: %s", names(failed), failed[0].failure)
	}
	if len(leaderless) > 0 {
		r.addGap("no_leader", "no leader was available to search %s", names(leaderless))
	}
	switch {
	case s.found > maxResults:
		r.addGap("limit", "more than %d stored messages match; add a condition or name a queue", maxResults)
	case len(unfinished) > 0 && len(s.noMemory) > 0:
		r.addGap("memory", "the search of %s did not finish, because the memory budget of node %s is used up; try again later",
			names(unfinished), strings.Join(slices.Sorted(maps.Keys(s.noMemory)), " and "))
	case len(unfinished) > 0:
		r.addGap("timeout", "the time limit was reached before the end of %s; a search of one queue gets further", names(unfinished))
	}
}

func names(queues []*searchedQueue) string {
	list := xslices.Map(queues[:min(len(queues), maxNamed)], func(q *searchedQueue) string { return subjectOfQueue(q.Queue).String() })
	if more := len(queues) - len(list); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(list, ", "), more)
	}
	return strings.Join(list, ", ")
}

func (r *report) addRecord(node string, resp *recordResponse, now time.Time) {
	result := resp.Result
	for i := range result.Entries {
		r.Removals = append(r.Removals, removedOf(node, &result.Entries[i], now))
	}
	switch {
	case now.Sub(result.Since) > recentLoss:
	case result.Since.After(result.Started):
		r.addGap("record_gap", "the record on node %s is full, and has dropped removals from before %s", node, clock(result.Since, now))
	case resp.Restarted:
		r.addGap("node_restarted", "node %s restarted at %s, and lost its record of earlier removals", node, clock(result.Started, now))
	}
	older := max(len(result.Gaps)-maxNamed, 0)
	if older > 0 {
		r.addGap("record_gap", "the record on node %s has more gaps, from %s on (%d not listed)", node, clock(result.Gaps[0].First, now), older)
	}
	for _, g := range result.Gaps[older:] {
		r.addGap("record_gap", "%s", describeGap(node, &g, now))
	}
	if result.Truncated > 0 {
		r.addGap("record_gap", "node %s recorded only some of the headers of %s", node, plural.Count(result.Truncated, "removed message"))
	}
	if result.Pending > 0 {
		r.addGap("record_gap", "node %s has not recorded the latest removals yet; search again", node)
	}
}

func describeGap(node string, g *removal.Gap, now time.Time) string {
	period := "at " + clock(g.First, now)
	if last := clock(g.Last, now); last != clock(g.First, now) {
		period = fmt.Sprintf("between %s and %s", clock(g.First, now), last)
	}
	return fmt.Sprintf("node %s did not record the IDs of %s that %s dropped or removed %s (%s)",
		node, plural.Count(g.Count, "message"), subjectOf(&g.Cause), period, cmp.Or(g.Reason, g.Outcome, string(g.Action)))
}

// limitRemovals sorts the removals of all nodes and keeps the newest ones.
func (r *report) limitRemovals(records *records) {
	slices.SortStableFunc(r.Removals, func(a, b removed) int { return cmp.Compare(a.At, b.At) })
	more := len(r.Removals) > maxResults
	for _, resp := range records.byNode {
		more = more || (resp.Result != nil && resp.Result.More)
	}
	if more {
		r.Removals = r.Removals[max(len(r.Removals)-maxResults, 0):]
		r.addGap("limit", "more than %d removals match, and only the newest are shown; add a condition or name a queue", maxResults)
	}
}

func (r *report) summary(s *scope, since, now time.Time) string {
	switch stored, removals := plural.Count(len(r.Locations), "stored message"), plural.Count(len(r.Removals), "recorded removal"); {
	case len(r.Locations) > 0 && len(r.Removals) > 0:
		return fmt.Sprintf("Found %s and %s.", stored, removals)
	case len(r.Locations) > 0:
		return fmt.Sprintf("Found %s.", stored)
	case len(r.Removals) > 0:
		return fmt.Sprintf("Found %s, and no stored message.", removals)
	}
	text := fmt.Sprintf("No match in %s or in the record of recent removals. ", plural.Count(r.QueuesSearched, "searched queue"))
	if !r.Complete {
		text += "The search is incomplete, so the message may still exist. Otherwise it was"
	} else {
		text += "The message was"
	}
	place := "virtual host"
	if s.queue != "" {
		place = "queue"
	}
	text += " acknowledged, never published to this " + place + ", or removed before the record begins"
	if !since.IsZero() {
		text += " (" + clock(since, now) + ")"
	}
	if !s.caller.Operator && s.queue == "" {
		return text + ". The search covers only the queues and exchanges that you may read."
	}
	return text + "."
}
