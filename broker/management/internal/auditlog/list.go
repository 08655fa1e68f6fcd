package auditlog

import (
	"context"
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

var eventKind = &clientlist.Kind[AuditLine]{
	Query: nodequery.Audit, Unpack: unpackEvents,
	NameOf: func(clientlist.Key) string { return "" }, // an event has no name
}

// listAudit serves the audit events of all nodes, newest first, filtered by the "text" parameter.
func (s *Log) listAudit(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	scope := clientlist.Scope{Text: r.URL.Query().Get("text")}
	return clientlist.Query[AuditLine]{Kind: eventKind, Peers: s.Peers, Memory: s.Memory, Scope: scope}.Reply(w, r)
}

// Respond serves a step of a listing.
func (s *Log) Respond(ctx context.Context, req *nodequery.Request) ([][]byte, error) {
	return eventKind.Respond(ctx, req, s.localEvents, s.Memory)
}

// Lines returns all of this node's recent audit events as JSON, which must not be changed.
func (s *Log) Lines() [][]byte { return append(s.changes.all(), s.byClients.all()...) }

func (s *Log) localEvents(scope *clientlist.Scope) iter.Seq[clientlist.Item[AuditLine]] {
	return func(yield func(clientlist.Item[AuditLine]) bool) {
		var e storedEvent
		var matching AuditLine
		describe := func() AuditLine { // one closure serves all items
			if scope.Text != "" {
				return matching
			}
			return e.decode()
		}
		for name, buffer := range map[string]*recentEvents{"operators": &s.changes, "clients": &s.byClients} {
			tag := s.Nodes.Self() + " " + name
			for e = range buffer.events() {
				if scope.Text != "" {
					if matching = e.decode(); !matching.has(scope.Text) {
						continue
					}
				}
				if !yield(clientlist.Item[AuditLine]{Key: clientlist.Key{At: e.at, Number: e.number, Tag: tag}, Describe: describe}) {
					return
				}
			}
		}
	}
}

// unpackEvents reads the result of Lines from an older node.
func unpackEvents(elements [][]byte) (clientlist.Source[AuditLine], error) {
	lines, err := clientlist.Decode[AuditLine](elements)
	return func(scope *clientlist.Scope) iter.Seq[clientlist.Item[AuditLine]] {
		return func(yield func(clientlist.Item[AuditLine]) bool) {
			for i := range lines {
				line := &lines[i]
				key := clientlist.Key{At: line.At, Number: int64(i), Tag: line.Node}
				if line.has(scope.Text) && !yield(clientlist.Item[AuditLine]{Key: key, Describe: func() AuditLine { return *line }}) {
					return
				}
			}
		}
	}, err
}

// has reports whether the audit line contains text. If only some entries of l.Changes contain it, has removes the others.
func (l *AuditLine) has(text string) bool {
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
