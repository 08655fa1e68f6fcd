package log

// MaxEntryBytes is the maximum size of an entry. A single StoreLogs call can always store entries that add up to this size.
const MaxEntryBytes = maxBodyBytes

// NeedsFor returns the free disk space that the log needs to store entries of up to entryBytes. The result is Needs, plus entryBytes if
// such an entry is larger than a segment.
func (l *Log) NeedsFor(entryBytes int64) int64 {
	if entryBytes <= l.cfg.SegmentBytes {
		return l.Needs()
	}
	return l.Needs() + entryBytes
}
