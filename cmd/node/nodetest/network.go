package nodetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
)

var errKilled = errors.New("the node was killed")

// network opens the sockets of one process, and can close them all at once.
type network struct {
	mu        sync.Mutex
	killed    bool
	listeners []*net.TCPListener
	conns     []*net.TCPConn // includes closed connections until the next pruning
	pruneAt   int
}

func (n *network) listen(address string) (net.Listener, error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	tcp := ln.(*net.TCPListener)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners = append(n.listeners, tcp)
	if n.killed {
		tcp.Close()
	}
	return &listener{TCPListener: tcp, network: n, closed: make(chan struct{})}, nil
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	if n.isKilled() {
		return nil, errKilled
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return n.track(conn.(*net.TCPConn))
}

// track records an open connection. The connection is not wrapped, so that the node can set socket options and use vectored writes.
func (n *network) track(conn *net.TCPConn) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.killed {
		return nil, errors.Join(errKilled, conn.Close())
	}
	if len(n.conns) >= n.pruneAt {
		n.conns = slices.DeleteFunc(n.conns, func(c *net.TCPConn) bool { return isClosed(c) })
		n.pruneAt = 2*len(n.conns) + 64
	}
	n.conns = append(n.conns, conn)
	return conn, nil
}

func isClosed(socket syscall.Conn) bool {
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// disconnect closes all sockets, and prevents new ones. Close fails only for the sockets that the node has already closed.
func (n *network) disconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.killed = true
	for _, ln := range n.listeners {
		ln.Close()
	}
	for _, conn := range n.conns {
		conn.Close()
	}
	n.listeners, n.conns = nil, nil
}

func (n *network) isKilled() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.killed
}

// listener hides a disconnection from the node. If Accept failed, the node would exit without releasing its data directory.
type listener struct {
	*net.TCPListener
	network *network
	once    sync.Once
	closed  chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	tcp, err := l.AcceptTCP()
	var conn net.Conn
	if err == nil {
		conn, err = l.network.track(tcp)
	}
	if err != nil && l.network.isKilled() {
		<-l.closed
		return nil, net.ErrClosed
	}
	return conn, err
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	err := l.TCPListener.Close()
	if l.network.isKilled() {
		return nil
	}
	return err
}

// reservedPorts keeps the kernel from assigning a node's ports to other sockets while the node is down. Each reservation is a socket that is
// bound but does not listen. On Linux, the node can listen on the same port, and connections are refused while it does not. Other systems do
// not allow that, so there a reservation only finds a port that is free at the moment.
type reservedPorts struct{ sockets []int }

// reserve returns a free address on loopback.
func (r *reservedPorts) reserve() (string, error) {
	syscall.ForkLock.RLock()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	r.sockets = append(r.sockets, socket)
	port, err := bindFreePort(socket)
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	if runtime.GOOS != "linux" {
		err = r.release()
	}
	return "127.0.0.1:" + strconv.Itoa(port), err
}

func bindFreePort(socket int) (int, error) {
	if err := syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, err
	}
	// The option is set after the bind, so that the kernel does not choose a port that another reservation holds.
	if err := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return 0, err
	}
	address, err := syscall.Getsockname(socket)
	if err != nil {
		return 0, err
	}
	return address.(*syscall.SockaddrInet4).Port, nil
}

func (r *reservedPorts) release() (err error) {
	for _, socket := range r.sockets {
		err = errors.Join(err, syscall.Close(socket))
	}
	r.sockets = nil
	return err
}
