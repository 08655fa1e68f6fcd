package budget

import "github.com/warrenmq/warren/internal/xmaps"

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

// sharePool counts the bytes in one pool of socket buffers.
type sharePool struct {
	total   int64
	byVHost map[string]int64
}

func (p *sharePool) add(vhost string, n int64) {
	p.total += n
	xmaps.Add(&p.byVHost, vhost, n)
}

// hasRoom reports whether a virtual host may take n more bytes. It may hold half of the space that the other virtual hosts leave free.
func (p *sharePool) hasRoom(vhost string, n, poolSize int64) bool {
	own := p.byVHost[vhost]
	others := p.total - own
	return own+n <= (poolSize-others)/2
}

// Share is one connection's part of a pool of socket buffers. It is not safe for concurrent use. The zero value is unlimited.
type Share struct {
	budget    *Budget
	vhost     func() string
	chargedTo string // the virtual host that the held bytes count toward
	held      int64  // bytes above ShareFloor
	direction Direction
	closed    bool
}

// Share returns an empty share. The caller must close it, or resize it to 0.
// The virtual host is passed as a function, because a connection has buffers before it selects a virtual host.
func (b *Budget) Share(d Direction, vhost func() string) Share {
	return Share{budget: b, direction: d, vhost: vhost}
}

// Resize makes the share cover a buffer of the given size. If the pool has no room, Resize changes nothing and returns false.
// Shrinking always succeeds.
func (s *Share) Resize(size int) bool {
	change := int64(max(size-1, 0))/ShareFloor*ShareFloor - s.held
	if change == 0 || s.budget == nil {
		return true
	}
	b, vhost := s.budget, s.vhost()
	b.mu.Lock()
	defer b.mu.Unlock()
	p := &b.shared[s.direction]
	if vhost != s.chargedTo {
		p.add(s.chargedTo, -s.held)
		p.add(vhost, s.held)
		s.chargedTo = vhost
	}
	if change > 0 && (s.closed || !p.hasRoom(vhost, change, b.limit/sharePoolDivisor)) {
		return false
	}
	p.add(vhost, change)
	s.held += change
	return true
}

// Close empties the share and keeps it from growing again.
func (s *Share) Close() {
	s.Resize(0)
	s.closed = true
}
