package management

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/mqtt"
	"github.com/warrenmq/warren/broker/management/internal/standbyapi"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/wait"
)

// backupAPI serves backups.
type backupAPI struct {
	defs      api.Catalog
	audit     *auditlog.Log
	mqttStore mqttstate.Store
	mqttFlows mqttstate.FlowStore
	capture   CaptureFunc
	cut       CutFunc
	restore   *restore.Service
	now       func() time.Time
	version   string
	timeout   time.Duration
	exporter  *transfer.Export

	unreplicated UnreplicatedFunc
	standby      standbyapi.BackupCheck
}

func (s *backupAPI) routes() []api.Route {
	return []api.Route{
		{Match: "GET " + backupPath, Tag: api.Administrator, Cost: api.Total, Handler: s.getBackup, Query: "vhost queue unreplicated allow_incomplete",
			Response: "", Media: backup.ContentType},
	}
}

const (
	backupPath = "/api/warren/backup"
	// backupStall is the timeout for each write of a backup. Without it, a stalled client would keep the cluster from freeing disk space.
	backupStall = 2 * time.Minute
	// backupMoveWait is how long a backup waits for a moving queue. It exceeds the time for which a move may hold a queue.
	backupMoveWait = 15 * time.Second
)

// backupScope limits a backup's messages to one virtual host or queue. An empty field means no limit.
type backupScope struct {
	vhost, queue string
	unreplicated bool // only the messages that a fenced cluster's standby lacked

	allowIncomplete bool // a standby need not have a recovery point
}

// backupContents holds the definitions selected by a backupScope.
type backupContents struct {
	vhosts  []string
	queues  []*topology.Queue
	omitted []*backup.Omitted
}

func (scope backupScope) contents(t *topology.Topology) (c backupContents) {
	for _, vhost := range t.VHosts() {
		if scope.vhost != "" && vhost != scope.vhost {
			continue
		}
		c.vhosts = append(c.vhosts, vhost)
		for _, q := range t.Queues(vhost) {
			switch {
			case scope.queue != "" && q.Name != scope.queue, topology.IsReplyQueue(q.Name):
			case q.Exclusive:
				c.omitted = append(c.omitted, &backup.Omitted{VHost: vhost, Name: q.Name, Reason: "exclusive"})
			case q.Group == 0:
				c.omitted = append(c.omitted, &backup.Omitted{VHost: vhost, Name: q.Name, Reason: "not replicated"})
			default:
				c.queues = append(c.queues, q)
			}
		}
		for _, x := range t.Exchanges(vhost) {
			if q := t.QueueByID(x.DelayQueue | x.HistoryQueue); q != nil && scope.queue == "" { // find the exchange's hidden queue; the OR works because at most one of the two IDs is nonzero
				c.queues = append(c.queues, q)
			}
		}
	}
	return c
}

// check verifies that the scope's virtual host and queue exist, so that a typo does not produce an empty backup.
func (scope backupScope) check(c backupContents) error {
	switch {
	case scope.vhost != "" && len(c.vhosts) == 0:
		return errcode.VHostNotFound.Wrap(&topology.Error{Kind: topology.ErrNotFound, Text: fmt.Sprintf("virtual host %q does not exist", scope.vhost)})
	case scope.queue != "" && len(c.omitted) > 0:
		return &topology.Error{Kind: topology.ErrPreconditionFailed,
			Text: fmt.Sprintf("queue %q cannot be backed up because it is %s", scope.queue, c.omitted[0].Reason)}
	case scope.queue != "" && len(c.queues) == 0:
		return &topology.Error{Kind: topology.ErrNotFound, Text: fmt.Sprintf("queue %q does not exist in virtual host %q", scope.queue, scope.vhost)}
	}
	return nil
}

// backupScopeOf parses the scope from a request's query string. If the query is invalid, it returns the reason.
func backupScopeOf(r *http.Request) (scope backupScope, reason string) {
	query := r.URL.Query()
	for key, values := range query {
		if key == "unreplicated" || key == "allow_incomplete" {
			if len(values) != 1 || (values[0] != "true" && values[0] != "false") {
				return scope, "the " + key + " parameter must be true or false"
			}
			continue
		}
		if (key != "vhost" && key != "queue") || len(values) != 1 || values[0] == "" {
			return scope, fmt.Sprintf("invalid query parameter %q; a backup takes at most one vhost and one queue, which must not be empty", key)
		}
	}
	scope = backupScope{query.Get("vhost"), query.Get("queue"), query.Get("unreplicated") == "true", query.Get("allow_incomplete") == "true"}
	if scope.queue != "" && scope.vhost == "" {
		return scope, "the queue parameter requires the vhost parameter"
	}
	return scope, ""
}

