package balance

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/warrenmq/warren/test/ports"
)

// echo starts a fake node that sends its name and then echoes its input until EOF.
func echo(t *testing.T, name string) net.Listener {
	t.Helper()
	ln := listen(t)
	var open sync.WaitGroup
	open.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			open.Go(func() {
				defer c.Close()
				if _, err := io.WriteString(c, name); err == nil {
					_, _ = io.Copy(c, c)
				}
			})
		}
	})
	t.Cleanup(func() { ln.Close(); open.Wait() })
	return ln
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// balancer starts a Balancer and returns its address.
func balancer(t *testing.T, nodes ...net.Listener) string {
	t.Helper()
	cfg := Config{Dial: new(net.Dialer).DialContext} // without a timeout, which a slow machine could reach
	for _, n := range nodes {
		cfg.Nodes = append(cfg.Nodes, n.Addr().String())
	}
	b, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ln := listen(t)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- b.Run(ctx, ln) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return ln.Addr().String()
}

// connect returns an open connection and the one-letter name of its node.
func connect(t *testing.T, address string) (net.Conn, string) {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	name := make([]byte, 1)
	if _, err := io.ReadFull(c, name); err != nil {
		t.Fatal(err)
	}
	return c, string(name)
}

func TestConnectionsAreSpreadAcrossNodes(t *testing.T) {
	address := balancer(t, echo(t, "a"), echo(t, "b"), echo(t, "c"))
	got := map[string]int{}
	for range 9 {
		_, name := connect(t, address)
		got[name]++
	}
	for _, name := range []string{"a", "b", "c"} {
		if got[name] != 3 {
			t.Errorf("%s has %d of 9 open connections, want 3", name, got[name])
		}
	}
}

func TestUnreachableNodeIsSkipped(t *testing.T) {
	reserved, err := ports.Address() // no other test can take this port
	if err != nil {
		t.Fatal(err)
	}
	gone, err := net.Listen("tcp", reserved)
	if err != nil {
		t.Fatal(err)
	}
	gone.Close()
	address := balancer(t, gone, echo(t, "b"))
	for range 3 {
		if _, name := connect(t, address); name != "b" {
			t.Errorf("connected to %s", name)
		}
	}
}

func TestHalfCloseKeepsTheOtherDirectionOpen(t *testing.T) {
	c, _ := connect(t, balancer(t, echo(t, "a")))
	if _, err := io.WriteString(c, "last words"); err != nil {
		t.Fatal(err)
	}
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != "last words" {
		t.Errorf("after the client's EOF: got %q, %v", got, err)
	}
}

func TestBalancerRequiresNodes(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("New accepted an empty node list")
	}
}

// A stream client closes its connection and redials until it reaches one particular node.
func TestRoundRobinReachesTheBusiestNodeAndSkipsFailedNodes(t *testing.T) {
	b, err := New(Config{Nodes: []string{"a:1", "b:1", "c:1"}, RoundRobin: true})
	if err != nil {
		t.Fatal(err)
	}
	b.nodes[1].open = 100
	var got []int
	for turn := range 7 {
		i := b.choose(make([]bool, 3))
		got = append(got, i)
		if turn == 3 {
			b.failed(i)
		} else {
			b.ended(i)
		}
	}
	if want := []int{0, 1, 2, 0, 1, 2, 1}; !slices.Equal(got, want) {
		t.Errorf("chose the nodes %v, want %v", got, want)
	}
}
