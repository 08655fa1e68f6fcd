package coretest

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
)

// Conn is a core.Conn without a socket. Tests embed it and override the methods they want to observe.
type Conn struct{}

// Blocked does nothing.
func (Conn) Blocked(string) {}

// Flush does nothing.
func (Conn) Flush() {}

// Attend does nothing.
func (Conn) Attend(context.Context, bool) {}

// Interrupt does nothing.
func (Conn) Interrupt() {}

// Disconnect does nothing.
func (Conn) Disconnect(*core.Error) {}

// Status reports a running connection.
func (Conn) Status() core.Status { return core.Status{} }

// Connect logs in as guest, and returns a started client with its context. The client is closed when the test ends.
func Connect(tb testing.TB, b *core.Broker, conn core.Conn) (*core.Client, context.Context) {
	tb.Helper()
	c := b.NewClient(conn, core.Info{Name: core.RandomName(), Protocol: "Test"})
	tb.Cleanup(c.Close)
	if err := c.Login(tb.Context(), auth.Attempt{Mechanism: auth.Plain, Response: []byte("\x00guest\x00guest")}); err != nil {
		tb.Fatal(err)
	}
	if err := c.Open(tb.Context(), "/"); err != nil {
		tb.Fatal(err)
	}
	return c, c.Start(tb.Context())
}
