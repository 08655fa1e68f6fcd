package queue

// Rest returns the part of the chunk that follows the current entry, without its time.
func (c *StreamCursor) Rest() StreamChunk {
	return StreamChunk{First: c.next, Count: uint32(c.end - c.next), Data: c.data[c.stop:]}
}

// SkipTo removes the entries that end before seq from the front of the chunk. It keeps all of a sub-batch that contains seq.
func (c *StreamChunk) SkipTo(seq uint64) error {
	var cursor StreamCursor
	cursor.Reset(c)
	for c.First < seq && cursor.Advance() {
		rest := cursor.Rest()
		if rest.First > seq {
			break
		}
		c.First, c.Count, c.Data = rest.First, rest.Count, rest.Data
	}
	return cursor.Err()
}
