package connection

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// lobby is where clients are until they have logged in. It holds so many; the others
// wait outside, in the kernel's queue. So a storm of clients that come back is let in as
// fast as they log in, and none of them is turned away. Who does nothing with his place
// gives it up when others want one and too few log in: first of all those of the origin
// that has taken most.
type lobby struct {
	places   chan struct{}
	aside    chan struct{} // taken by those who left their place to wait for the end of a penalty
	perOne   int           // clients of one origin that are not logged in; < 0: any number
	patience time.Duration // how long a client may do nothing with a place that others want
	logger   *slog.Logger

	mu      sync.Mutex
	inside  map[*place]struct{}
	logins  []time.Time    // when clients logged in: the last ones, as many as there are places
	waiting map[string]int // clients that are not logged in, by origin, where perOne bounds them
	said    time.Time      // when a full lobby was logged last
}

// place is a client's in the lobby.
type place struct {
	lobby  *lobby
	nc     net.Conn
	origin string    // under the lobby's mu
	since  time.Time // when the client last got on with its login; under the lobby's mu
	waits  bool      // for this node, which has its word; likewise
	one    bool      // of waiting; likewise
	given  sync.Once // back
}

// saidSeldom is how often a full lobby is logged.
const saidSeldom = 10 * time.Second

func newLobby(cfg *Config) *lobby {
	return &lobby{
		places: make(chan struct{}, cfg.MaxHandshakes), aside: make(chan struct{}, 1+cfg.MaxHandshakes/4),
		perOne: cfg.MaxHandshakesPerAddress, patience: cfg.HandshakeTimeout / 4, logger: cfg.Logger,
		inside: make(map[*place]struct{}), waiting: make(map[string]int),
	}
}

// enter takes a place for nc, and waits for one until ctx ends: then it returns nil.
func (l *lobby) enter(ctx context.Context, nc net.Conn) *place {
	for {
		select {
		case l.places <- struct{}{}:
			return l.welcome(nc)
		default:
		}
		pause := time.NewTimer(l.makeRoom())
		select {
		case l.places <- struct{}{}:
			pause.Stop()
			return l.welcome(nc)
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return nil
		}
	}
}

func (l *lobby) welcome(nc net.Conn) *place {
	p := &place{lobby: l, nc: nc, origin: origin(nc.RemoteAddr()), since: time.Now(), waits: true}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inside[p] = struct{}{}
	return p
}

// advance notes that the client has done the next of the few steps to its login, the first time
// that this node begins to serve it: a storm makes each of them slow.
func (p *place) advance() { p.note(false) }

// wait notes that it is the client now who waits, until the next advance.
func (p *place) wait() { p.note(true) }

func (p *place) note(waits bool) {
	p.lobby.mu.Lock()
	defer p.lobby.mu.Unlock()
	p.since, p.waits = time.Now(), waits
}

// turns is a client's socket that notes whose turn it is: while this node reads, the client's. Between the reads of
// a TLS handshake there is much to compute, which takes long in a storm.
type turns struct {
	net.Conn
	place atomic.Pointer[place] // nil: it is noted no more
}

func (p *place) turns(nc net.Conn) *turns {
	t := &turns{Conn: nc}
	t.place.Store(p)
	return t
}

func (t *turns) Read(b []byte) (int, error) {
	p := t.place.Load()
	if p == nil {
		return t.Conn.Read(b)
	}
	p.advance()
	defer p.wait()
	return t.Conn.Read(b)
}

// admit notes where the client is in truth, which a proxy may have told by now. It refuses one
// too many of there.
func (p *place) admit(client net.Addr) bool {
	l := p.lobby
	l.mu.Lock()
	defer l.mu.Unlock()
	p.origin = origin(client)
	if l.perOne < 0 {
		return true
	}
	if l.waiting[p.origin] >= l.perOne {
		return false
	}
	l.waiting[p.origin]++
	p.one = true
	return true
}

// loggedIn is leave for who has logged in.
func (p *place) loggedIn() {
	l := p.lobby
	l.mu.Lock()
	l.logins = append(l.logins, time.Now())
	l.logins = l.logins[max(0, len(l.logins)-cap(l.places)):]
	l.mu.Unlock()
	p.leave()
}

// leave is for who has logged in, or is gone. Further calls do nothing. First the client counts no more for its
// address: else the next one from there, who gets the place, could be refused.
func (p *place) leave() {
	p.forget()
	p.giveBack()
}

func (p *place) forget() {
	l := p.lobby
	l.mu.Lock()
	defer l.mu.Unlock()
	if !p.one {
		return
	}
	p.one = false
	if l.waiting[p.origin]--; l.waiting[p.origin] == 0 {
		delete(l.waiting, p.origin)
	}
}

func (p *place) giveBack() {
	p.given.Do(func() {
		p.lobby.mu.Lock()
		delete(p.lobby.inside, p)
		p.lobby.mu.Unlock()
		<-p.lobby.places
	})
}

// stepAside gives the place to others while the client waits for the end of a penalty, which back
// says. Where too many do that already it keeps the place: who guesses in a storm slows that, too.
func (p *place) stepAside() (back func()) {
	select {
	case p.lobby.aside <- struct{}{}:
		p.giveBack()
		return func() { <-p.lobby.aside }
	default:
		return func() {}
	}
}

// makeRoom closes the connection that has done nothing for longest of the origin that has
// most, or says how long that may take yet. Nobody loses his place while at least as many clients
// log in, which strangers cannot feign, as could lose theirs: then places come free by themselves.
func (l *lobby) makeRoom() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.said) >= saidSeldom {
		l.said = now
		l.logger.Warn("too many pending logins; new connections must wait", "clients", len(l.inside))
	}
	held := make(map[string]int)
	most, late := 0, 0
	for p := range l.inside {
		if !p.waits {
			held[p.origin]++
			most = max(most, held[p.origin])
			if now.Sub(p.since) >= l.patience {
				late++
			}
		}
	}
	var oldest *place
	for p := range l.inside {
		if !p.waits && held[p.origin] == most && (oldest == nil || p.since.Before(oldest.since)) {
			oldest = p
		}
	}
	if oldest == nil { // places are being given back, or all wait for this node
		return l.patience
	}
	if left := l.patience - now.Sub(oldest.since); left > 0 {
		return min(left, l.patience)
	}
	l.logins = slices.DeleteFunc(l.logins, func(t time.Time) bool { return now.Sub(t) >= l.patience })
	if late <= len(l.logins) {
		return l.patience - now.Sub(l.logins[0])
	}
	if unread(oldest.nc) {
		oldest.since = now
		return 0
	}
	oldest.nc.Close()
	delete(l.inside, oldest)
	return l.patience
}

// unread tells whether a client has sent what this node has not read yet: then it is not the client
// who is slow.
func unread(nc net.Conn) (waits bool) {
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) { waits = readable(fd) })
	return waits && err == nil
}

// origin is what one client has of addresses: one of version 4, a /64 of version 6.
func origin(a net.Addr) string {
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
