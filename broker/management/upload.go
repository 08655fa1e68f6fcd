package management

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/spec"
)

const (
	// importTime bounds an import, with its upload.
	importTime = 10 * time.Minute
	// maxLocalImportBytes limits a definitions file that arrives on the control socket.
	maxLocalImportBytes = 256 << 20
	// maxWarningBytes limits the Warning headers of a response. Proxies often allow 4 KiB for all headers.
	maxWarningBytes = 2 << 10
)

// importDefinitions takes definitions as a body of JSON, or as the part "file" of a form.
func (s *Server) importDefinitions(w http.ResponseWriter, r *http.Request, p params) {
	if vhost, one := p["vhost"]; one && !s.hasVHost(vhost) {
		notFound(w, "vhost_not_found")
		return
	}
	links, pauseLinks := r.URL.Query()["links"]
	if pauseLinks && !slices.Equal(links, []string{"paused"}) {
		badRequest(w, `the only supported value of links is "paused"`)
		return
	}
	named, serverNamed := r.URL.Query()["server_named"]
	if serverNamed && !slices.Equal(named, []string{"true"}) {
		badRequest(w, `the only supported value of server_named is "true"`)
		return
	}
	until := time.Now().Add(importTime)
	connection := http.NewResponseController(w)
	if err := errors.Join(connection.SetReadDeadline(until), connection.SetWriteDeadline(until)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		failed(w, err)
		return
	}
	// It goes on if the client gives up: half an import is no better than a whole one.
	ctx, cancel := context.WithDeadline(context.WithoutCancel(r.Context()), until)
	defer cancel()
	file, redirect, err := upload(r.Body, r.Header.Get("Content-Type"))
	if err != nil {
		badRequest(w, err.Error())
		return
	}
	report, err := s.importAs(ctx, callerOf(ctx), definitions.Config{VHost: p["vhost"], PauseLinks: pauseLinks, ServerNamed: serverNamed}, file)
	incomplete, isIncomplete := errors.AsType[*definitions.ImportError](err)
	_, unreadable := errors.AsType[spec.InvalidError](err)
	switch {
	case isIncomplete:
		reply(w, http.StatusBadRequest, importProblem{problem{"bad_request", incomplete.Error()}, incomplete.ImportReport})
	case unreadable:
		badRequest(w, err.Error())
	case err != nil:
		failed(w, err)
	case redirect != "":
		addImportWarnings(w, &report)
		w.Header().Set("Location", redirect)
		w.WriteHeader(http.StatusSeeOther)
	case report.SkippedCount > 0, r.Header.Get("Prefer") == "return=representation":
		reply(w, http.StatusOK, report)
	default:
		addImportWarnings(w, &report)
		done(w, false)
	}
}

// importProblem is the response to an import in which some entries failed.
type importProblem struct {
	problem
	definitions.ImportReport
}

// addImportWarnings adds a report to a response that has no body.
func addImportWarnings(w http.ResponseWriter, r *definitions.ImportReport) {
	size := 0
	for n, note := range slices.Concat(r.Skipped, r.Warnings) {
		size += len(strconv.QuoteToASCII(note.String()))
		if size > maxWarningBytes {
			addWarning(w, fmt.Sprintf("%d more warning(s) are in the node's log", r.SkippedCount+r.WarningCount-n))
			return
		}
		addWarning(w, note.String())
	}
}

// bodyLimit returns the maximum size of a request's body. As in RabbitMQ, the limit of the
// HTTP API does not apply to an import with the command line on the node's own host.
func (s *Server) bodyLimit(r *http.Request) int64 {
	if strings.HasPrefix(r.URL.Path, "/api/definitions") {
		return s.importLimit(r)
	}
	return s.cfg.MaxBodyBytes
}

// importLimit returns the maximum size of a definitions file from the caller of r.
func (s *Server) importLimit(r *http.Request) int64 {
	if callerOf(r.Context()).operator {
		return max(s.cfg.MaxBodyBytes, maxLocalImportBytes)
	}
	return s.cfg.MaxBodyBytes
}

// ImportFrom imports a file that the node's configuration names. With keepExisting, existing objects are
// left unchanged. If some entries fail, each is logged, and the error is a *definitions.ImportError.
func (s *Server) ImportFrom(ctx context.Context, name string, file []byte, keepExisting bool) error {
	_, err := s.importAs(ctx, configuration(name), definitions.Config{KeepExisting: keepExisting}, file)
	return err
}

// importAs imports a file on behalf of a caller, and audits the import. cfg holds only the options.
func (s *Server) importAs(ctx context.Context, c *Caller, cfg definitions.Config, file []byte) (definitions.ImportReport, error) {
	changes := importAudit{server: s, caller: c, shared: make(map[string]*auditLine)}
	cfg.Topology, cfg.Users, cfg.Passwords = s.cfg.Definitions, s.cfg.Access, s.cfg.Passwords
	cfg.Logger, cfg.Audit, cfg.User = s.logger, changes.add, c.user()
	report, err := definitions.Import(ctx, cfg, file)
	changes.flush()
	attrs := []any{"vhost", cfg.VHost}
	for _, category := range sortedKeys(report.Entries) {
		attrs = append(attrs, category, report.Entries[category])
	}
	if report.Unchanged > 0 {
		attrs = append(attrs, "unchanged", report.Unchanged, "left_as_they_are", report.Unchanged) // the second name is deprecated
	}
	if report.SkippedCount > 0 {
		attrs = append(attrs, "skipped", report.SkippedCount)
	}
	if incomplete, ok := errors.AsType[*definitions.ImportError](err); ok { // each failure has its own log line
		attrs = append(attrs, "error", incomplete.Summary())
	} else if err != nil {
		attrs = append(attrs, "error", err)
	}
	s.auditCaller(c, "definitions.import", attrs...)
	return report, err
}

var (
	errTooLarge = errors.New("Exceeded HTTP request body size limit") //lint:ignore ST1005 it is RabbitMQ's text
	errNoFile   = errors.New("the multipart form has no part named file")
)

// upload reads a file of definitions, and where a browser goes from there.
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
			if to, err := url.Parse(string(content)); err == nil && to.Scheme == "" && to.Host == "" { // back to where the form is, and nowhere else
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