func (s *backupAPI) getBackup(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	scope, reason := backupScopeOf(r)
	switch {
	case api.CallerOf(r.Context()).Watching: // an event stream would buffer the whole backup in memory
		return api.BadRequest("an event stream cannot watch a backup")
	case reason != "":
		return api.BadRequest(reason)
	case s.capture == nil:
		return api.NewError(http.StatusNotImplemented, "not_implemented", "this server has no replicated queues to back up")
	case r.Method == http.MethodHead:
		w.Header().Set("Content-Type", backup.ContentType)
		return nil
	}
	out := backupResponse{w, http.NewResponseController(w)}
	out.setDeadline(time.Time{})
	b, err := s.startBesideMoves(r.Context(), scope)
	out.setDeadline(time.Now().Add(backupStall))
	if err != nil {
		return err
	}
	defer b.capture.Close()
	id := fmt.Sprintf("%x", b.header.ID)
	s.audit.Record(r, "backup.started", "id", id, "vhost", scope.vhost, "queue", scope.queue)
	w.Header().Set("Content-Type", backup.ContentType)
	totals, err := s.writeBackup(r.Context(), out, b, scope)
	if err != nil {
		s.audit.Record(r, "backup.failed", "id", id, "error", err.Error())
		out.breakOff()
		return nil
	}
	s.audit.Record(r, "backup.completed", "id", id, "queues", totals.Queues, "messages", totals.Messages, "body_bytes", totals.BodyBytes)
	return nil
}

// startedBackup holds the snapshot of the queues and definitions for a backup whose file is not written yet.
type startedBackup struct {
	header backup.Header
	backupContents
	capture  Capture
	progress backupProgress
}

// startBesideMoves repeats startBackup while a queue is between two groups.
func (s *backupAPI) startBesideMoves(ctx context.Context, scope backupScope) (*startedBackup, error) {
	retry := backoff.Exponential{First: 20 * time.Millisecond, Limit: time.Second}
	for began := time.Now(); ; {
		b, err := s.startBackup(ctx, scope)
		if !errors.Is(err, queue.ErrInTransit) || time.Since(began) >= backupMoveWait || !wait.Sleep(ctx, retry.Next()) {
			return b, err
		}
	}
}

// startBackup captures the queues and the definitions.
func (s *backupAPI) startBackup(ctx context.Context, scope backupScope) (*startedBackup, error) {
	b := &startedBackup{header: backup.Header{Created: s.now(), WarrenVersion: s.version, VHost: scope.vhost, Queue: scope.queue}}
	rand.Read(b.header.ID[:]) // never fails
	list := func(t *topology.Topology) { b.backupContents, b.header.Level = scope.contents(t), t.Level() }
	err := s.awaitDefinitions(ctx)
	if err != nil {
		return nil, err
	}
	if !scope.unreplicated { // only a fenced cluster has unreplicated messages
		if err := s.standby.Check(ctx, scope.allowIncomplete); err != nil {
			return nil, err
		}
	}
	s.defs.View(list)
	if err := scope.check(b.backupContents); err != nil {
		return nil, err
	}
	if scope.unreplicated {
		return s.startUnreplicated(ctx, b)
	}
	var d transfer.DefinitionsJSON
	paused := s.pauses(scope)
	if !paused { // clients keep running, so read the checkpoints before capturing the queues; newer ones would skip messages
		b.progress, err = s.readProgress(ctx, b, scope)
		if err != nil {
			return nil, err
		}
	}
	view := func(ctx context.Context) ([]*topology.Queue, error) {
		if err := s.awaitDefinitions(ctx); err != nil {
			return nil, err
		}
		d = s.exporter.ClusterDefinitions(ctx, list)
		var err error
		if paused {
			b.progress, err = s.readProgress(ctx, b, scope)
		}
		return b.queues, err
	}
	b.capture, err = s.cutFunc(scope)(ctx, b.queues, view)
	if err != nil {
		return nil, err
	}
	b.header.Cluster = d.ClusterName
	b.header.Definitions, err = json.Marshal(d.Exact())
	if err == nil {
		err = cmp.Or(s.standby.Check(ctx, scope.allowIncomplete), scope.check(b.backupContents)) // a new copy may have begun meanwhile
	}
	if err != nil {
		b.capture.Close()
		return nil, err
	}
	b.header.EstimatedMessages, b.header.EstimatedBytes = b.capture.Size()
	return b, nil
}

func (s *backupAPI) pauses(scope backupScope) bool { return scope.queue == "" && s.cut != nil }

// cutFunc returns the function that takes the snapshot for a scope. If the scope is one queue, clients are not paused. The definitions are
// read after the capture, so that a concurrently deleted queue is reported as missing instead of being backed up as empty.
func (s *backupAPI) cutFunc(scope backupScope) CutFunc {
	if s.pauses(scope) {
		return s.cut
	}
	return func(ctx context.Context, queues []*topology.Queue, view ViewFunc) (Capture, error) {
		c, err := s.capture(ctx, queues)
		if err != nil {
			return nil, err
		}
		if _, err := view(ctx); err != nil {
			c.Close()
			return nil, err
		}
		return c, nil
	}
}

