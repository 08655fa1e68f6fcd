package hostaddr

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// headStart is how long a lookup or a connection attempt runs before the next alternative is tried too.
	headStart = 300 * time.Millisecond
	// maxAge is how long a name's addresses are used after the last successful lookup or connection.
	maxAge = time.Hour
	// maxNames limits the remembered names. At the limit, an arbitrary one is forgotten.
	maxNames = 1024
)

// WithTimeout returns a context that is canceled after timeout, with the cause context.DeadlineExceeded. The time starts again after a name
// lookup. A timeout that suits a connection is often shorter than the resolver's failover, and would then end every attempt.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	trace := &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { timer.Reset(LookupTimeout + timeout) },
		DNSDone:  func(httptrace.DNSDoneInfo) { timer.Reset(timeout) },
	}
	return httptrace.WithClientTrace(ctx, trace), func() {
		timer.Stop()
		cancel(nil)
	}
}

// Dialer connects to hosts by name. Every dial looks the name up, but uses the previous answer while the resolver is slow or failing.
// A lookup outlives a caller that gives up, by at most LookupTimeout, so that the next attempt has its answer. The zero value is ready for use.
type Dialer struct {
	Timeout time.Duration // as for WithTimeout; 0: none
	// Control, if set, is used as net.Dialer.ControlContext.
	Control func(ctx context.Context, network, addr string, c syscall.RawConn) error

	machine Machine
	connect func(ctx context.Context, network, addr string) (net.Conn, error) // for tests

	mu    sync.Mutex
	names map[string]*answer
}

// answer is the state of one name. Dialer.mu guards it.
type answer struct {
	ips      []netip.Addr // never changed in place
	verified time.Time
	err      error         // of the last lookup
	pending  chan struct{} // closed when the running lookup ends; nil if there is none
}

// DialContext is like the method of net.Dialer.
func (d *Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	host, port, err := net.SplitHostPort(addr)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil || host == "" {
		return d.dialOne(ctx, network, addr)
	}
	a, before := d.lookUp(host)
	if len(before.ips) > 0 {
		if !wait.Within(headStart, before.pending) {
			if conn, err := d.dialAny(ctx, network, a, port); err == nil || ctx.Err() != nil {
				return conn, err
			}
		}
	}
	if err := awaitLookup(ctx, host, before); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return d.dialAny(ctx, network, a, port)
}

// lookUp starts a lookup unless one is running. It returns the name's state, and a copy from before that lookup ends.
func (d *Dialer) lookUp(host string) (*answer, answer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	a := d.entry(host)
	if time.Since(a.verified) > maxAge {
		a.ips = nil
	}
	if a.pending == nil {
		a.pending = make(chan struct{})
		go d.resolve(host, a)
	}
	return a, *a
}

func (d *Dialer) entry(host string) *answer {
	if d.names[host] == nil {
		for name := range d.names {
			if len(d.names) < maxNames {
				break
			}
			delete(d.names, name)
		}
		xmaps.Put(&d.names, host, new(answer))
	}
	return d.names[host]
}

func (d *Dialer) resolve(host string, a *answer) {
	ips, err := d.machine.Lookup(context.Background(), host)
	d.mu.Lock()
	defer d.mu.Unlock()
	if dns, ok := errors.AsType[*net.DNSError](err); err == nil || (ok && dns.IsNotFound) { // a deleted record is an answer too
		a.ips, a.verified = ips, time.Now()
	}
	close(a.pending)
	a.err, a.pending = err, nil
}

// awaitLookup waits for the running lookup. It suspends WithTimeout, unless the previous lookup failed: the caller then needs its time for
// other servers.
func awaitLookup(ctx context.Context, host string, a answer) error {
	if trace := httptrace.ContextClientTrace(ctx); a.err == nil && trace != nil && trace.DNSStart != nil && trace.DNSDone != nil {
		trace.DNSStart(httptrace.DNSStartInfo{Host: host})
		defer trace.DNSDone(httptrace.DNSDoneInfo{})
	}
	if !wait.On(ctx, a.pending) {
		cause := context.Cause(ctx)
		return &net.DNSError{Name: host, Err: cause.Error(), UnwrapErr: cause, IsTimeout: errors.Is(cause, context.DeadlineExceeded)}
	}
	return nil
}

// dialAny connects to one of a name's known addresses.
func (d *Dialer) dialAny(ctx context.Context, network string, a *answer, port string) (net.Conn, error) {
	d.mu.Lock()
	ips, err := a.ips, a.err
	d.mu.Unlock()
	if len(ips) == 0 {
		return nil, &net.OpError{Op: "dial", Net: network, Err: cmp.Or(err, context.DeadlineExceeded)}
	}
	if other := slices.IndexFunc(ips, func(ip netip.Addr) bool { return ip.Is4() != ips[0].Is4() }); other > 1 {
		ips = slices.Concat(ips[:1], ips[other:other+1], ips[1:other], ips[other+1:]) // a whole IP version may be unreachable
	}
	conn, err := d.race(ctx, network, ips, port)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		a.verified = time.Now()
	}
	return conn, err
}

// race tries the addresses in order, giving each a head start. It returns the first connection, or else the first error.
func (d *Dialer) race(ctx context.Context, network string, ips []netip.Addr, port string) (winner net.Conn, firstErr error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		mu       sync.Mutex
		attempts sync.WaitGroup
	)
	for _, ip := range ips {
		ended := make(chan struct{})
		attempts.Go(func() {
			defer close(ended)
			conn, err := d.dialOne(ctx, network, net.JoinHostPort(ip.String(), port))
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				firstErr = cmp.Or(firstErr, err)
			case winner != nil:
				conn.Close()
			default:
				winner = conn
				cancel()
			}
		})
		wait.Within(headStart, ended)
		if ctx.Err() != nil {
			break
		}
	}
	if attempts.Wait(); winner == nil {
		return nil, firstErr
	}
	return winner, nil
}

func (d *Dialer) dialOne(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.connect != nil {
		return d.connect(ctx, network, addr)
	}
	conn, err := (&net.Dialer{ControlContext: d.Control}).DialContext(ctx, network, addr)
	if op, ok := errors.AsType[*net.OpError](err); ok && errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		op.Err = context.DeadlineExceeded // see WithTimeout
	}
	return conn, err
}
