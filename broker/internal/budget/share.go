package budget

// Socket buffers only make a connection faster, so a connection never waits for them. If it cannot get a large buffer, it works with a
// small one. The buffers are therefore not a Use. Instead, each direction has a fixed pool outside the budget.

const (
	// ShareFloor is the buffer size that every connection may use in each direction. It is also the unit in which a Share grows.
	ShareFloor = 8 << 10
	// sharePoolDivisor sets the size of each pool, as a fraction of the budget's limit.
	sharePoolDivisor = 16
)

// Direction selects a pool of socket buffers.
type Direction uint8

// The pools of socket buffers.
const (
	ReadAhead Direction = iota // input that is read before it is needed
	Responses                  // responses that the client has not read

	numDirections
)

// Share is one connection's part of a pool of socket buffers. It is not safe for concurrent use. The zero value is unlimited.
type Share struct {
	budget    *Budget
	held      int64 // bytes above ShareFloor
	direction Direction
	closed    bool
}

// Share returns an empty share. The caller must close it, or resize it to 0.
func (b *Budget) Share(d Direction) Share { return Share{budget: b, direction: d} }

// Resize makes the share cover a buffer of the given size. If the pool has no room, Resize changes nothing and returns false.
// Shrinking always succeeds.
func (s *Share) Resize(size int) bool {
	change := int64(max(size-1, 0))/ShareFloor*ShareFloor - s.held
	if change == 0 || s.budget == nil {
		return true
	}
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if change > 0 && (s.closed || b.shared[s.direction]+change > b.limit/sharePoolDivisor) {
		return false
	}
	b.shared[s.direction] += change
	s.held += change
	return true
}

// Close empties the share and keeps it from growing again.
func (s *Share) Close() {
	s.Resize(0)
	s.closed = true
}
