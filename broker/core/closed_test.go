package core_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
)

type disconnectedConn struct {
	coretest.Conn
	reason error
}

func (c *disconnectedConn) Disconnect(reason *core.Error) { c.reason = reason }

func TestClosedClusterKeepsNoClientWhicheverStepItInterrupts(t *testing.T) {
	for closeBefore := range 4 {
		reason, cfg := "", coretest.New(t).Config()
		cfg.Closed = func() string { return reason }
		b, conn := coretest.Run(t, cfg), new(disconnectedConn)
		c := b.NewClient(conn, core.Info{Name: "c"})
		t.Cleanup(c.Close)
		guest := auth.Attempt{Mechanism: auth.Plain, Response: []byte("\x00guest\x00guest")}
		var err error
		for i, step := range []func(){
			func() { err = c.Login(t.Context(), guest) }, func() { err = c.Open(t.Context(), "/") },
			func() { c.Start(t.Context()) }, func() {},
		} {
			if i == closeBefore {
				reason = "standby"
				b.DisconnectIfClosed()
			}
			if step(); err != nil {
				break
			}
		}
		if !core.IsClosed(err) && !core.IsClosed(conn.reason) {
			t.Errorf("closed before step %d: the error is %v, and the reason to disconnect is %v", closeBefore, err, conn.reason)
		}
	}
}

func TestUncheckedLoginIsRefusedEvenIfTheClusterOpens(t *testing.T) {
	reason, cfg := "standby", coretest.New(t).Config()
	cfg.Closed = func() string { return reason }
	c := coretest.Run(t, cfg).NewClient(coretest.Conn{}, core.Info{Name: "c"})
	defer c.Close()
	if err := c.Login(t.Context(), auth.Attempt{Mechanism: auth.Plain, Response: []byte("\x00guest\x00wrong")}); err != nil {
		t.Fatal(err)
	}
	reason = ""
	if err := c.Open(t.Context(), "/"); !core.IsClosed(err) {
		t.Errorf("Open returns %v", err)
	}
}

func TestPauseDisconnectsAndRefusesAllButInternalClients(t *testing.T) {
	b, conn := coretest.Run(t, coretest.New(t).Config()), new(disconnectedConn)
	coretest.Connect(t, b, conn)
	// IsClosed would make MQTT drop the client's will.
	if n := b.Pause("cut off"); n != 1 || !core.IsNodeFailure(conn.reason) || core.IsClosed(conn.reason) {
		t.Errorf("Pause closed %d clients with %v", n, conn.reason)
	}
	for _, internal := range []bool{false, true} {
		c := b.NewClient(coretest.Conn{}, core.Info{Name: "c", Internal: internal})
		c.SetIdentity(auth.Trusted("guest", func(string) bool { return true }))
		if err := c.Open(t.Context(), "/"); core.IsClosed(err) == internal {
			t.Errorf("internal = %v: Open returned %v", internal, err)
		}
		c.Close()
	}
	b.Unpause()
	coretest.Connect(t, b, conn)
}
