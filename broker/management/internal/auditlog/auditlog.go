// Package auditlog records each change with its author, and serves the recent audit events.
package auditlog

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// Log writes audit events to the node's log, and keeps the most recent events in memory for the API.
type Log struct {
	Defs         api.Catalog
	Peers        nodequery.Client
	Nodes        api.NodeSet
	Memory       api.Memory
	Logger       *slog.Logger
	ClientLogger *slog.Logger // logger for changes made by messaging clients

	changes   recentEvents // changes by operators
	byClients recentEvents
	logged    recentEvents // the warnings of WarnCaller, which a tool may post back; What is the text

	mu       sync.Mutex
	warnings []AuditLine // of the command-line tools, newest first; What is the text
}

// variableParts matches the quoted names and the numbers in a warning. Warnings that differ only in these parts are of one kind.
var variableParts = regexp.MustCompile(`"(\\.|[^"])*("|$)|\B'[^']*'|\d+`)

// Routes returns the route table.
func (s *Log) Routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/warren/audit", Tag: api.Administrator, Cost: api.Total, Handler: s.listAudit, Query: api.Listing + "text", Response: []AuditLine{}},
		{Match: "POST /api/warren/warnings", Tag: api.Administrator, DryRun: api.AccessOnly, Handler: s.postWarnings, Body: "command:string! text:string!"},
	}
}

// MaxEvents limits the audit events kept in a node's memory. The limit applies separately to operator events and client events, so that
// thousands of client changes per second cannot evict operator events. The node's log has all events.
const MaxEvents = 1000

// maxValueBytes limits the length of a value in an audit event. Longer values from clients are truncated.
const maxValueBytes = 1 << 10

// AuditLine is an audit event.
type AuditLine struct {
	At      int64               `json:"at"` // ms since 1970
	Who     string              `json:"who"`
	From    string              `json:"from"`
	What    string              `json:"what"`
	Details map[string]string   `json:"details"`
	Changes []map[string]string `json:"changes,omitempty"` // the details of each change, if this line covers several changes
	Node    string              `json:"node"`
	Client  bool                `json:"client"` // a messaging client made the change

	bytes int // size of Details
}

// Record writes an audit event for a change made by request r. The attributes must not contain secrets.
func (s *Log) Record(r *http.Request, what string, attrs ...any) {
	s.RecordAs(api.CallerOf(r.Context()), what, attrs...)
}

// Finish responds to a change request, given the change's result in err. On success, it also records an audit event.
func (s *Log) Finish(w http.ResponseWriter, r *http.Request, err error, created bool, what string, attrs ...any) error {
	if err == nil || errors.Is(err, policy.ErrPending) {
		s.Record(r, what, attrs...)
	}
	if err != nil {
		return err
	}
	return api.Done(w, created)
}

// RecordAs writes an audit event for a change that c made outside an HTTP request.
func (s *Log) RecordAs(c *api.Caller, what string, attrs ...any) {
	s.changes.add(s.line(s.Logger, c.Name(), c.From, what, attrs))
}

// recordChange audits a change of the topology. It records nothing if nothing changed.
func (s *Log) recordChange(r *http.Request, c topology.Change) {
	if what, attrs := audit.Change(&c); what != "" {
		s.Record(r, what, attrs...)
	}
}

// line logs an audit event and returns it.
func (s *Log) line(log *slog.Logger, who, from, what string, attrs []any) AuditLine {
	l := AuditLine{At: time.Now().UnixMilli(), Who: who, From: from, What: what, Details: make(map[string]string, len(attrs)/2), Node: s.Nodes.Self()}
	for i := 0; i+1 < len(attrs); i += 2 {
		text := spec.Format(attrs[i+1])
		if len(text) > maxValueBytes {
			text = strings.ToValidUTF8(text[:maxValueBytes], "") + "..."
			attrs[i+1] = text
		}
		key := fmt.Sprint(attrs[i])
		l.Details[key] = text
		l.bytes += len(key) + len(text)
	}
	log.Info("audit", append([]any{"who", who, "from", from, "what", what}, attrs...)...)
	return l
}

// Apply applies a command to the definitions. The change may be stored even if Apply returns an error, for example if a queue was created
// but is not ready yet.
func (s *Log) Apply(r *http.Request, c topology.Command) (topology.Result, error) {
	result, err := s.Defs.Apply(r.Context(), c)
	if errors.Is(err, policy.ErrPending) { // the change is stored despite this error; audit it here, because the caller audits only on success
		what, attrs := audit.Command(c)
		s.Record(r, what, attrs...)
	}
	return result, err
}

// WarnCaller logs warnings about an object and adds them to the response.
func (s *Log) WarnCaller(w http.ResponseWriter, object string, warnings []string) {
	object = spec.Truncate(object)
	for _, reason := range warnings {
		s.Logger.Warn("setting accepted with a warning", "object", object, "reason", reason)
		s.logged.add(AuditLine{What: fmt.Sprintf("%s: %.*s", object, maxValueBytes, reason)})
		api.AddWarning(w, object+": "+reason)
	}
}

// postWarnings logs the lines that a tool has kept off its standard error, except for those that WarnCaller has logged.
func (s *Log) postWarnings(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	f, err := api.Body(r, "command", "text")
	if err != nil {
		return err
	}
	given, err := f.Strings("command", "text")
	if err != nil {
		return api.BadRequest(err.Error())
	}
	logged := xslices.Map(slices.Collect(s.logged.events()), func(e storedEvent) string { return e.decode().What })
	for line := range strings.Lines(given[1]) {
		command, text := spec.Truncate(given[0]), fmt.Sprintf("%.*s", maxValueBytes, strings.TrimSpace(line))
		if _, warning, _ := strings.Cut(strings.TrimSpace(line), ": "); !slices.Contains(logged, warning) { // a line starts with "Warning: "
			s.Logger.Warn("command succeeded with a warning", "who", api.CallerOf(r.Context()).Name(), "command", command, "reason", text)
		}
		s.keepWarning(command + ": " + text)
	}
	return api.Done(w, false)
}

// keepWarning adds a warning. Above 20, it drops the oldest warning of the most frequent kind, so that repeats cannot push out another kind.
func (s *Log) keepWarning(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.DeleteFunc(s.warnings, func(w AuditLine) bool { return w.What == text || time.Since(time.UnixMilli(w.At)) >= 24*time.Hour })
	s.warnings = slices.Insert(list, 0, AuditLine{At: time.Now().UnixMilli(), What: text})
	counts, most, drop := make(map[string]int), 0, 0
	for i, w := range s.warnings {
		kind := variableParts.ReplaceAllString(w.What, "")
		if counts[kind]++; counts[kind] >= most {
			most, drop = counts[kind], i
		}
	}
	if len(s.warnings) > 20 {
		s.warnings = slices.Delete(s.warnings, drop, drop+1)
	}
}

// ToolWarnings returns the warnings of the command-line tools, newest first.
func (s *Log) ToolWarnings() (list []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.warnings {
		if time.Since(time.UnixMilli(w.At)) < 24*time.Hour {
			list = append(list, w.What)
		}
	}
	return list
}

// RecordClient records a change by a messaging client.
func (s *Log) RecordClient(i *core.Info, c topology.Change) {
	what, attrs := audit.Change(&c)
	line := s.line(s.ClientLogger, i.User, i.Peer.String(), what, attrs)
	line.Client = true
	s.byClients.add(line)
}
