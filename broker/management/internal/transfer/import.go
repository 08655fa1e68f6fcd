package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/internal/accounts"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/policyeffect"
	"github.com/warrenmq/warren/broker/management/internal/sandbox"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/internal/errcode"
)

// Import imports definitions.
type Import struct {
	Defs         api.Catalog
	Audit        *auditlog.Log
	Access       accounts.Store
	Passwords    auth.PasswordRule
	MaxBodyBytes int64
	Memory       api.Memory
	Logger       *slog.Logger
	Nodes        api.NodeSet
	Replicas     ReplicaCounts
	Backlogs     func(context.Context) policyeffect.Counter
}

// Routes returns the route table.
func (s *Import) Routes() []api.Route {
	return []api.Route{
		{
			Match: "POST /api/definitions /api/all-configuration", Tag: api.Administrator,
			Cost: api.Result, DryRun: api.Sandboxed, Handler: s.importDefinitions, Query: importing,
			Body: "users:array vhosts:array permissions:array topic_permissions:array global_parameters:array " + definitionsBody,
		},
		{
			Match: "POST /api/definitions/{vhost}", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Cost: api.Result, Handler: s.importDefinitions, Query: importing, Body: definitionsBody,
		},
	}
}

const (
	// importTime is the timeout for an import, including the upload.
	importTime = 10 * time.Minute
	// maxLocalImportBytes is the maximum size of a definitions file sent over the control socket.
	maxLocalImportBytes = 256 << 20
	// parsedCopies estimates the memory of a parsed file, as a multiple of its size. memoryTime limits the wait for that memory.
	parsedCopies = 8
	memoryTime   = 30 * time.Second
	// MaxWarningBytes limits the Warning headers of a response. Proxies often allow 4 KiB for all headers.
	MaxWarningBytes = 2 << 10
)

