package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/restore"
)

// Restore restores the messages of a backup.
type Restore struct {
	Defs     api.Catalog
	Audit    *auditlog.Log
	Restore  *restore.Service
	Timeout  time.Duration
	Importer *Import
}

// Routes returns the route table.
func (s *Restore) Routes() []api.Route {
	return []api.Route{
		{
			Match: "POST /api/warren/restore/check", Tag: api.Administrator, DryRun: api.AccessOnly,
			Handler: s.restoreStep(s.checkRestore), Selects: true, Response: restore.Report{},
		},
		{
			Match: "POST /api/warren/restore/delete", Tag: api.Administrator, DryRun: api.AccessOnly,
			Handler: s.restoreStep(s.deleteForRestore), Selects: true, Response: restore.Report{},
		},
		{
			Match: "POST /api/warren/restore/begin", Tag: api.Administrator, DryRun: api.AccessOnly,
			Handler: s.restoreStep(s.beginRestore), Selects: true, Response: restore.Report{},
		},
		{
			Match: "POST /api/warren/restore/begin-copy", Tag: api.Administrator, DryRun: api.AccessOnly,
			Handler: s.restoreStep(s.beginCopy), Selects: true, Response: restore.Report{},
		},
		{
			Match: "POST /api/warren/restore/finish-copy", Tag: api.Administrator, DryRun: api.AccessOnly,
			Handler: s.restoreStep(s.finishCopy), Selects: true, Response: restore.Report{},
		},
		{
			Match: "POST " + RestoreMessagesPath, Tag: api.Administrator, DryRun: api.AccessOnly,
			Handler: s.restoreMessages, Query: "overwrite copy_from continued", Response: restore.Report{},
		},
	}
}

const (
	// RestoreMessagesPath is the route that uploads a backup. It has no body size limit and no request timeout.
	RestoreMessagesPath = "/api/warren/restore/messages"
	// restoreIdleTime is the idle timeout for reading the body of a restore request.
	restoreIdleTime = time.Minute
)

// restoreStep returns a handler that decodes a restore.Request, waits for current definitions, runs step and responds with its report.
func (s *Restore) restoreStep(step func(*http.Request, restore.Request) (restore.Report, error)) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, _ api.Params) error {
		var request restore.Request
		decoder := json.NewDecoder(r.Body)
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&request); err != nil {
			return api.BadRequest(restore.ErrInvalid.Error() + ": " + err.Error())
		}
		if err := s.awaitDefinitions(r); err != nil {
			return err
		}
		report, err := step(r, request)
		return replyRestore(w, report, err)
	}
}

// awaitDefinitions waits until this node's definitions are up to date.
func (s *Restore) awaitDefinitions(r *http.Request) error {
	if s.Restore == nil {
		return api.ErrMissing
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.Timeout)
	defer cancel()
	return s.Defs.Current(ctx)
}

func (s *Restore) checkRestore(r *http.Request, request restore.Request) (restore.Report, error) {
	report, err := s.Restore.Check(r.Context(), request)
	report.MaxImportBytes = s.Importer.Limit(r)
	return report, err
}

func (s *Restore) deleteForRestore(r *http.Request, request restore.Request) (restore.Report, error) {
	return s.Restore.Delete(r.Context(), request, func(n restore.Name) {
		if n.Exchange {
			s.Audit.Record(r, "exchange.deleted", "vhost", n.VHost, "exchange", n.Name)
		} else {
			s.Audit.Record(r, "queue.deleted", "vhost", n.VHost, "queue", n.Name)
		}
	})
}

func (s *Restore) beginRestore(r *http.Request, request restore.Request) (restore.Report, error) {
	report, err := s.Restore.Begin(r.Context(), request)
	if len(report.Queues) > 0 {
		s.Audit.Record(r, "restore.begin", "queues", len(report.Queues))
	}
	return report, err
}

