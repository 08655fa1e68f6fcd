// Package conntest preserves the old API of the test doubles for package connection.
//
// Deprecated: Use broker/core/coretest and broker/protocol/amqp091/amqptest.
package conntest

//lint:file-ignore SA1019 This package is as deprecated as the one that it tests.

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/broker/connection"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// Client is amqptest.Client.
type Client = amqptest.Client

// The functions of the same names in amqptest.
var (
	DefaultStartOk = amqptest.DefaultStartOk
	Dial           = amqptest.Dial
	NewClient      = amqptest.NewClient
	Open           = amqptest.Open
)

// Expect is amqptest.Expect.
func Expect[M wire.Method](c *Client, channel uint16) M { return amqptest.Expect[M](c, channel) }

// Broker is a coretest.Broker.
type Broker struct{ *coretest.Broker }

// New is coretest.New.
func New(tb testing.TB) *Broker { return &Broker{coretest.New(tb)} }

// Config returns a configuration that uses b.
func (b *Broker) Config() connection.Config {
	return connection.Config{Publisher: b, Definitions: b, Queues: b, Authenticator: b, Routes: b.Routes, Logger: b.Broker.Config().Logger}
}

// Serve runs a listener on loopback and returns its address.
func Serve(tb testing.TB, cfg connection.Config) string {
	ln := amqptest.Listen(tb)
	_, stop := Run(tb, ln, cfg)
	tb.Cleanup(stop)
	return ln.Addr().String()
}

// Run runs a listener until stop is called.
func Run(tb testing.TB, ln net.Listener, cfg connection.Config) (l *connection.Listener, stop func()) {
	l, err := connection.NewListener(ln, cfg)
	if err != nil {
		tb.Fatal(err)
	}
	return l, coretest.Go(tb, l.Run)
}
