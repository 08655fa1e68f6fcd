package definitions

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/internal/errcode"
)

const (
	// maxImportNotes limits each list of a report. Further entries are only counted.
	maxImportNotes = 10_000
	// reasonNotes is the maximum number of failures listed in an error message.
	reasonNotes = 50
)

// ImportReport lists the entries of a definitions file that need the operator's attention.
type ImportReport struct {
	// Failed are the entries that could not be imported.
	Failed      []ImportNote `json:"failed"`
	FailedCount int          `json:"failed_count"`
	// Skipped lists the entries that Warren does not need, such as duplicates and bindings of exclusive queues.
	Skipped      []ImportNote `json:"skipped"`
	SkippedCount int          `json:"skipped_count"`
	// Warnings lists the entries that are stored but have no effect, and those that Warren ignores just as RabbitMQ does.
	Warnings     []ImportNote `json:"warnings"`
	WarningCount int          `json:"warning_count"`

	// Accepted counts the entries that were imported or already existed.
	Accepted int `json:"-"`
	// Unchanged counts the existing objects that Config.KeepExisting left unchanged.
	Unchanged int `json:"-"`
	// Entries counts the entries of the file by category.
	Entries map[string]int `json:"-"`
	// LostRestriction is set if a limit, an operator policy or a topic permission failed to import. The import then also skips the
	// permissions that the failed entry would have restricted. It does not revoke permissions that were granted outside this import.
	LostRestriction bool `json:"-"`
}

// ImportNote names an entry of a definitions file and says what happened to it.
type ImportNote struct {
	Category string `json:"category"` // the list in the file, such as "queues"
	Index    int    `json:"index"`    // the position in that list; -1 for the whole list
	Object   string `json:"object"`   // a description of the object, for example: queue "orders" in vhost "/"
	Reason   string `json:"reason"`
}

func (n ImportNote) String() string { return n.Object + ": " + n.Reason }

// finish puts the notes in a stable order, and makes empty lists appear as [] in JSON. It drops the warnings of refused queues and exchanges.
func (r *ImportReport) finish() {
	order := slices.Concat(clusterCategories, vhostCategories)
	byEntry := func(a, b ImportNote) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Category), slices.Index(order, b.Category)), cmp.Compare(a.Index, b.Index))
	}
	for _, list := range []*[]ImportNote{&r.Failed, &r.Skipped, &r.Warnings} {
		*list = append([]ImportNote{}, slices.SortedStableFunc(slices.Values(*list), byEntry)...)
	}
	kept := slices.DeleteFunc(r.Warnings, func(n ImportNote) bool {
		_, failed := slices.BinarySearchFunc(r.Failed, n, byEntry)
		return failed && (n.Category == "queues" || n.Category == "exchanges")
	})
	r.Warnings, r.WarningCount = kept, r.WarningCount-len(r.Warnings)+len(kept)
}

// ImportError means that the whole file was processed, but some entries could not be imported.
type ImportError struct {
	ImportReport
	dryRun bool

	//lint:ignore U1000 package errcode uses it through an unexported method
	errorDetails
}

type errorDetails = errcode.Carrier

var _ errcode.Error = (*ImportError)(nil)

// Summary counts the failures without listing them.
func (e *ImportError) Summary() string {
	if e.dryRun {
		return fmt.Sprintf("the import would be incomplete: %d definition(s) would fail", e.FailedCount)
	}
	if e.Accepted == 0 {
		return fmt.Sprintf("nothing was imported: %d definition(s) failed", e.FailedCount)
	}
	return fmt.Sprintf("the import is incomplete: %d definition(s) failed, and the rest was imported", e.FailedCount)
}

func (e *ImportError) Error() string {
	lines := []string{e.Summary()}
	for _, note := range e.Failed[:min(len(e.Failed), reasonNotes)] {
		lines = append(lines, note.String())
	}
	if more := e.FailedCount - reasonNotes; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more; see the node's log", more))
	}
	return strings.Join(lines, "\n")
}

