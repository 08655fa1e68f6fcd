package listener

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

func TestSuspendedListenerRefusesUntilItIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memconn.New()
		ln, err := Listen("n:5672", network.Listen)
		if err != nil {
			t.Fatal(err)
		}
		accepted := make(chan error)
		go func() {
			for {
				c, err := ln.Accept()
				if err == nil {
					c.Close()
				}
				accepted <- err
				if err != nil {
					return
				}
			}
		}()
		connect := func() error {
			c, err := network.Dialer("client")(t.Context(), "n:5672")
			if err == nil {
				c.Close()
			}
			return err
		}
		for range 2 {
			if err := connect(); err != nil {
				t.Errorf("before Suspend: %v", err)
			}
			if err := <-accepted; err != nil {
				t.Errorf("Accept: %v", err)
			}
			if err := errors.Join(ln.Suspend(), ln.Suspend()); err != nil {
				t.Error(err)
			}
			synctest.Wait()
			if err := connect(); err == nil {
				t.Error("a suspended listener accepted a connection")
			}
			if err := errors.Join(ln.Resume(), ln.Resume()); err != nil {
				t.Error(err)
			}
		}
		if err := ln.Suspend(); err != nil {
			t.Error(err)
		}
		if err := ln.Close(); err != nil {
			t.Error(err)
		}
		if err := <-accepted; !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v", err)
		}
		if err := ln.Resume(); err != nil {
			t.Error(err)
		}
		if err := connect(); err == nil {
			t.Error("a closed listener was resumed")
		}
	})
}

func TestListenerOnSeveralAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memconn.New()
		ln, err := Listen("a:1,b:2", network.Listen)
		if err != nil {
			t.Fatal(err)
		}
		connect := func(addr string) error {
			c, err := network.Dialer("client")(t.Context(), addr)
			if err == nil {
				c.Close()
			}
			return err
		}
		for range 2 { // the second round runs after Suspend and Resume
			for _, addr := range []string{"a:1", "b:2"} {
				if err := connect(addr); err != nil {
					t.Errorf("%s: %v", addr, err)
				}
				c, err := ln.Accept()
				if err != nil {
					t.Fatal(err)
				}
				c.Close()
			}
			if err := ln.Suspend(); err != nil {
				t.Error(err)
			}
			if connect("b:2") == nil {
				t.Error("a suspended listener accepted a connection")
			}
			if err := ln.Resume(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := Listen("c:3,a:1", network.Listen); err == nil {
			t.Error("Listen succeeded on an address in use")
		}
		if other, err := Listen("c:3", network.Listen); err != nil {
			t.Errorf("a failed Listen left an address open: %v", err)
		} else if err := other.Close(); err != nil {
			t.Error(err)
		}
		if err := ln.Close(); err != nil {
			t.Error(err)
		}
	})
}
