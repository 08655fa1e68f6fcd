package management

// importLines is how many changes of one import have lines of their own in the audit's list. Those
// that follow share lines of some sharedBytes, for an import must not push out all others.
const (
	importLines = 200
	sharedBytes = 4 << 10
)

// changed writes who changed what. The log has a line for each change.
func (i *importer) changed(what string, attrs ...any) {
	line := i.line(i.logger, i.caller.name(), i.caller.From, what, attrs)
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.alone < importLines {
		i.alone++
		i.changes.add(line)
		return
	}
	to := i.shared[what]
	if to == nil {
		to = &auditLine{At: line.At, Who: line.Who, From: line.From, What: what, Details: map[string]string{}, Node: line.Node}
		i.shared[what] = to
	}
	to.Changes, to.bytes = append(to.Changes, line.Details), to.bytes+line.bytes
	if to.bytes >= sharedBytes {
		i.changes.add(*to)
		delete(i.shared, what)
	}
}

// rememberShared puts the lines that still had room into the audit's list.
func (i *importer) rememberShared() {
	for _, what := range sortedKeys(i.shared) {
		i.changes.add(*i.shared[what])
	}
}
