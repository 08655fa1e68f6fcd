// The race detector can crash on the timers of a whole node in a testing/synctest bubble (golang/go#78156).

//go:build !race

package node_test

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cmd/node"
)

// startInMemory runs a node on an in-memory network until the test ends. The node needs no sockets, so it can run in virtual time.
func startInMemory(t *testing.T, cfg node.Config) *memconn.Network {
	t.Helper()
	cfg.Name, cfg.DataDir, cfg.Expect, cfg.Logger = "n1", t.TempDir(), 1, slog.New(slog.DiscardHandler)
	cfg.Listen, cfg.Gossip, cfg.Peer = "127.0.0.1:5672", "127.0.0.1:7946", "127.0.0.1:7947"
	gossip, err := memnet.New(0).Listen(cfg.Gossip)
	if err != nil {
		t.Fatal(err)
	}
	network, ready, ended := memconn.New(), make(chan struct{}), make(chan struct{})
	cfg.World = node.World{
		Listen: network.Listen, Dial: network.Dialer("127.0.0.1"), Gossip: gossip,
		Segments: 1 << 20, NoControl: true, Ready: func(*node.Node) { close(ready) },
	}
	go func() {
		defer close(ended)
		if err := node.Run(t.Context(), cfg); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-ended })
	select {
	case <-ready:
	case <-ended:
		t.FailNow()
	}
	return network
}

// Kubernetes probes must succeed even when idle clients hold all connections.
func TestIdleHTTPClientsDoNotLockOutOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const metrics, management = "127.0.0.1:15692", "127.0.0.1:15672"
		dial := startInMemory(t, node.Config{Metrics: metrics, Management: node.Management{Listen: management}}).Dialer("127.0.0.2")
		prober := http.Client{Timeout: time.Second, Transport: &http.Transport{
			DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) },
		}}
		for _, c := range []struct {
			address, path string
			clients       int
			promise       bool // the client announces a body and never sends it
		}{
			{metrics, "/healthz/live", 100, false}, {management, "/api/health/checks/is-in-service", 1000, false},
			{metrics, "/healthz/live", 100, true}, {management, "/api/health/checks/is-in-service", 1000, true},
		} {
			for range c.clients {
				conn, err := dial(t.Context(), c.address)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if c.promise {
					fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: n1\r\nContent-Length: 5\r\n\r\n", c.path)
					synctest.Wait()
					continue
				}
				fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: n1\r\n\r\n", c.path)
				if r, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || r.StatusCode != http.StatusOK {
					t.Fatalf("%s: %v, %v", c.address, r, err)
				}
			}
			r, err := prober.Get("http://" + c.address + c.path)
			if err != nil {
				t.Errorf("%s with %d idle clients (body announced: %v): %v", c.address, c.clients, c.promise, err)
				continue
			}
			r.Body.Close()
			if r.StatusCode != http.StatusOK {
				t.Errorf("%s: %s", c.address, r.Status)
			}
		}
	})
}
