package membership

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/hostaddr"
)

// socketTransport is the memberlist.Transport on real sockets. It reopens them when their address changes. Its TCP connections are closed
// when a context is canceled, so that shutdown does not wait for an unresponsive peer.
type socketTransport struct {
	bound, advertised *hostaddr.Host // may be the same
	advertisedPort    int
	dial              dialFunc
	logger            *log.Logger

	packets chan *memberlist.Packet
	streams chan net.Conn // admitted inbound streams
	end     func()        // called after the last sockets have closed
	open    atomic.Pointer[socketPair]
}

// socketPair is a UDP socket and a TCP listener at one address.
type socketPair struct {
	*memberlist.NetTransport
	ip    netip.Addr
	close func() error
}

// bind opens sockets at the current address, and then closes the previous ones.
func (t *socketTransport) bind(port int) error {
	ip := t.bound.IP()
	sockets, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{ip.String()}, BindPort: port, Logger: t.logger})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	go admit(sockets.StreamCh(), t.streams, ctx.Done())
	go forwardPackets(sockets.PacketCh(), t.packets, ctx.Done())
	previous := t.open.Swap(&socketPair{NetTransport: sockets, ip: ip, close: func() error {
		defer cancel() // keep receiving until Shutdown returns, because it waits for pending input to be received
		return sockets.Shutdown()
	}})
	if previous == nil {
		return nil
	}
	return previous.close()
}

func forwardPackets(in <-chan *memberlist.Packet, out chan<- *memberlist.Packet, done <-chan struct{}) {
	for {
		select {
		case packet := <-in:
			select {
			case out <- packet:
			case <-done:
			}
		case <-done:
			return
		}
	}
}

func (t *socketTransport) hosts() []*hostaddr.Host {
	return slices.Compact([]*hostaddr.Host{t.bound, t.advertised})
}

// follow updates the bound and advertised addresses. It must not run during or after Shutdown.
func (t *socketTransport) follow(ctx context.Context) (errs error) {
	for _, host := range t.hosts() {
		errs = errors.Join(errs, host.Check(ctx))
	}
	if open := t.open.Load(); open.ip != t.bound.IP() {
		if err := t.bind(open.GetAutoBindPort()); err != nil {
			return fmt.Errorf("listen for gossip on %s: %w", t.bound.IP(), err)
		}
	}
	return errs
}

// FinalAdvertiseAddr implements memberlist.Transport. It returns the current address.
func (t *socketTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	if t.advertised == t.bound {
		return t.open.Load().ip.AsSlice(), t.advertisedPort, nil
	}
	return t.advertised.IP().AsSlice(), t.advertisedPort, nil
}

// WriteTo implements memberlist.Transport.
func (t *socketTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.open.Load().WriteTo(b, addr)
}

// DialTimeout implements memberlist.Transport.
func (t *socketTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.dial(addr, timeout)
}

// PacketCh implements memberlist.Transport.
func (t *socketTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *socketTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport.
func (t *socketTransport) Shutdown() error {
	defer t.end()
	return t.open.Load().close()
}
