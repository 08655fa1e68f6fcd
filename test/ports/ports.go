// Package ports finds addresses that tests can have nodes listen on, on every system.
package ports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
)

// Ports lie below the range from which the kernel takes the ports of outgoing
// connections: else one of those could sit on a killed node's port.
const (
	firstPort = 20000
	lastPort  = 31999
)

// This process takes one port after the other, from a place of its own: an address that nobody listens on yet
// must not be given to two nodes.
var (
	begin     = rand.Uint32N(lastPort - firstPort)
	handedOut atomic.Uint32
)

// Address finds a loopback address that is free for TCP and UDP, and that it has not returned before.
// Other test processes do not get the address while this process runs.
func Address() (string, error) {
	for range lastPort - firstPort {
		port := firstPort + int((begin+handedOut.Add(1))%(lastPort-firstPort))
		reserved, err := reserve(port)
		if err != nil {
			return "", err
		}
		if addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port)); reserved && free(addr) {
			return addr, nil
		}
	}
	return "", errors.New("no free port on 127.0.0.1")
}

// Offset finds what can be added to all these ports so that they are free.
func Offset(ports ...int) (int, error) {
	room := firstPort - slices.Max(ports) // the others are for Address
	for range 200 {
		offset := rand.IntN(room)
		if !slices.ContainsFunc(ports, func(p int) bool { return !free(net.JoinHostPort("127.0.0.1", strconv.Itoa(p+offset))) }) {
			return offset, nil
		}
	}
	return 0, errors.New("no offset at which all ports are free on 127.0.0.1")
}

// Addresses finds n of them.
func Addresses(n int) ([]string, error) {
	found := make([]string, n)
	for i := range found {
		var err error
		if found[i], err = Address(); err != nil {
			return nil, fmt.Errorf("%d of %d addresses: %w", i, n, err)
		}
	}
	return found, nil
}

func free(addr string) bool {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	p.Close()
	return true
}
