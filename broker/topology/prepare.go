package topology

// maxInPlace is the number of queues up to which Apply updates an index in place. For more, Prepare updates a copy, and Apply swaps it in.
const maxInPlace = 1024

// worthCopying reports whether Prepare should make some changes in a copy of an index with the given size, and counts the copy as Work.
// A copy must not cost much more than the changes.
func (t *Topology) worthCopying(changes, size int) bool {
	const maxSizePerChange = 8
	if changes <= max(maxInPlace, size/maxSizePerChange) {
		return false
	}
	t.work += uint64(size)
	return true
}

// Prepare does the slow part of an encoded command in advance, so that Apply holds the caller's exclusive lock only briefly. It reports
// whether the command has such a part, as the change of a policy and the deletion of a vhost have. Prepare may run concurrently with reads,
// but not with itself or with a change. It never affects a result, even if other commands come first or the command is never applied.
func (t *Topology) Prepare(encoded []byte) bool {
	t.deletion = nil // its command was not applied, and its copies are large
	if len(encoded) < 2 || (encoded[1] != kindSetPolicy && encoded[1] != kindClearPolicy && encoded[1] != kindDeleteVHost) {
		return false
	}
	c, err := DecodeCommand(encoded)
	if err != nil {
		return false // the caller gets the error when it decodes the command for Apply
	}
	if deletion, ok := c.(DeleteVHost); ok {
		return t.prepareDeletion(deletion)
	}
	return t.preparePolicy(c)
}

// Work returns the work that commands have done by examining objects. One unit is about the cost of examining one queue.
// Snapshots omit this number, so only values from the same Topology are comparable. Work must not run concurrently with Prepare.
func (t *Topology) Work() uint64 { return t.work }
