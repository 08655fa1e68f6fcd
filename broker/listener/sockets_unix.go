//go:build unix

package listener

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/internal/optional"
)

// SocketOptions are RabbitMQ's tcp_listen_options. A zero value keeps the kernel's default.
type SocketOptions struct {
	Backlog                   int // length of the accept queue
	SendBuffer, ReceiveBuffer int // bytes per connection
}

// Wrap returns a function that calls listen and applies the options to the new listener.
func (s SocketOptions) Wrap(listen func(addr string) (net.Listener, error)) func(addr string) (net.Listener, error) {
	return func(addr string) (net.Listener, error) {
		ln, err := listen(addr)
		if err != nil || s == (SocketOptions{}) {
			return ln, err
		}
		if err := s.set(ln); err != nil {
			return nil, errors.Join(fmt.Errorf("tcp_listen_options at %s: %w", addr, err), ln.Close())
		}
		return ln, nil
	}
}

// set configures the listening socket. Accepted sockets inherit its buffer sizes.
func (s SocketOptions) set(ln net.Listener) error {
	if moving, ok := ln.(optional.MovingListener); ok {
		return moving.ConfigureSockets(s.set)
	}
	socket, ok := ln.(syscall.Conn)
	if !ok {
		return errors.ErrUnsupported
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var setErr error
	err = raw.Control(func(fd uintptr) {
		for option, bytes := range map[int]int{unix.SO_SNDBUF: s.SendBuffer, unix.SO_RCVBUF: s.ReceiveBuffer} {
			if bytes > 0 {
				setErr = errors.Join(setErr, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, option, bytes))
			}
		}
		if s.Backlog > 0 {
			setErr = errors.Join(setErr, unix.Listen(int(fd), s.Backlog)) // a second listen only changes the backlog
		}
	})
	return errors.Join(err, setErr)
}

// readable reports whether a socket has unread data, without consuming it.
func readable(fd uintptr) bool {
	n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return err == nil && n > 0
}
