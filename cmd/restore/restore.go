// Package restore is the command-line side of a restore. It verifies a backup, compares the backup with a cluster, and uploads it to one
// node over the HTTP API. Package broker/restore is the server side.
//
// The cluster is not modified until the whole backup is verified and all conflicts are known. Every later step is idempotent, so running
// the same restore again resumes it.
package restore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/xslices"
)

// statusTimeout is the timeout for querying the progress of an interrupted restore.
const statusTimeout = 15 * time.Second

// Node sends requests to a node's HTTP API. It returns the same errors as control.Client.
type Node interface {
	Exchange(ctx context.Context, method, path string, header http.Header, body io.Reader) ([]byte, error)
}

// Options configures a restore. The callback fields must not be nil.
type Options struct {
	VHost, Queue string // Queue requires VHost
	Overwrite    bool
	DryRun       bool   // stop after the check for conflicts
	User         string // user name for the HTTP requests; "" on the control socket
	File         string // the backup's path or URL; if set, errors carry the warrenctl commands that they advise

	// KeepDefinitions skips a backed-up definition if it differs from the cluster's version or would change an existing queue.
	KeepDefinitions bool
	// AcceptLoss turns a LossError into warnings.
	AcceptLoss bool
	// Verified, if set, is the summary of a backup that the caller has verified. That saves one pass over the file.
	Verified *backup.Summary
	// CheckLimits, if set, replaces the check for losses, for a backup that lacks its queues' former limits. It gets the settings that a
	// queue will have, if its limits differ from those in the backup. Its error ends the restore before anything is changed.
	CheckLimits func(queue.Settings) error

	Warn func(text string)
	// Deleting, if set, gets each queue to replace before anything is changed, also in a dry run. An unknown message count is nil.
	Deleting func(vhost, queue string, messages *uint64)
	// Progress is called with the current phase and the read offset in the file. It is never called concurrently.
	Progress func(phase string, offset int64)
}

// Result describes how much of the backup is restored, including the work of earlier attempts.
type Result struct {
	Definitions int            `json:"definitions"`
	Replaced    int            `json:"replaced"`         // queues and exchanges deleted and re-created
	Queues      int            `json:"queues"`           // fully restored queues
	Skipped     int            `json:"already_complete"` // queues fully restored by an earlier attempt
	Messages    uint64         `json:"messages"`         // messages in the fully restored queues
	BodyBytes   uint64         `json:"body_bytes"`
	Retained    restore.Counts `json:"mqtt_retained"`
	Sessions    restore.Counts `json:"mqtt_sessions"`
	Checkpoints restore.Counts `json:"link_checkpoints,omitzero"`
	Incomplete  []Incomplete   `json:"incomplete"`
	Failures    []string       `json:"failures"` // errors from restoring definitions, MQTT records and checkpoints

	// AlreadyLoaded is the part of Messages that earlier attempts have restored. Only a dry run sets it.
	AlreadyLoaded uint64 `json:"already_loaded,omitempty"`
	// WouldDelete counts the current messages of the objects to replace. Only a dry run sets it.
	WouldDelete uint64 `json:"would_delete_messages,omitempty"`
	// Appended is set for a backup of unreplicated messages, which are added to queues that are in use.
	Appended bool `json:"appended,omitempty"`
	// Differences lists the definitions that differ between such a backup and the cluster, which keeps its own.
	Differences []string `json:"differences,omitempty"`
	// Losses lists what AcceptLoss has permitted, and the queues that were deleted during an append. Each entry is also a warning.
	Losses []string `json:"losses,omitempty"`
	// Advice explains how to complete a restore that has failed.
	Advice string `json:"-"`
}

// Incomplete describes a queue that did not receive all of its messages from the backup.
type Incomplete struct {
	restore.Status
	Messages uint64 `json:"messages"` // the queue's message count in the backup
}

// ConflictError lists the objects that a restore would overwrite or change.
type ConflictError struct{ Conflicts []string }

func (e *ConflictError) Error() string { return strings.Join(e.Conflicts, "; ") }

var (
	// ErrNotInBackup means that the selected virtual host or queue is not in the backup.
	ErrNotInBackup = errors.New("not in the backup")
	// ErrIncomplete means that the restore finished with failures. The Result lists them.
	ErrIncomplete = errors.New("some parts of the backup were not restored")
)

// run is one restore.
type run struct {
	Options
	node    Node
	file    io.ReadSeeker
	summary *backup.Summary
	scope   scope
	queues  []restore.Queue // queues selected from the backup
	status  map[restore.Name]restore.Status
	nodes   int64 // export.nodes of the backup
	begun   bool  // the "begin" step is complete
	result  Result
}