// importDefinitions imports a JSON body, or the part "file" of a multipart form.
func (s *Import) importDefinitions(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if vhost, one := p["vhost"]; one && !s.Defs.HasVHost(vhost) {
		return api.ErrNoVHost
	}
	links, pauseLinks := r.URL.Query()["links"]
	if pauseLinks && !slices.Equal(links, []string{"paused"}) {
		return api.BadRequest(`the only supported value of links is "paused"`)
	}
	named, serverNamed := r.URL.Query()["server_named"]
	if serverNamed && !slices.Equal(named, []string{"true"}) {
		return api.BadRequest(`the only supported value of server_named is "true"`)
	}
	until := time.Now().Add(importTime)
	connection := http.NewResponseController(w)
	if err := errors.Join(connection.SetReadDeadline(until), connection.SetWriteDeadline(until)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	// Continue if the client disconnects, so that the import is not left half done.
	ctx, cancel := context.WithDeadline(context.WithoutCancel(r.Context()), until)
	defer cancel()
	file, redirect, err := upload(r.Body, r.Header.Get("Content-Type"))
	if err != nil {
		return api.BadRequest(err.Error()).WithCode(errcode.Of(err).Code)
	}
	waiting, cancel := context.WithTimeout(ctx, memoryTime)
	defer cancel()
	memory, err := s.Memory.Reserve(waiting, parsedCopies*int64(len(file)))
	if err != nil {
		return err
	}
	defer memory.Close()
	report, err := s.As(ctx, api.CallerOf(ctx), definitions.Config{VHost: p["vhost"], PauseLinks: pauseLinks, ServerNamed: serverNamed}, file)
	incomplete, isIncomplete := errors.AsType[*definitions.ImportError](err)
	_, unreadable := errors.AsType[spec.InvalidError](err)
	if dry, ok := s.Defs.Definitions.(*sandbox.Definitions); ok && dry.Changed() != nil && (err == nil || isIncomplete) {
		if err := s.warnOfRemovals(r.Context(), dry, &report); err != nil {
			return err
		}
	}
	switch {
	case isIncomplete:
		body := importProblem{api.Problem{Error: "bad_request", Reason: incomplete.Error()}, report}
		return &api.Error{Status: http.StatusBadRequest, Code: errcode.Of(err).Code, Body: body}
	case unreadable:
		return api.BadRequest(err.Error())
	case err != nil:
		return err
	case redirect != "":
		addImportWarnings(w, &report)
		w.Header().Set("Location", redirect)
		w.WriteHeader(http.StatusSeeOther)
		return nil
	case report.SkippedCount > 0, r.Header.Get("Prefer") == "return=representation":
		return api.Reply(w, report)
	default:
		addImportWarnings(w, &report)
		return api.Done(w, false)
	}
}

// warnOfRemovals puts the removals that a dry run's policies would cause first in its warnings. It compares the live definitions with the
// result of the whole import, because the file's policies can override or inherit from each other.
func (s *Import) warnOfRemovals(ctx context.Context, dry *sandbox.Definitions, report *definitions.ImportReport) error {
	limited, cancel := context.WithTimeout(ctx, policyeffect.QueryTime)
	defer cancel()
	live, count := api.Catalog{Definitions: &sandbox.Definitions{Source: dry.Source}}, s.Backlogs(limited)
	var notes []definitions.ImportNote
	for _, vhost := range dry.Changed().VHosts() {
		p, err := policyeffect.Preview(ctx, live, policyeffect.Change{VHost: vhost, Result: dry.Changed()}, count)
		if err != nil {
			return err
		}
		note := definitions.ImportNote{Category: "policies", Index: -1, Object: fmt.Sprintf("policies in vhost %q", vhost), Reason: p.Removal.Summary}
		if len(p.Removals) > 0 {
			notes = append(notes, note)
		}
		for _, removal := range p.Removals {
			note.Object, note.Reason = fmt.Sprintf("queue %q in vhost %q", removal.Queue, vhost), removal.Detail
			if removal.Exchange != nil {
				note.Object = fmt.Sprintf("exchange %q in vhost %q", *removal.Exchange, vhost)
			}
			notes = append(notes, note)
		}
	}
	report.Warnings, report.WarningCount = slices.Insert(report.Warnings, 0, notes...), report.WarningCount+len(notes)
	return nil
}

// importProblem is the response to an import in which some entries failed.
type importProblem struct {
	api.Problem
	definitions.ImportReport
}

// addImportWarnings reports an import's notes in Warning headers, for a response that has no body to carry them.
func addImportWarnings(w http.ResponseWriter, r *definitions.ImportReport) {
	size := 0
	for n, note := range slices.Concat(r.Skipped, r.Warnings) {
		size += len(strconv.QuoteToASCII(note.String()))
		if size > MaxWarningBytes {
			api.AddWarning(w, fmt.Sprintf("%d more warning(s) are in the node's log", r.SkippedCount+r.WarningCount-n))
			return
		}
		api.AddWarning(w, note.String())
	}
}

// Limit returns the size limit for a definitions file uploaded by r's caller.
func (s *Import) Limit(r *http.Request) int64 {
	if api.CallerOf(r.Context()).Operator {
		return max(s.MaxBodyBytes, maxLocalImportBytes)
	}
	return s.MaxBodyBytes
}

// As imports a definitions file on behalf of caller c, and audits the import. Set only the options in cfg. As adds the dependencies.
func (s *Import) As(ctx context.Context, c *api.Caller, cfg definitions.Config, file []byte) (definitions.ImportReport, error) {
	changes := s.Audit.BeginImport(c)
	cfg.Topology, cfg.Users, cfg.Passwords, cfg.Replicas = s.Defs.Definitions, s.Access, s.Passwords, s.Replicas.now()
	cfg.Logger, cfg.Audit, cfg.User, cfg.Nodes = s.Logger, changes.Add, c.User(), len(s.Nodes.Names())
	report, err := definitions.Import(ctx, cfg, file)
	changes.Flush()
	attrs := []any{"vhost", cfg.VHost}
	for _, category := range api.SortedKeys(report.Entries) {
		attrs = append(attrs, category, report.Entries[category])
	}
	if report.Unchanged > 0 {
		attrs = append(attrs, "unchanged", report.Unchanged, "left_as_they_are", report.Unchanged) // left_as_they_are is a deprecated alias
	}
	if report.SkippedCount > 0 {
		attrs = append(attrs, "skipped", report.SkippedCount)
	}
	if incomplete, ok := errors.AsType[*definitions.ImportError](err); ok { // a summary is enough: each failure is already logged
		attrs = append(attrs, "error", incomplete.Summary())
	} else if err != nil {
		attrs = append(attrs, "error", err)
	}
	s.Audit.RecordAs(c, "definitions.import", attrs...)
	return report, err
}

var (
	errTooLarge = errcode.TooLarge.Wrap(errors.New("Exceeded HTTP request body size limit")) //lint:ignore ST1005 it is RabbitMQ's text
	errNoFile   = errors.New("the multipart form has no part named file")
)

// upload reads a definitions file from a request body. For a form, it also returns any redirect target.
func upload(body io.Reader, contentType string) (file []byte, redirect string, err error) {
	kind, options, err := mime.ParseMediaType(contentType)
	if err != nil || kind != "multipart/form-data" {
		file, err = io.ReadAll(body)
		return file, "", tooLarge(err)
	}
	parts := multipart.NewReader(body, options["boundary"])
	for {
		part, err := parts.NextPart()
		switch {
		case errors.Is(err, io.EOF) && file == nil:
			return nil, "", errNoFile
		case errors.Is(err, io.EOF):
			return file, redirect, nil
		case err != nil:
			return nil, "", tooLarge(err)
		}
		content, err := io.ReadAll(part)
		if err != nil {
			return nil, "", tooLarge(err)
		}
		switch part.FormName() {
		case "file":
			file = content
		case "redirect":
			if to, err := url.Parse(string(content)); err == nil && to.Scheme == "" && to.Host == "" { // accept only relative URLs
				redirect = to.String()
			}
		}
	}
}

func tooLarge(err error) error {
	if _, is := errors.AsType[*http.MaxBytesError](err); is {
		return errTooLarge
	}
	return err
}

// The query parameters of an import, and the fields that every definitions file may have.
const (
	importing       = "links server_named"
	definitionsBody = "exchanges:array policies:array parameters:array queues:array bindings:array"
)