func (s *backupAPI) awaitDefinitions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if err := s.defs.Current(ctx); err != nil {
		return fmt.Errorf("cannot read the current definitions for a backup: %w", err)
	}
	return nil
}

// writeBackup writes the backup file. On failure, it appends the error to the incomplete file.
func (s *backupAPI) writeBackup(ctx context.Context, out backupResponse, b *startedBackup, scope backupScope) (backup.Totals, error) {
	w, err := backup.NewWriterVersion(out, b.header, b.progress.format)
	if err != nil {
		return backup.Totals{}, err
	}
	if err := s.writeRecords(ctx, w, b, scope); err != nil {
		_ = w.Abort(err.Error()) // if this fails too, the client has gone
		return backup.Totals{}, err
	}
	return w.Totals(), w.Close()
}

func (s *backupAPI) writeRecords(ctx context.Context, w *backup.Writer, b *startedBackup, scope backupScope) error {
	for _, o := range b.omitted {
		if err := w.Write(o); err != nil {
			return err
		}
	}
	if scope.unreplicated {
		return s.writeUnreplicated(ctx, w, b, scope)
	}
	for _, c := range b.progress.checkpoints {
		if err := w.Write(c); err != nil {
			return err
		}
	}
	b.progress.matchQueues(b.queues)
	if store := s.mqttStore; store != nil {
		for _, vhost := range b.vhosts {
			if err := writeMQTTState(ctx, w, store, &b.progress, vhost, scope.queue, s.now); err != nil {
				return err
			}
		}
	}
	return b.capture.Read(b.queues, func(r backup.Record) error { return w.WriteSupported(b.progress.complete(r)) })
}

// writeMQTTState writes the persistent sessions and the retained messages of a virtual host. If onlyQueue is set, it
// writes only the session that owns that queue.
func writeMQTTState(ctx context.Context, w *backup.Writer, store mqttstate.Store, progress *backupProgress, vhost, onlyQueue string, now func() time.Time) error {
	selected := func(s *backup.Session) bool { return onlyQueue == "" || onlyQueue == mqttstate.QueueName(s.ClientID) }
	if err := writeSessions(w, store, progress, vhost, selected); err != nil || onlyQueue != "" {
		return err
	}
	return writeRetained(ctx, w, store, vhost, 0, now)
}

// writeSessions writes the selected persistent sessions of a virtual host.
func writeSessions(w *backup.Writer, store mqttstate.Store, progress *backupProgress, vhost string, selected func(*backup.Session) bool) error {
	for from, more := (mqttstate.Key{VHost: vhost}), true; more; {
		var sessions []*backup.Session
		store.Read(func(state *mqttstate.State) {
			more = false
			for s := range state.Sessions(from) {
				if more = len(sessions) == mqtt.SessionsPerLock; more {
					from = s.Key
					return
				}
				sessions = append(sessions, &backup.Session{
					VHost: vhost, ClientID: s.ClientID, User: s.User, Expiry: s.Expiry, Disconnected: s.Disconnected,
					HasQueue: s.HasQueue, Shares: slices.Clone(s.Shares), Exchanges: progress.sessions[s.Producer].exchanges,
				})
			}
		})
		for _, s := range sessions {
			if s.Expiry == 0 || !selected(s) {
				continue
			}
			if err := w.Write(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeRetained writes the retained messages of a virtual host that follow an update number.
func writeRetained(ctx context.Context, w *backup.Writer, store mqttstate.Store, vhost string, after uint64, now func() time.Time) error {
	for r, err := range mqttstate.RetainedAfter(ctx, store, vhost, "", after, now) {
		if err != nil {
			return fmt.Errorf("cannot read the retained messages for a backup: %w", err)
		}
		if err := w.Write(&backup.Retained{VHost: vhost, Retained: *r}); err != nil {
			return err
		}
	}
	return nil
}

// backupResponse applies a timeout to each write, instead of one timeout to the whole response.
type backupResponse struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func (b backupResponse) setDeadline(t time.Time) {
	_ = b.control.SetWriteDeadline(t) // fails only if there is no connection, in which case writes cannot block
}

func (b backupResponse) Write(p []byte) (int, error) {
	b.setDeadline(time.Now().Add(backupStall))
	n, err := b.w.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("the client has not read the backup for %v", backupStall)
	}
	return n, err
}

// breakOff aborts the HTTP response. The client then sees an error even if it does not verify the backup.
func (b backupResponse) breakOff() {
	if b.control.Flush() == nil {
		b.setDeadline(time.Unix(1, 0))
	}
}
