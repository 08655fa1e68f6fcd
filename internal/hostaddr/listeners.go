package hostaddr

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/warrenmq/warren/internal/optional"
)

// Listeners opens a node's TCP listeners. A listener on a host name moves when the name's address changes. A listener on an IP address
// never moves, because the operator may have chosen it to keep other networks out.
type Listeners struct {
	Machine Machine
	Open    func(addr string) (net.Listener, error)
	// OtherGone, if set, returns further addresses for Gone, such as the advertised one.
	OtherGone func() []string
	Logger    *slog.Logger

	mu    sync.Mutex
	hosts map[string]*Host       // by the configured host
	named map[liveAddr]*listener // closed listeners stay, so that they can be reopened
}

// Listen opens a listener. Given the current address of a closed listener on a host name, it returns one that follows that name again.
func (ls *Listeners) Listen(addr string) (net.Listener, error) {
	socket, err := ls.Open(addr)
	if err != nil {
		return nil, err
	}
	name, bound, ok := specific(addr, socket)
	if !ok {
		return socket, nil
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.hosts == nil {
		ls.hosts, ls.named = make(map[string]*Host), make(map[liveAddr]*listener)
	}
	for at := range ls.named {
		if at.String() == addr {
			name = at.host.name
		}
	}
	if ls.hosts[name] == nil {
		ls.hosts[name] = ls.Machine.hostAt(name, bound.Addr())
	}
	at := liveAddr{ls.hosts[name], bound.Port()}
	if at.host.Name() == "" {
		return socket, nil
	}
	ls.named[at] = &listener{at: at, socket: socket}
	return ls.named[at], nil
}

// specific returns the configured host and the bound address of a socket, if that address can change or disappear.
func specific(addr string, socket net.Listener) (host string, bound netip.AddrPort, ok bool) {
	host, _, splitErr := net.SplitHostPort(addr)
	bound, err := netip.ParseAddrPort(socket.Addr().String())
	permanent := host == "" || host == "localhost" || bound.Addr().IsUnspecified()
	return host, bound, splitErr == nil && err == nil && !permanent
}

// Gone returns the IP addresses that the node still uses, although the machine no longer has them.
func (ls *Listeners) Gone() (ips []string) {
	if ls.OtherGone != nil {
		ips = ls.OtherGone()
	}
	hosts, _ := ls.all()
	for _, h := range hosts {
		if h.Gone() {
			ips = append(ips, h.IP().String())
		}
	}
	slices.Sort(ips)
	return slices.Compact(ips)
}

func (ls *Listeners) all() ([]*Host, []*listener) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return slices.Collect(maps.Values(ls.hosts)), slices.Collect(maps.Values(ls.named))
}

// Run moves the listeners and logs lost addresses until ctx ends.
func (ls *Listeners) Run(ctx context.Context) error {
	var reported []string
	for AwaitCheck(ctx, CheckInterval) {
		ls.check(ctx)
		gone := ls.Gone()
		if len(gone) > 0 && !slices.Equal(gone, reported) {
			ls.Logger.Warn("this machine no longer has an IP address that the node uses; restore the address or update its DNS record. "+
				"If --advertise or a listener names the IP address, change that setting and restart the node", "addresses", gone)
		}
		reported = gone
	}
	return nil
}

func (ls *Listeners) check(ctx context.Context) {
	hosts, named := ls.all()
	var checks sync.WaitGroup
	defer checks.Wait()
	for _, h := range hosts {
		checks.Go(func() {
			if err := h.Check(ctx); err != nil {
				ls.Logger.Debug("cannot check a listener's address; keeping it", "host", h.name, "error", err)
			}
			for _, l := range named {
				if l.at.host == h {
					l.move(ls.Open, ls.Logger)
				}
			}
		})
	}
}

// liveAddr is a net.Addr that always shows its host's current address, so callers may keep it.
type liveAddr struct {
	host *Host
	port uint16
}

func (liveAddr) Network() string  { return "tcp" }
func (a liveAddr) String() string { return netip.AddrPortFrom(a.host.IP(), a.port).String() }

// listener is a net.Listener whose socket can be replaced. Accepted connections stay open.
type listener struct {
	at liveAddr

	mu        sync.Mutex
	socket    net.Listener
	configure func(net.Listener) error // may be nil
	closed    bool
	failedAt  string // the address of the last failed move, which is logged only once
}

var _ optional.MovingListener = (*listener)(nil)

func (l *listener) Addr() net.Addr { return l.at }

func (l *listener) Accept() (net.Conn, error) {
	for {
		socket := l.current()
		if conn, err := socket.Accept(); err == nil || socket == l.current() {
			return conn, err
		}
	}
}

func (l *listener) current() net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.socket
}

func (l *listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	return l.socket.Close()
}

// ConfigureSockets calls configure for the current socket and for every later one.
func (l *listener) ConfigureSockets(configure func(net.Listener) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.configure = configure
	return configure(l.socket)
}

// move replaces the socket if the address has changed. After a failure, the old socket stays open.
func (l *listener) move(open func(string) (net.Listener, error), logger *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from, to := l.socket.Addr().String(), l.at.String()
	if l.closed || from == to {
		return
	}
	socket, err := open(to)
	if err == nil && l.configure != nil {
		if err = l.configure(socket); err != nil {
			err = errors.Join(err, socket.Close())
		}
	}
	if err != nil {
		if l.failedAt != to {
			logger.Warn("cannot move a listener to its host's new address; still trying", "host", l.at.host.name, "address", to, "error", err)
		}
		l.failedAt = to
		return
	}
	l.socket.Close()
	l.socket, l.failedAt = socket, ""
	logger.Info("listener moved to a new address", "host", l.at.host.name, "address", to, "previous_address", from)
}
