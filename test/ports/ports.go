// Package ports finds free listen addresses for tests, on any operating system.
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

// Test ports are below the kernel's ephemeral range, so that an outgoing connection cannot take a node's port while the node is down.
const (
	firstPort = 20000
	lastPort  = 31999
)

// Each process allocates ports sequentially, from its own starting point. Picking any free port could return the same port twice, because a
// port looks free until its node binds it.
var (
	begin     = rand.Uint32N(lastPort - firstPort)
	handedOut atomic.Uint32
)

// Address returns a loopback address that is free for both TCP and UDP. It never returns the same address twice. The address is also
// reserved against other test processes until this process exits.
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

// Offset returns an offset such that port+offset is free for each of the given ports. Like Address, it reserves these ports against other
// test processes.
func Offset(ports ...int) (int, error) {
	room := firstPort - slices.Max(ports) // higher ports are reserved for Address
search:
	for range 200 {
		offset := rand.IntN(room)
		for _, port := range ports {
			reserved, err := reserve(port + offset)
			if err != nil {
				return 0, err
			}
			if !reserved || !free(net.JoinHostPort("127.0.0.1", strconv.Itoa(port+offset))) {
				continue search
			}
		}
		return offset, nil
	}
	return 0, errors.New("no offset at which all ports are free on 127.0.0.1")
}

// Addresses returns n free addresses.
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
