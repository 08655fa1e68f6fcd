// Package amqptest runs an AMQP 0-9-1 server for tests, and provides a Client that sends and receives raw frames.
package amqptest

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
)

// Protocol is an alias for amqp091.Config, so that Config can embed both that type and core.Config.
type Protocol = amqp091.Config

// Config holds the settings of all layers of a server.
type Config struct {
	core.Config
	Protocol

	HandshakeTimeout, TLSTimeout           time.Duration
	MaxHandshakes, MaxHandshakesPerAddress int
	Proxy                                  listener.ProxyProtocol
	TLS                                    *tls.Config
	TLSListen                              net.Listener // with TLS
}

// NewConfig returns the default configuration for a test broker.
func NewConfig(b *coretest.Broker) Config { return Config{Config: b.Config()} }

// Listen listens on a free loopback port.
func Listen(tb testing.TB) net.Listener {
	tb.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	return ln
}

// Serve runs a server on loopback until the test ends, and returns its address.
func Serve(tb testing.TB, cfg Config) string {
	tb.Helper()
	ln := Listen(tb)
	_, stop := Run(tb, ln, cfg)
	tb.Cleanup(stop)
	return ln.Addr().String()
}

// relaxTimeouts raises the unset timeouts so far that a slow machine does not reach them.
func (c *Config) relaxTimeouts() {
	for _, timeout := range []*time.Duration{&c.HandshakeTimeout, &c.TLSTimeout, &c.CallTimeout, &c.PublishTimeout, &c.WriteTimeout, &c.CloseTimeout} {
		*timeout = cmp.Or(*timeout, 5*time.Minute)
	}
}

// Run runs a server until stop is called. stop may be called again.
//
// A server on a TCP socket runs in real time, so its unset timeouts are several minutes. To test a default timeout, use an in-memory
// listener in a synctest bubble.
func Run(tb testing.TB, ln net.Listener, cfg Config) (broker *core.Broker, stop func()) {
	tb.Helper()
	if _, ok := ln.(*net.TCPListener); ok {
		cfg.relaxTimeouts()
	}
	cfg.Config.MaxPropertyBytes = cfg.Protocol.MaxPropertyBytes()
	broker, err := core.New(cfg.Config)
	if err != nil {
		tb.Fatal(err)
	}
	protocol, err := amqp091.New(broker, cfg.Protocol)
	if err != nil {
		tb.Fatal(err)
	}
	sockets, err := listener.NewServer(listener.Config{
		HandshakeTimeout: cfg.HandshakeTimeout, TLSTimeout: cfg.TLSTimeout, MaxConnections: cfg.MaxConnections,
		MaxHandshakes: cfg.MaxHandshakes, MaxHandshakesPerAddress: cfg.MaxHandshakesPerAddress, Stats: cfg.Stats, Logger: cfg.Logger,
	})
	if err != nil {
		tb.Fatal(err)
	}
	endpoints := []listener.Endpoint{{Listener: ln, Proxy: cfg.Proxy}}
	if cfg.TLS != nil {
		endpoints = append(endpoints, listener.Endpoint{Listener: cfg.TLSListen, TLS: cfg.TLS, Proxy: cfg.Proxy})
	}
	stopBroker := coretest.Go(tb, broker.Run)
	stopSockets := coretest.Go(tb, func(ctx context.Context) error { return sockets.Serve(ctx, protocol.Serve, endpoints...) })
	return broker, func() {
		stopSockets()
		stopBroker()
	}
}
