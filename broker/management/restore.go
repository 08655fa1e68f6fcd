package management

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/restore"
)

const (
	// restoreMessagesPath takes a body of any size, for any length of time.
	restoreMessagesPath = "/api/warren/restore/messages"
	// restoreIdleTime is how long that body may pause.
	restoreIdleTime = time.Minute
)

func (s *Server) restoreRoutes() {
	s.handle(post, "/api/warren/restore/check", administrator, s.restoreStep(s.checkRestore))
	s.handle(post, "/api/warren/restore/delete", administrator, s.restoreStep(s.deleteForRestore))
	s.handle(post, "/api/warren/restore/begin", administrator, s.restoreStep(s.beginRestore))
	s.handle(post, restoreMessagesPath, administrator, s.restoreMessages)
}

// restoreStep serves an operation that takes a list of queues.
func (s *Server) restoreStep(step func(*http.Request, restore.Request) (restore.Report, error)) handler {
	return func(w http.ResponseWriter, r *http.Request, _ params) {
		var request restore.Request
		decoder := json.NewDecoder(r.Body)
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&request); err != nil {
			badRequest(w, restore.ErrInvalid.Error()+": "+err.Error())
			return
		}
		if s.readyToRestore(w, r) {
			report, err := step(r, request)
			replyRestore(w, report, err)
		}
	}
}

// readyToRestore makes this node's definitions current. If it cannot, it responds to the request.
func (s *Server) readyToRestore(w http.ResponseWriter, r *http.Request) bool {
	if s.cfg.Restore == nil {
		missing(w)
		return false
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Timeout)
	defer cancel()
	err := s.cfg.Definitions.Current(ctx)
	if err != nil {
		failed(w, err)
	}
	return err == nil
}

func (s *Server) checkRestore(r *http.Request, request restore.Request) (restore.Report, error) {
	report, err := s.cfg.Restore.Check(r.Context(), request)
	report.MaxImportBytes = s.importLimit(r)
	return report, err
}

func (s *Server) deleteForRestore(r *http.Request, request restore.Request) (restore.Report, error) {
	return s.cfg.Restore.Delete(r.Context(), request, func(n restore.Name) {
		if n.Exchange {
			s.audit(r, "exchange.deleted", "vhost", n.VHost, "exchange", n.Name)
		} else {
			s.audit(r, "queue.deleted", "vhost", n.VHost, "queue", n.Name)
		}
	})
}

func (s *Server) beginRestore(r *http.Request, request restore.Request) (restore.Report, error) {
	report, err := s.cfg.Restore.Begin(r.Context(), request)
	if len(report.Queues) > 0 {
		s.audit(r, "restore.begin", "queues", len(report.Queues))
	}
	return report, err
}

// restoreMessages loads the backup in the request's body.
func (s *Server) restoreMessages(w http.ResponseWriter, r *http.Request, _ params) {
	if !s.readyToRestore(w, r) {
		return
	}
	connection := http.NewResponseController(w)
	if err := connection.SetWriteDeadline(time.Time{}); err != nil && !errors.Is(err, http.ErrNotSupported) {
		failed(w, err)
		return
	}
	overwrite := r.URL.Query().Get("overwrite") == "true"
	report, err := s.cfg.Restore.Load(r.Context(), idleLimitedBody{r.Body, connection}, overwrite)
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
	s.audit(r, "restore.load", attrs...)
	replyRestore(w, report, err)
}

func replyRestore(w http.ResponseWriter, report restore.Report, err error) {
	_, badFile := errors.AsType[*backup.Error](err)
	switch {
	case err == nil:
		reply(w, http.StatusOK, report)
	case badFile, errors.Is(err, restore.ErrInvalid):
		badRequest(w, err.Error())
	default:
		failed(w, err)
	}
}

// idleLimitedBody limits the time of each read, instead of the time for the whole body.
type idleLimitedBody struct {
	body       io.Reader
	connection *http.ResponseController
}

func (b idleLimitedBody) Read(p []byte) (int, error) {
	if err := b.connection.SetReadDeadline(time.Now().Add(restoreIdleTime)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	n, err := b.body.Read(p)
	// A deadline that passes between reads would cancel the request while it waits for the cluster.
	if clearErr := b.connection.SetReadDeadline(time.Time{}); err == nil && !errors.Is(clearErr, http.ErrNotSupported) {
		err = clearErr
	}
	return n, err
}
