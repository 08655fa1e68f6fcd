package log

// Deprecated: Use UnattributedCorruption.
func (l *Log) Damaged() error { return l.UnattributedCorruption() }