// Run restores a backup. A nil result means that nothing was changed. In a dry run, the result holds the expected numbers of definitions,
// queues and messages.
func Run(ctx context.Context, node Node, file io.ReadSeeker, opts Options) (*Result, error) {
	r := &run{Options: opts, node: node, file: file, status: make(map[restore.Name]restore.Status)}
	r.result.Incomplete, r.result.Failures = []Incomplete{}, []string{}
	var err error
	if r.summary = opts.Verified; r.summary == nil {
		r.summary, err = backup.Verify(&progressReader{ctx: ctx, file: file, phase: "verifying", report: opts.Progress})
	}
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	p, err := r.plan(ctx)
	if err != nil {
		return nil, err
	}
	if len(p.conflicts) > 0 && r.result.Appended {
		return nil, fmt.Errorf("%w, but %s", ErrCannotAppend, strings.Join(p.conflicts, "; "))
	}
	if len(p.conflicts) > 0 {
		opts.Overwrite = r.Overwrite || len(r.occupied()) > 0 // advise --overwrite only if --keep-definitions cannot help
		opts.KeepDefinitions = r.KeepDefinitions || opts.Overwrite == r.Overwrite
		return nil, advise(&ConflictError{p.conflicts}, opts)
	}
	if err := r.checkLosses(ctx, &p); err != nil {
		return nil, err
	}
	for _, text := range p.warnings {
		r.Warn(text)
	}
	deleted, err := r.countDeleted(ctx, p.deletions)
	if err != nil {
		return nil, err
	}
	r.result.Skipped = p.complete
	if r.DryRun {
		if err := r.warnOfReplicas(ctx, &p); err != nil {
			return nil, err
		}
		r.result.Definitions, r.result.Replaced = len(p.definitions)+len(p.bindings)+len(p.login), len(p.deletions)
		r.result.AlreadyLoaded, r.result.WouldDelete = r.alreadyLoaded(), deleted
		for _, q := range p.queues {
			r.status[q.Name] = restore.Status{State: restore.Complete}
		}
	} else if err = r.apply(ctx, &p); err != nil {
		r.refreshStatus(ctx)
	}
	r.count()
	if err == nil && len(r.result.Incomplete)+len(r.result.Failures) > 0 {
		err = ErrIncomplete
		r.refreshStatus(ctx) // finds the queues that have failed because they are occupied
	}
	if err != nil {
		err = r.adviseResuming(err)
	}
	return &r.result, err
}

func (r *run) plan(ctx context.Context) (plan, error) {
	header := &r.summary.Header
	text, appending := standby.CutUnreplicated(header.Definitions)
	if r.result.Appended = appending; appending && r.Overwrite {
		r.Overwrite = false
		return plan{}, advise(fmt.Errorf("%w; leave out --overwrite, which would delete all other messages", ErrCannotAppend), r.Options)
	}
	saved, err := parseExport(text)
	if err != nil {
		return plan{}, &backup.Error{Cause: backup.ErrCorrupt, Detail: "invalid definitions: " + err.Error()}
	}
	if err := r.chooseScope(saved.definitions); err != nil {
		return plan{}, err
	}
	for _, q := range r.summary.Queues {
		if r.scope.has(restore.NameOf(&q.Queue)) {
			selected := restore.QueueOf(&q.Queue)
			selected.Append = appending
			r.queues = append(r.queues, selected)
		}
	}
	if err := r.checkFormat(ctx); err != nil {
		return plan{}, err
	}
	report, err := r.step(ctx, "check", r.queues)
	if err != nil {
		return plan{}, err
	}
	c := cluster{queues: r.status, defaultUser: report.DefaultUser, defaultVHost: report.DefaultVHost,
		maxImportBytes: report.MaxImportBytes, limits: report.Limits, savedNodes: saved.nodes}
	r.nodes = saved.nodes
	text, err = r.node.Exchange(ctx, http.MethodGet, control.Path("definitions")+"?exact=true", nil, nil)
	if err != nil {
		return plan{}, err
	}
	if c.export, err = parseExport(text); err != nil {
		return plan{}, fmt.Errorf("invalid definitions from the node: %w", err)
	}
	if err := saved.adapt(c.export, r.queues); err != nil {
		return plan{}, err
	}
	if appending {
		return r.planAppend(ctx, saved, c)
	}
	opts := r.Options
	opts.VHost, opts.Queue = r.scope.vhost, r.scope.queue
	p := makePlan(opts, saved, r.queues, c)
	if n := r.omitted(); n > 0 {
		p.warnings = append(p.warnings, fmt.Sprintf("the backup has no messages for %d queue(s) that were not replicated; backup --verify lists them", n))
	}
	return p, p.checkLimits(c)
}

