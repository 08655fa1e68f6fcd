package management

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/tail"
	"github.com/warrenmq/warren/broker/topology"
)

// auditKept is how many changes by operators a node remembers, and how many by AMQP clients,
// which may make thousands a second; its log has them all.
const auditKept = 1000

// auditedBytes are told of a value: clients may send long ones.
const auditedBytes = 1 << 10

// auditLine says who changed what.
type auditLine struct {
	At      int64               `json:"at"` // ms since 1970
	Who     string              `json:"who"`
	From    string              `json:"from"`
	What    string              `json:"what"`
	Details map[string]string   `json:"details"`
	Changes []map[string]string `json:"changes,omitempty"` // the details of each, where several share the line
	Node    string              `json:"node"`
	Client  bool                `json:"client"` // it came over AMQP

	bytes int // of the details
}

// auditLog is the newest changes that were made through this node, as JSON.
type auditLog struct {
	mu    sync.Mutex
	lines tail.Lines
}

func (l *auditLog) add(line auditLine) {
	text, _ := json.Marshal(&line) // nothing in it can fail
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines.Add(text)
	if l.lines.Len() > auditKept {
		l.lines.Forget()
	}
}

func (l *auditLog) all() [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.lines.Newest(auditKept)
	for i, line := range all {
		all[i] = bytes.Clone(line)
	}
	return all
}

// audit writes the line that says who changed what, and from where. No secret is ever in it.
func (s *Server) audit(r *http.Request, what string, attrs ...any) {
	s.auditCaller(callerOf(r.Context()), what, attrs...)
}

// finish responds to a change that ended with err, and audits it if it succeeded.
func (s *Server) finish(w http.ResponseWriter, r *http.Request, err error, created bool, what string, attrs ...any) {
	if err == nil || errors.Is(err, policy.ErrPending) {
		s.audit(r, what, attrs...)
	}
	if err != nil {
		failed(w, err)
		return
	}
	done(w, created)
}

func (s *Server) auditCaller(c *Caller, what string, attrs ...any) {
	s.changes.add(s.line(s.logger, c.name(), c.From, what, attrs))
}

// auditChange is audit for what clients can change, too. Nothing is written if nothing changed.
func (s *Server) auditChange(r *http.Request, c topology.Change) {
	if what, attrs := audit.Change(&c); what != "" {
		s.audit(r, what, attrs...)
	}
}

// ClientChanged is auditChange for an AMQP client. Its lines have a category, so that a log can do without them.
func (s *Server) ClientChanged(i *core.Info, c topology.Change) {
	what, attrs := audit.Change(&c)
	line := s.line(s.ofClients, i.User, i.Peer.String(), what, attrs)
	line.Client = true
	s.byClients.add(line)
}

// Made is what the configuration of a node has made.
type Made struct {
	Definitions []topology.Command
	Users       []auth.User
	Permissions []auth.Permission
}

// Configured is audit for this node's configuration.
func (s *Server) Configured(m Made) {
	c := configuration(s.cfg.Nodes.Self())
	for _, made := range m.Definitions {
		what, attrs := audit.Command(made)
		s.auditCaller(c, what, attrs...)
	}
	for _, u := range m.Users {
		s.auditCaller(c, audit.PutEvent("user", false), audit.UserAttrs(&u)...)
	}
	for _, p := range m.Permissions {
		s.auditCaller(c, "permission.created", audit.PermissionAttrs(&p)...)
	}
}

// line writes a line to the log, and returns it to be remembered.
func (s *Server) line(log *slog.Logger, who, from, what string, attrs []any) auditLine {
	l := auditLine{At: time.Now().UnixMilli(), Who: who, From: from, What: what, Details: make(map[string]string, len(attrs)/2), Node: s.cfg.Nodes.Self()}
	for i := 0; i+1 < len(attrs); i += 2 {
		text := spec.Format(attrs[i+1])
		if len(text) > auditedBytes {
			text = strings.ToValidUTF8(text[:auditedBytes], "") + "..."
			attrs[i+1] = text
		}
		key := fmt.Sprint(attrs[i])
		l.Details[key] = text
		l.bytes += len(key) + len(text)
	}
	log.Info("audit", append([]any{"who", who, "from", from, "what", what}, attrs...)...)
	return l
}

// limitsEvent is what a change of one limit did; value is nil where it is lifted.
func limitsEvent(of string, value *int64) string {
	if value == nil {
		return of + ".limits.cleared"
	}
	return of + ".limits.set"
}

// has says whether any word of a line contains text. Of changes that share the line it leaves those that do.
func (l *auditLine) has(text string) bool {
	if strings.Contains(l.Who, text) || strings.Contains(l.From, text) || strings.Contains(l.What, text) {
		return true
	}
	lacks := func(details map[string]string) bool {
		for key, value := range details {
			if strings.Contains(key+"="+value, text) {
				return false
			}
		}
		return true
	}
	l.Changes = slices.DeleteFunc(l.Changes, lacks)
	return len(l.Changes) > 0 || !lacks(l.Details)
}

// listAudit answers with the newest changes through all nodes, the last one first; the
// query's text leaves those that contain it. As many by operators as by clients are kept here, too.
func (s *Server) listAudit(w http.ResponseWriter, r *http.Request, _ params) {
	text := r.URL.Query().Get("text")
	list := []auditLine{}
	for _, l := range nodequery.Collect[auditLine](r.Context(), s.nodeClient(), nodequery.Request{Kind: nodequery.Audit}) {
		if l.has(text) {
			list = append(list, l)
		}
	}
	slices.SortStableFunc(list, func(a, b auditLine) int { return cmp.Compare(b.At, a.At) })
	kept := make(map[bool]int)
	replyList(w, r, slices.DeleteFunc(list, func(l auditLine) bool {
		kept[l.Client]++
		return kept[l.Client] > auditKept
	}))
}
