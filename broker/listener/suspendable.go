package listener

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/internal/xslices"
)

// Suspendable is a net.Listener on one or more addresses. While it is suspended, its sockets are
// closed, so the kernel refuses new connections.
type Suspendable struct {
	listen   func(addr string) (net.Listener, error)
	first    net.Addr
	addrs    []net.Addr
	start    sync.Once
	accepted chan acceptResult
	done     chan struct{} // closed by Close

	mu      sync.Mutex
	changed sync.Cond      // signaled when s.open or s.closed changes
	open    []net.Listener // one per address; nil while suspended
	closed  bool
}

type acceptResult struct {
	conn net.Conn
	err  error
}

// Listen listens on all of the comma-separated addresses. If one address fails, no socket stays open. Resume calls the listen function
// again to reopen the sockets.
func Listen(addrs string, listen func(addr string) (net.Listener, error)) (*Suspendable, error) {
	open, err := listenAll(strings.Split(addrs, ","), listen)
	if err != nil {
		return nil, err
	}
	s := Placeholder(open[0].Addr())
	s.listen, s.open = listen, open
	s.addrs = xslices.Map(open, net.Listener.Addr)
	return s, nil
}

// Placeholder returns a listener that has no sockets, and whose Addr is addr.
func Placeholder(addr net.Addr) *Suspendable {
	s := &Suspendable{first: addr, accepted: make(chan acceptResult), done: make(chan struct{})}
	s.changed.L = &s.mu
	return s
}

func listenAll(addrs []string, listen func(addr string) (net.Listener, error)) (open []net.Listener, err error) {
	for _, addr := range addrs {
		ln, err := listen(addr)
		if err != nil {
			return nil, errors.Join(err, closeAll(open))
		}
		open = append(open, ln)
	}
	return open, nil
}

func closeAll(open []net.Listener) (errs error) {
	for _, ln := range open {
		if err := ln.Close(); !errors.Is(err, net.ErrClosed) {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

// Addr returns the first address, even while the listener is suspended.
func (s *Suspendable) Addr() net.Addr { return s.first }

// Addrs returns all addresses, even while the listener is suspended.
func (s *Suspendable) Addrs() []net.Addr { return s.addrs }

// Accept returns the next connection on any of the addresses. While the listener is suspended, it blocks instead of failing.
func (s *Suspendable) Accept() (net.Conn, error) {
	s.start.Do(func() {
		for i := range s.addrs {
			go s.forward(i)
		}
	})
	select {
	case r := <-s.accepted:
		return r.conn, r.err
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// forward passes the connections of one address to Accept until the listener is closed.
func (s *Suspendable) forward(i int) {
	for ln := s.awaitOpen(i); ln != nil; ln = s.awaitOpen(i) {
		conn, err := ln.Accept()
		if err != nil && !s.isOpen(ln) {
			continue
		}
		select {
		case s.accepted <- acceptResult{conn, err}:
		case <-s.done:
			if err == nil {
				conn.Close()
			}
		}
	}
}

// awaitOpen waits until the socket for address i is open, and returns it. It returns nil after Close.
func (s *Suspendable) awaitOpen(i int) net.Listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.open == nil {
		if s.closed {
			return nil
		}
		s.changed.Wait()
	}
	return s.open[i]
}

func (s *Suspendable) isOpen(ln net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.open, ln)
}

// Suspend closes the sockets. It is idempotent.
func (s *Suspendable) Suspend() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replace(nil)
}

// Resume listens on the same addresses again. It does nothing unless the listener is suspended.
func (s *Suspendable) Resume() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open != nil || s.closed {
		return nil
	}
	addrs := xslices.Map(s.addrs, func(addr net.Addr) string { return addr.String() })
	open, err := listenAll(addrs, s.listen)
	if err != nil {
		return fmt.Errorf("reopen the listener: %w", err)
	}
	return s.replace(open)
}

// Close closes the listener permanently.
func (s *Suspendable) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return net.ErrClosed
	}
	s.closed = true
	close(s.done)
	return s.replace(nil)
}

// replace closes the current sockets and installs new ones. The caller holds mu.
func (s *Suspendable) replace(open []net.Listener) error {
	err := closeAll(s.open)
	s.open = open
	s.changed.Broadcast()
	return err
}
