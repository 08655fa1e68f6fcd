package log

// MaxEntryBytes is the maximum size of an entry. A single StoreLogs call can always store entries that add up to this size.
const MaxEntryBytes = maxBodyBytes

// NeedsFor is like Needs, but allows for entries of up to entryBytes. An entry larger than a segment needs extra disk space beyond the
// spare segments.
func (l *Log) NeedsFor(entryBytes int64) int64 {
	if entryBytes <= l.cfg.SegmentBytes {
		return l.Needs()
	}
	return l.Needs() + entryBytes
}
