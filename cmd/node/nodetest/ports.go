package nodetest

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"syscall"
)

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
