package stream

import "slices"

// maxQueriedIDs is the number of publishers that a connection can have.
const maxQueriedIDs = 256

// queriedIDs holds the latest publishing IDs that a connection has queried for references that it has not declared, oldest first.
//
// The Go client queries before it declares, and only the declaration fences a lost connection. If that connection stores entries in
// between, the client would number new messages with IDs that are already taken. The declaration must then fail.
type queriedIDs []queriedID

type queriedID struct {
	stream, reference string
	id                uint64
}

func (q queriedIDs) index(stream, reference string) int {
	return slices.IndexFunc(q, func(e queriedID) bool { return e.stream == stream && e.reference == reference })
}

func (q *queriedIDs) remember(stream, reference string, id uint64) {
	q.forget(stream, reference)
	if len(*q) == maxQueriedIDs {
		*q = slices.Delete(*q, 0, 1)
	}
	*q = append(*q, queriedID{stream, reference, id})
}

func (q *queriedIDs) forget(stream, reference string) {
	if i := q.index(stream, reference); i >= 0 {
		*q = slices.Delete(*q, i, i+1)
	}
}

// below reports whether the connection has queried a lower ID than the given one.
func (q queriedIDs) below(stream, reference string, id uint64) bool {
	i := q.index(stream, reference)
	return i >= 0 && q[i].id < id
}
