package management

import "sync"

// The first importLines changes of an import get their own lines in the audit list. Later changes share
// lines of about sharedBytes, so that one import cannot evict all other lines.
const (
	importLines = 200
	sharedBytes = 4 << 10
)

// importAudit audits the changes of one import.
type importAudit struct {
	server *Server
	caller *Caller

	mu     sync.Mutex
	lines  int                   // changes that got their own lines
	shared map[string]*auditLine // unfinished shared lines, by event
}

// add logs a change and adds it to the audit list.
func (a *importAudit) add(what string, attrs ...any) {
	line := a.server.line(a.server.logger, a.caller.name(), a.caller.From, what, attrs)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lines < importLines {
		a.lines++
		a.server.changes.add(line)
		return
	}
	to := a.shared[what]
	if to == nil {
		to = &auditLine{At: line.At, Who: line.Who, From: line.From, What: what, Details: map[string]string{}, Node: line.Node}
		a.shared[what] = to
	}
	to.Changes, to.bytes = append(to.Changes, line.Details), to.bytes+line.bytes
	if to.bytes >= sharedBytes {
		a.server.changes.add(*to)
		delete(a.shared, what)
	}
}

// flush adds the unfinished shared lines to the audit list.
func (a *importAudit) flush() {
	for _, what := range sortedKeys(a.shared) {
		a.server.changes.add(*a.shared[what])
	}
}
