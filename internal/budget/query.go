package budget

// QueryBatchBytes is the memory for the part of a long response that is being built. The rest of the response must not be in memory.
const QueryBatchBytes = 4 << 20

// QueryBytes estimates the memory of a query that visits all objects of the node, such as a listing or a per-object scrape. Such a query
// keeps a small record of each object, so its memory is a fraction of what the objects use.
func (b *Budget) QueryBytes() int64 {
	s := b.Status()
	return QueryBatchBytes + s.Uses[Definitions].Bytes/4 + s.Uses[Connections].Bytes/8
}
