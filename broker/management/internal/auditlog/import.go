package auditlog

import (
	"sync"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

// These limits keep one import from evicting everything else from the in-memory audit list. Its first importLines changes get a line each.
// Later changes are packed into shared lines of about sharedBytes each.
const (
	importLines = 200
	sharedBytes = 4 << 10
)

// importAudit audits the changes of one import.
type importAudit struct {
	log    *Log
	caller *api.Caller

	mu     sync.Mutex
	lines  int                   // number of changes recorded on separate lines
	shared map[string]*AuditLine // unfinished shared lines, by event
}

// BeginImport starts to audit an import. The caller must call Flush at the end.
func (s *Log) BeginImport(c *api.Caller) *importAudit {
	return &importAudit{log: s, caller: c, shared: make(map[string]*AuditLine)}
}

// Add logs a change and adds it to the audit list.
func (a *importAudit) Add(what string, attrs ...any) {
	line := a.log.line(a.log.Logger, a.caller.Name(), a.caller.From, what, attrs)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lines < importLines {
		a.lines++
		a.log.changes.add(line)
		return
	}
	to := a.shared[what]
	if to == nil {
		to = &AuditLine{At: line.At, Who: line.Who, From: line.From, What: what, Details: map[string]string{}, Node: line.Node}
		a.shared[what] = to
	}
	to.Changes, to.bytes = append(to.Changes, line.Details), to.bytes+line.bytes
	if to.bytes >= sharedBytes {
		a.log.changes.add(*to)
		delete(a.shared, what)
	}
}

// Flush adds the import's remaining changes to the audit list. They are still buffered in lines that combine several changes.
func (a *importAudit) Flush() {
	for _, what := range api.SortedKeys(a.shared) {
		a.log.changes.add(*a.shared[what])
	}
}
