package log

// MaxEntryBytes is the largest entry that the log stores. One StoreLogs call always has room for
// entries of this size in total.
const MaxEntryBytes = maxBodyBytes

// NeedsFor is Needs for a log that must accept entries of up to entryBytes. An entry that is larger
// than a segment is allocated in addition to the spare segments.
func (l *Log) NeedsFor(entryBytes int64) int64 {
	if entryBytes <= l.cfg.SegmentBytes {
		return l.Needs()
	}
	return l.Needs() + entryBytes
}
