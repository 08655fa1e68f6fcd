package memconn

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestInjectedConnectionRefusalAffectsOnlyOneDirection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		near, far := connect(t, n)
		if _, err := n.Listen("a:1"); err != nil {
			t.Fatal(err)
		}
		admit := n.Refuse("a", "b")
		for _, c := range []net.Conn{near, far} {
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("Read at %v = %v, want a reset", c.LocalAddr(), err)
			}
			if _, err := c.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
				t.Errorf("Write at %v = %v, want a broken pipe", c.LocalAddr(), err)
			}
		}
		if _, err := n.Dialer("a")(t.Context(), "b:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial = %v, want a refusal", err)
		}
		if _, err := n.Dialer("b")(t.Context(), "a:1"); err != nil {
			t.Errorf("dial in the other direction = %v", err)
		}
		admit()
		if _, err := n.Dialer("a")(t.Context(), "b:1"); err != nil {
			t.Errorf("dial after the refusals = %v", err)
		}
	})
}

func TestPausedHostNeitherReadsNorWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		near, far := connect(t, n)
		began := time.Now()
		far.Write([]byte("1"))
		n.Pause("b")
		time.AfterFunc(time.Second, func() { n.Resume("b") })
		far.Write([]byte("2"))
		near.Write([]byte("3"))
		if _, err := n.Dialer("a")(t.Context(), "b:1"); err != nil {
			t.Errorf("dial of a paused host = %v", err)
		}
		expect := func(c net.Conn, want string, at time.Duration) {
			b := make([]byte, 1)
			if _, err := c.Read(b); err != nil || string(b) != want || time.Since(began) != at {
				t.Errorf("read %q (%v) after %v, want %q after %v", b, err, time.Since(began), want, at)
			}
		}
		expect(near, "1", 0)
		go expect(far, "3", time.Second)
		expect(near, "2", time.Second)
		synctest.Wait()
	})
}