func (s *Restore) beginCopy(r *http.Request, request restore.Request) (restore.Report, error) {
	report, err := s.Restore.BeginCopy(r.Context(), request)
	s.auditStreams(r, "stream.copy_begun", report)
	return report, err
}

func (s *Restore) finishCopy(r *http.Request, request restore.Request) (restore.Report, error) {
	report, err := s.Restore.FinishCopy(r.Context(), request)
	s.auditStreams(r, "stream.copy_finished", report)
	return report, err
}

func (s *Restore) auditStreams(r *http.Request, event string, report restore.Report) {
	for _, q := range report.Queues {
		if q.State != restore.Missing && q.State != restore.Failed {
			s.Audit.Record(r, event, "vhost", q.VHost, "queue", q.Name.Name)
		}
	}
}

// restoreMessages loads the backup in the request's body.
func (s *Restore) restoreMessages(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	if err := s.awaitDefinitions(r); err != nil {
		return err
	}
	connection := http.NewResponseController(w)
	if err := connection.SetWriteDeadline(time.Time{}); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	if r.URL.Query().Has("copy_from") {
		return s.copyStream(w, r, idleLimitedBody{r.Body, connection})
	}
	overwrite := r.URL.Query().Get("overwrite") == "true"
	report, err := s.Restore.Load(r.Context(), idleLimitedBody{r.Body, connection}, overwrite)
	var queues, messages uint64
	for _, q := range report.Queues {
		if q.State == restore.Complete {
			queues, messages = queues+1, messages+q.Loaded
		}
	}
	attrs := []any{"queues", queues, "messages", messages, "retained", report.Retained.Restored, "sessions", report.Sessions.Restored, "overwrite", overwrite}
	if err != nil {
		attrs = append(attrs, "error", err)
	}
	s.Audit.Record(r, "restore.load", attrs...)
	return replyRestore(w, report, err)
}

// copyStream applies one step of copying a stream from another broker. A copy has a step for each MiB, so the audit log omits the steps that
// are marked as continuing a run.
func (s *Restore) copyStream(w http.ResponseWriter, r *http.Request, body io.Reader) error {
	from, err := strconv.ParseUint(r.URL.Query().Get("copy_from"), 10, 64)
	if err != nil || r.URL.Query().Has("overwrite") {
		return api.BadRequest("copy_from must be a stream offset, and cannot be combined with overwrite")
	}
	report, err := s.Restore.Copy(r.Context(), body, from)
	if r.URL.Query().Get("continued") != "true" && len(report.Queues) > 0 {
		s.Audit.Record(r, "restore.begin", "queues", 1, "vhost", report.Queues[0].VHost, "queue", report.Queues[0].Name.Name, "copy_from", from)
	}
	return replyRestore(w, report, err)
}

func replyRestore(w http.ResponseWriter, report restore.Report, err error) error {
	_, badFile := errors.AsType[*backup.Error](err)
	switch {
	case err == nil:
		return api.Reply(w, report)
	case badFile, errors.Is(err, restore.ErrInvalid):
		return api.BadRequest(err.Error())
	default:
		return err
	}
}

// IdleLimited returns a request's body, with a timeout for each read instead of one for the whole body.
func IdleLimited(body io.Reader, connection *http.ResponseController) io.Reader {
	return idleLimitedBody{body, connection}
}

// idleLimitedBody applies a timeout to each read instead of to the whole body.
type idleLimitedBody struct {
	body       io.Reader
	connection *http.ResponseController
}

func (b idleLimitedBody) Read(p []byte) (int, error) {
	if err := b.connection.SetReadDeadline(time.Now().Add(restoreIdleTime)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	n, err := b.body.Read(p)
	// Clear the deadline after each read. The restore may now wait for the cluster, and an expiring deadline would cancel the request.
	if clearErr := b.connection.SetReadDeadline(time.Time{}); err == nil && !errors.Is(clearErr, http.ErrNotSupported) {
		err = clearErr
	}
	return n, err
}