// chooseScope sets the virtual host and queue to restore, by default those that were backed up. It fails if the backup lacks them.
func (r *run) chooseScope(all []definition) error {
	made := scope{r.summary.Header.VHost, r.summary.Header.Queue}
	r.scope = scope{cmp.Or(r.VHost, made.vhost), cmp.Or(r.Queue, made.queue)}
	name := restore.Name{VHost: r.scope.vhost, Name: r.scope.queue}
	isVHost := func(d definition) bool { return d.list == "vhosts" && d.vhost() == name.VHost }
	isQueue := func(d definition) bool { n, named := d.name(); return named && n == name }
	switch {
	case name.VHost != "" && (!slices.ContainsFunc(all, isVHost) || (made.vhost != "" && made.vhost != name.VHost)):
		return fmt.Errorf("virtual host %q is %w", name.VHost, ErrNotInBackup)
	case name.Name != "" && (!slices.ContainsFunc(all, isQueue) || !made.has(name)):
		return fmt.Errorf("%v is %w", name, ErrNotInBackup)
	}
	return nil
}

func (r *run) omitted() int {
	return xslices.Count(r.summary.Omitted, func(o backup.Omitted) bool { return r.scope.has(restore.Name{VHost: o.VHost, Name: o.Name}) })
}

func (r *run) apply(ctx context.Context, p *plan) error {
	if err := r.pauseShovels(ctx); err != nil {
		return err
	}
	if err := r.delete(ctx, p.deletions[:p.deletedFirst]); err != nil {
		return err
	}
	if err := r.delete(ctx, p.deletions[p.deletedFirst:]); err != nil {
		return err
	}
	beforeBegin, afterBegin := p.imports()
	if err := r.importDefinitions(ctx, beforeBegin); err != nil {
		return err
	}
	if _, err := r.step(ctx, "begin", p.queues); err != nil {
		return err
	}
	r.begun = true
	// Import the bindings before the messages. A restored message may expire at once, and its dead-letter route must exist by then.
	if err := r.importDefinitions(ctx, afterBegin); err != nil {
		return err
	}
	// Load the shovel and federation checkpoints before the queue upload, which is slow and most likely to be interrupted. If the user then
	// resumes the restore without --overwrite, it could no longer replace the cluster's existing checkpoints.
	if err := r.loadCheckpoints(ctx); err != nil {
		return err
	}
	if err := r.loadQueues(ctx, p.passes); err != nil {
		return err
	}
	if err := r.warnOfDeletedQueues(ctx); err != nil {
		return err
	}
	// Restore MQTT sessions after their queues are loaded. A restored session may expire at once, which would delete its queue mid-load.
	if err := r.loadMQTT(ctx); err != nil {
		return err
	}
	if len(p.login) > 0 {
		if err := r.importDefinitions(ctx, p.login); err != nil {
			return err
		}
		r.Warn(fmt.Sprintf("user %q now has the password and tags from the backup", r.User))
	}
	return nil
}

// delete deletes queues and exchanges that the restore replaces.
func (r *run) delete(ctx context.Context, objects []restore.Queue) error {
	if len(objects) == 0 {
		return nil
	}
	report, err := r.step(ctx, "delete", objects)
	if err != nil {
		return err
	}
	for _, q := range report.Queues {
		if q.State == restore.Failed {
			return fmt.Errorf("cannot delete %v: %s", q.Name, q.Reason)
		}
	}
	r.result.Replaced += len(objects)
	return nil
}

// warnOfDeletedQueues warns about restored queues that were deleted or damaged since. They still count as fully restored, because consumers may
// have received their messages before the deletion.
func (r *run) warnOfDeletedQueues(ctx context.Context) error {
	before := maps.Clone(r.status)
	report, err := r.step(ctx, "check", r.queues)
	r.status = before
	if err != nil {
		return err
	}
	for _, q := range report.Queues {
		if before[q.Name].State == restore.Complete && q.State != restore.Complete {
			text := fmt.Sprintf("%v was deleted after it was restored, for example because it expired (x-expires); restore it again if you need its messages", q.Name)
			if q.State != restore.Missing {
				text = fmt.Sprintf("%v may lack restored messages, because it has lost some, was declared again or does not respond; restore it again", q.Name)
			}
			if r.Warn(text); r.result.Appended {
				r.result.Losses = append(r.result.Losses, text)
			}
		}
	}
	return nil
}

