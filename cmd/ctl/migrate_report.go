package ctl

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/migrate"
)

// listedObjects is the maximum number of objects listed per difference in the text report. JSON output has no limit.
const listedObjects = 10

// migrationReport is the JSON output of migrate.
type migrationReport struct {
	Result     string          `json:"result"` // ok or incomplete
	DryRun     bool            `json:"dry_run"`
	Plan       *migrate.Plan   `json:"plan"`
	Comparison *migrate.Result `json:"comparison,omitempty"`
}

func planText(p *migrate.Plan) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Source: %s\n", p.Source)
	var sections []string
	for _, name := range slices.Sorted(maps.Keys(p.Definitions)) {
		if n := p.Definitions[name]; n > 0 {
			sections = append(sections, fmt.Sprintf("%s %d", strings.ReplaceAll(name, "_", " "), n))
		}
	}
	if len(sections) > 0 {
		fmt.Fprintf(&b, "Definitions: %s\n", strings.Join(sections, ", "))
	}
	if p.Resumed {
		b.WriteString("Continuing an earlier migration. Definitions that Warren already has are left unchanged.\n")
	}
	if p.SourceAMQP != "" {
		fmt.Fprintf(&b, "Messages: about %d in %d queues, from %s to %s\n", p.Messages, p.Queues, p.SourceAMQP, p.TargetAMQP)
	}
	if p.Uncounted > 0 {
		fmt.Fprintf(&b, "The source does not report the length of %d of these queues.\n", p.Uncounted)
	}
	for _, section := range []struct {
		kind  migrate.Kind
		title string
	}{
		{migrate.NotImported, "Definitions that cannot be imported"}, {migrate.NotMoved, "Messages that cannot be moved"}, {migrate.Differs, "Differences"},
	} {
		title := "\n" + section.title + ":\n"
		for _, f := range p.Findings {
			if f.Kind != section.kind {
				continue
			}
			objects := f.Objects
			if more := len(objects) - listedObjects; more > 0 && f.Kind == migrate.Differs {
				objects = append(objects[:listedObjects:listedObjects], fmt.Sprintf("and %d more (see --formatter json)", more))
			}
			fmt.Fprintf(&b, "%s * %s:\n     %s\n", title, strings.Join(objects, ",\n   "), f.Text)
			title = ""
		}
	}
	return b.String() + "\n"
}

func progressText(p migrate.Progress, terminal bool) string {
	text := "importing definitions and counting messages"
	switch {
	case p.Total > 0 && terminal:
		text = bar("moving", int(p.Moved), int(p.Total))
	case p.Total > 0:
		text = fmt.Sprintf("moved %d of %d messages", p.Moved, p.Total)
	}
	if p.Blocked {
		text += " (blocked by Warren: " + printable(cmp.Or(p.BlockedReason, "a resource alarm or a full quota")) + ")"
	}
	if terminal {
		return "\r" + text + "\x1b[K"
	}
	return text + "\n"
}

// comparisonText formats the queue comparison and its totals. It omits queues with neither messages nor a note.
func comparisonText(r *migrate.Result, definitionsOnly bool) string {
	var rows []row
	var notes strings.Builder
	uncounted := false
	for _, note := range r.NotImported {
		fmt.Fprintf(&notes, " * not imported: %s\n", note)
	}
	for _, q := range r.Queues {
		if q.Moved == 0 && q.Status == migrate.Complete && q.Note == "" {
			continue
		}
		number := func(n int64) string { return strconv.FormatInt(n, 10) }
		rows = append(rows, row{
			"vhost": q.VHost, "queue": q.Name, "moved": number(q.Moved), "duplicates": number(q.Duplicates),
			"at source": number(q.Remaining), "in Warren": number(q.InWarren), "status": string(q.Status),
		})
		if q.Uncounted {
			rows[len(rows)-1]["at source"], uncounted = "unknown", true
		}
		if q.Note != "" {
			fmt.Fprintf(&notes, " * queue %q in vhost %q: %s\n", q.Name, q.VHost, q.Note)
		}
	}
	for _, d := range r.Delayed {
		if d.Messages > 0 {
			fmt.Fprintf(&notes, " * exchange %q in vhost %q: %d delayed messages are not due yet\n", d.Exchange, d.VHost, d.Messages)
		}
		if d.Note != "" {
			uncounted = true
			fmt.Fprintf(&notes, " * exchange %q in vhost %q: %s\n", d.Exchange, d.VHost, d.Note)
		}
	}
	text := notes.String()
	if definitionsOnly {
		return text + "Imported the definitions. No messages were moved."
	}
	if len(rows) > 0 {
		text = prettyRows([]string{"vhost", "queue", "moved", "duplicates", "at source", "in Warren", "status"}, rows) + text
	}
	left := strconv.FormatInt(r.Remaining, 10)
	if uncounted {
		left = "unknown (" + left + " counted)"
	}
	return text + fmt.Sprintf("Queues compared: %d. Messages moved: %d. Duplicates: %d. Left at the source: %s.", len(r.Queues), r.Moved, r.Duplicates, left)
}
