package listener

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/xmaps"
)

// handshakeLimiter limits the number of pending logins, each of which holds a slot. Further clients wait in the kernel's accept queue
// instead of being refused, so a reconnect storm is admitted as fast as logins complete. If clients are waiting and too few logins
// complete, the limiter evicts an idle client from the address that holds the most slots.
type handshakeLimiter struct {
	slots       chan struct{}
	penalties   chan struct{} // semaphore for clients that have released their slot during a failed-login penalty
	perAddress  int           // maximum pending logins per address; unlimited if negative
	idleTimeout time.Duration // idle time after which a client may be evicted to free its slot
	logger      *slog.Logger

	mu       sync.Mutex
	held     map[*slot]struct{}
	logins   []time.Time    // times of the latest logins; the length is limited to the number of slots
	pending  map[string]int // number of pending logins per address; unused if perAddress is negative
	warnedAt time.Time
}

// slot represents one pending login in the handshakeLimiter.
type slot struct {
	limiter *handshakeLimiter
	socket  net.Conn

	// Guarded by the limiter's mu.
	address string
	since   time.Time // when the login last advanced
	turn    turn
	counted bool // included in the limiter's pending counts

	freed sync.Once
}

// turn says whether a pending login is waiting for the client or for this node.
type turn bool

const (
	clientTurn turn = false
	serverTurn turn = true
)

// fullWarningInterval is the minimum interval between warnings that all slots are taken.
const fullWarningInterval = 10 * time.Second

func newHandshakeLimiter(cfg *Config) *handshakeLimiter {
	return &handshakeLimiter{
		slots: make(chan struct{}, cfg.MaxHandshakes), penalties: make(chan struct{}, 1+cfg.MaxHandshakes/4),
		perAddress: cfg.MaxHandshakesPerAddress, idleTimeout: cfg.HandshakeTimeout / 4, logger: cfg.Logger,
		held: make(map[*slot]struct{}), pending: make(map[string]int),
	}
}

// acquire waits for a slot. It returns nil if ctx ends first.
func (l *handshakeLimiter) acquire(ctx context.Context, socket net.Conn) *slot {
	for {
		select {
		case l.slots <- struct{}{}:
			return l.newSlot(socket)
		default:
		}
		select {
		case l.slots <- struct{}{}:
			return l.newSlot(socket)
		case <-time.After(l.evictIdle()):
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *handshakeLimiter) newSlot(socket net.Conn) *slot {
	s := &slot{limiter: l, socket: socket, address: addressKey(socket.RemoteAddr()), since: time.Now(), turn: serverTurn}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held[s] = struct{}{}
	return s
}

// setTurn records which side must act next, and restarts the idle time.
func (s *slot) setTurn(t turn) {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.since, s.turn = time.Now(), t
}

// trackedConn counts a client as idle only while the server is waiting in Read. During a reconnect storm, the server's TLS computation
// between reads is slow. If that time counted as idle, clients would be evicted for the server's own delay.
type trackedConn struct {
	net.Conn
	slot *slot // nil after the TLS handshake
}

func (s *slot) trackReads(nc net.Conn) *trackedConn { return &trackedConn{nc, s} }

func (t *trackedConn) Read(b []byte) (int, error) {
	if t.slot != nil {
		t.slot.setTurn(clientTurn)
		defer t.slot.setTurn(serverTurn)
	}
	return t.Conn.Read(b)
}

// admit records the client's real address, which may come from a PROXY header. It returns false
// if that address has too many pending logins.
func (s *slot) admit(client net.Addr) bool {
	l := s.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	s.address = addressKey(client)
	if l.perAddress < 0 {
		return true
	}
	if l.pending[s.address] >= l.perAddress {
		return false
	}
	l.pending[s.address]++
	s.counted = true
	return true
}

// loggedIn records a login and releases the slot.
func (s *slot) loggedIn() {
	l := s.limiter
	l.mu.Lock()
	l.logins = append(l.logins, time.Now())
	l.logins = l.logins[max(0, len(l.logins)-cap(l.slots)):]
	l.mu.Unlock()
	s.release()
}

// release frees the slot, and is idempotent. The address's count of pending logins is decremented first. In the other order, the next
// client from that address could take the slot and be refused by a count that still includes this client.
func (s *slot) release() {
	l := s.limiter
	l.mu.Lock()
	if s.counted {
		s.counted = false
		xmaps.Add(&l.pending, s.address, -1)
	}
	l.mu.Unlock()
	s.free()
}

func (s *slot) free() {
	s.freed.Do(func() {
		s.limiter.mu.Lock()
		delete(s.limiter.held, s)
		s.limiter.mu.Unlock()
		<-s.limiter.slots
	})
}

// beginPenalty frees the slot during the delay after a failed login. If too many clients are already being delayed, the client keeps its
// slot instead. Further failures then use up the slots, which bounds the rate of password guesses.
func (s *slot) beginPenalty() (end func()) {
	select {
	case s.limiter.penalties <- struct{}{}:
		s.free()
		return func() { <-s.limiter.penalties }
	default:
		return func() {}
	}
}

// evictIdle tries to disconnect one client and returns the delay before the next attempt. It picks the longest-idle connection of the
// address with the most slots. That connection must have been idle for l.idleTimeout.
//
// If the number of recent successful logins is at least the number of idle clients, slots are being freed fast enough and nothing is
// evicted. Failed logins do not count, so an attacker without credentials cannot use this rule to avoid eviction.
func (l *handshakeLimiter) evictIdle() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.warnedAt) >= fullWarningInterval {
		l.warnedAt = now
		l.logger.Warn("too many pending logins; new connections must wait", "clients", len(l.held))
	}
	byAddress := make(map[string]int)
	most, idle := 0, 0
	for s := range l.held {
		if s.turn == clientTurn {
			byAddress[s.address]++
			most = max(most, byAddress[s.address])
			if now.Sub(s.since) >= l.idleTimeout {
				idle++
			}
		}
	}
	var oldest *slot
	for s := range l.held {
		if s.turn == clientTurn && byAddress[s.address] == most && (oldest == nil || s.since.Before(oldest.since)) {
			oldest = s
		}
	}
	if oldest == nil { // slots are being freed, or all clients are waiting for this node
		return l.idleTimeout
	}
	if left := l.idleTimeout - now.Sub(oldest.since); left > 0 {
		return min(left, l.idleTimeout)
	}
	l.logins = slices.DeleteFunc(l.logins, func(t time.Time) bool { return now.Sub(t) >= l.idleTimeout })
	if idle <= len(l.logins) {
		return l.idleTimeout - now.Sub(l.logins[0])
	}
	if hasUnreadInput(oldest.socket) { // the client is not idle, because this node has yet to read its input
		oldest.since = now
		return 0
	}
	oldest.socket.Close()
	delete(l.held, oldest)
	return l.idleTimeout
}

func hasUnreadInput(socket net.Conn) bool { return inspect(socket, readable) }

// addressKey returns the key for per-address limits: an IPv4 address or an IPv6 /64 prefix. One client may control a whole /64.
func addressKey(a net.Addr) string {
	p, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return a.String()
	}
	ip := p.Addr().Unmap()
	if ip.Is6() {
		if net64, err := ip.WithZone("").Prefix(64); err == nil {
			return net64.String()
		}
	}
	return ip.String()
}