// fail adds a failed entry to the report. It also records the failure, so that dependent entries can check for it.
func (i *importer) fail(e entry, reason string) {
	i.note(&i.report.Failed, &i.report.FailedCount, slog.LevelError, "definition not imported", e, reason)
	i.mu.Lock()
	defer i.mu.Unlock()
	switch vhost := i.vhostOf(e); {
	case e.category == "topic_permissions":
		i.failed[objectID{e.category, vhost, e.String("user")}], i.report.LostRestriction = true, true
	case e.category == "parameters" && (e.Object == nil || // an unreadable list or entry may have held limits, so treat it as a restriction that failed to import
		e.String("component") == spec.OperatorPolicyComponent || e.String("component") == spec.VHostLimitsComponent):
		i.failed[objectID{kind: "limits", vhost: vhost}], i.report.LostRestriction = true, true
	default:
		i.failed[objectID{e.category, vhost, e.String("name")}] = true
	}
}

// recordCause updates the code of the import's error. A failure without a code leaves it as it is, because it often follows from another
// failure. Different codes become ImportFailed, so that the result does not depend on the order of concurrent entries.
func (i *importer) recordCause(code errcode.Code) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.cause == "":
		i.cause = code
	case code != "" && code != i.cause:
		i.cause = errcode.ImportFailed
	}
}

func (i *importer) hasFailed(objects ...objectID) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.ContainsFunc(objects, func(o objectID) bool { return i.failed[o] })
}

func (i *importer) skip(e entry, reason string) {
	i.note(&i.report.Skipped, &i.report.SkippedCount, slog.LevelWarn, "definition skipped", e, reason)
}

func (i *importer) warn(e entry, reasons ...string) {
	for _, reason := range reasons {
		i.note(&i.report.Warnings, &i.report.WarningCount, slog.LevelWarn, "definition import warning", e, reason)
	}
}

// note logs an entry and adds it to one of the report's lists.
func (i *importer) note(list *[]ImportNote, count *int, level slog.Level, message string, e entry, reason string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	*count++
	if *count > maxImportNotes {
		return
	}
	n := ImportNote{spec.Truncate(e.category), e.index, oneLine(i.title(e)), oneLine(reason)}
	*list = append(*list, n)
	attrs := []any{"object", n.Object, "reason", n.Reason}
	if e.category == "policies" {
		attrs = append(attrs, "policy", spec.Truncate(e.String("name")))
	}
	i.cfg.Logger.Log(context.Background(), level, message, attrs...)
}

// oneLine joins the lines of RabbitMQ's validation errors, and replaces other control characters.
func oneLine(text string) string {
	text = strings.ReplaceAll(strings.TrimSpace(spec.Truncate(text)), "\n\n", ": ")
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

var entryKinds = map[string]string{
	"vhosts": "vhost", "users": "user", "global_parameters": "global parameter", "policies": "policy", "exchanges": "exchange", "queues": "queue",
}

// title names an entry for a report.
func (i *importer) title(e entry) (title string) {
	switch {
	case e.Object == nil && e.index < 0:
		return e.category
	case e.category == "bindings" && e.String("destination") != "":
		title = fmt.Sprintf("binding from %q to %s %q with key %q",
			e.String("source"), cmp.Or(e.String("destination_type"), "queue"), e.String("destination"), e.String("routing_key"))
	case e.category == "permissions" && e.String("user") != "":
		title = fmt.Sprintf("permissions of user %q", e.String("user"))
	case e.category == "topic_permissions" && e.String("user") != "":
		title = fmt.Sprintf("topic permissions of user %q for exchange %q", e.String("user"), e.String("exchange"))
	case e.category == "parameters" && e.String("name") != "":
		title = fmt.Sprintf("%s parameter %q", e.String("component"), e.String("name"))
	case e.String("name") != "" && entryKinds[e.category] != "":
		title = fmt.Sprintf("%s %q", entryKinds[e.category], e.String("name"))
	default:
		title = fmt.Sprintf("%s[%d]", e.category, e.index)
	}
	if vhost := i.vhostOf(e); vhost != "" {
		title += fmt.Sprintf(" in vhost %q", vhost)
	}
	return title
}
