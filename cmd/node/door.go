package node

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
)

// door is a listener that can be shut for a while: whoever knocks then is refused by the
// machine, as if nothing ran here.
type door struct {
	addrs  []net.Addr
	listen func(addr string) (net.Listener, error)

	mu      sync.Mutex
	ln      net.Listener  // nil while it is shut
	changed chan struct{} // closed and replaced when ln changes
	closed  bool
}

// openDoor listens at one address, or at several that are separated by commas.
func openDoor(addrs string, listen func(addr string) (net.Listener, error)) (*door, error) {
	ln, at, err := listenAll(strings.Split(addrs, ","), listen)
	if err != nil {
		return nil, err
	}
	return &door{addrs: at, listen: listen, ln: ln, changed: make(chan struct{})}, nil
}

// walledUp is a door that nobody ever comes through, as the way in is another one.
func walledUp(other *door) *door {
	return &door{addrs: other.addrs, changed: make(chan struct{})}
}

// isWall tells whether the door was never one.
func (d *door) isWall() bool { return d.listen == nil }

// Addr is where it listens, also while it is shut: the first address of several.
func (d *door) Addr() net.Addr { return d.addrs[0] }

// Accept waits while the door is shut.
func (d *door) Accept() (net.Conn, error) {
	for {
		d.mu.Lock()
		ln, changed, closed := d.ln, d.changed, d.closed
		d.mu.Unlock()
		switch {
		case closed:
			return nil, net.ErrClosed
		case ln == nil:
			<-changed
			continue
		}
		conn, err := ln.Accept()
		if err == nil {
			return conn, nil
		}
		d.mu.Lock()
		same := d.ln == ln && !d.closed
		d.mu.Unlock()
		if same {
			return nil, err
		}
	}
}

// Shut refuses whoever comes from now on.
func (d *door) Shut() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ln == nil {
		return nil
	}
	return d.change(nil)
}

// Open lets clients in again.
func (d *door) Open() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ln != nil || d.closed || d.isWall() {
		return nil
	}
	again := make([]string, len(d.addrs))
	for i, addr := range d.addrs {
		again[i] = addr.String()
	}
	ln, _, err := listenAll(again, d.listen)
	if err != nil {
		return fmt.Errorf("reopen the listener: %w", err)
	}
	return d.change(ln)
}

// Close ends it for good.
func (d *door) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return net.ErrClosed
	}
	d.closed = true
	return d.change(nil)
}

// change replaces the listener. The caller holds mu.
func (d *door) change(ln net.Listener) (err error) {
	if d.ln != nil {
		err = d.ln.Close()
	}
	d.ln = ln
	close(d.changed)
	d.changed = make(chan struct{})
	if errors.Is(err, net.ErrClosed) {
		err = nil
	}
	return err
}