// step runs a restore operation on the given queues and records their states. It sends a request even for an empty list, because the
// request also makes the node check that the cluster level is high enough for the backup.
func (r *run) step(ctx context.Context, operation string, queues []restore.Queue) (all restore.Report, err error) {
	if operation == "check" {
		ctx = dryrun.ReadOnly(ctx)
	}
	for more := true; more; more = len(queues) > 0 {
		n := min(len(queues), restore.MaxQueues)
		body, err := json.Marshal(restore.Request{Backup: restore.IDOf(&r.summary.Header), Level: r.summary.Header.Level, Queues: queues[:n]})
		if err != nil {
			return all, err
		}
		report, err := r.post(ctx, control.Path("warren", "restore", operation), "application/json", bytes.NewReader(body))
		if err != nil {
			return all, err
		}
		report.Queues = append(all.Queues, report.Queues...)
		all, queues = report, queues[n:]
	}
	return all, nil
}

// post sends a request to a path under /api/warren/restore and records the returned queue states.
func (r *run) post(ctx context.Context, path, contentType string, body io.Reader) (report restore.Report, err error) {
	response, err := r.node.Exchange(ctx, http.MethodPost, path, http.Header{"Content-Type": {contentType}}, body)
	if refusal, ok := errors.AsType[*control.Refusal](err); ok && (refusal.Code == http.StatusNotFound || refusal.Code == http.StatusMethodNotAllowed) {
		return report, &control.Refusal{Code: refusal.Code, Reason: "the node does not support restoring backups; upgrade Warren"}
	} else if err != nil {
		return report, err
	}
	if err := json.Unmarshal(response, &report); err != nil {
		return report, fmt.Errorf("invalid response from the node: %w", err)
	}
	for _, status := range report.Queues {
		r.status[status.Name] = status
	}
	return report, nil
}

// importDefinitions imports the list. A rejected entry is reported but is not an error, so that the messages are still restored.
func (r *run) importDefinitions(ctx context.Context, list []definition) error {
	if len(list) == 0 {
		return nil
	}
	nodes := r.nodes
	if r.result.Appended { // the link of a fail-back permits only lists
		nodes = 0
	}
	file, err := encodeDefinitions(list, nodes)
	if err != nil {
		return err
	}
	if half := len(list) / 2; r.result.Appended && len(file) > maxAppendImportBytes && half > 0 {
		if err := r.importDefinitions(ctx, list[:half]); err != nil {
			return err
		}
		return r.importDefinitions(ctx, list[half:])
	}
	header := http.Header{"Content-Type": {"application/json"}, "Prefer": {"return=representation"}}
	response, err := r.node.Exchange(ctx, http.MethodPost, control.Path("definitions")+"?links=paused&server_named=true", header, bytes.NewReader(file))
	if refusal, ok := errors.AsType[*control.Refusal](err); ok {
		response = refusal.Body
	}
	var report definitions.ImportReport
	if invalid := json.Unmarshal(response, &report); invalid != nil || (err != nil && report.FailedCount == 0) {
		return fmt.Errorf("import the definitions: %w", cmp.Or(err, invalid))
	}
	for _, note := range report.Warnings {
		r.Warn(note.String())
	}
	for _, note := range slices.Concat(report.Failed, report.Skipped) {
		r.result.Failures = append(r.result.Failures, note.String())
	}
	if unlisted := report.FailedCount - len(report.Failed); unlisted > 0 {
		r.result.Failures = append(r.result.Failures, fmt.Sprintf("%d more definition(s); see the node's log", unlisted))
	}
	r.result.Definitions += max(len(list)-report.FailedCount-report.SkippedCount, 0)
	return nil
}

// refreshStatus queries the progress of an interrupted restore.
func (r *run) refreshStatus(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), statusTimeout)
	defer cancel()
	if _, err := r.step(ctx, "check", r.queues); err != nil {
		r.Warn("cannot query the progress of the restore, so the queues may have more messages than are reported: " + err.Error())
	}
}

// alreadyLoaded counts the selected messages that the queues have from earlier attempts.
func (r *run) alreadyLoaded() (n uint64) {
	for _, q := range r.queues {
		switch status := r.status[q.Name]; status.State {
		case restore.Complete:
			n += q.Messages
		case restore.Partial:
			n += min(status.Loaded, q.Messages)
		}
	}
	return n
}

func (r *run) count() {
	for _, q := range r.summary.Queues {
		name := restore.NameOf(&q.Queue)
		switch status := r.status[name]; {
		case !r.scope.has(name):
		case status.State == restore.Complete:
			r.result.Queues++
			r.result.Messages += q.Messages()
			r.result.BodyBytes += q.BodyBytes
		default:
			r.result.Incomplete = append(r.result.Incomplete, Incomplete{status, q.Messages()})
		}
	}
}
