//go:build system

package streams

import (
	"context"
	"crypto/x509"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/transcript"
)

// timeout is the time limit for every wait. It expires only in failing tests.
const timeout = 3 * time.Minute

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// limited returns a context for one wait.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func take[T any](t *testing.T, what string, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(timeout):
		t.Fatalf("timed out waiting for %s", what)
	}
	return value
}

// route is a way for a client to reach the cluster.
type route struct {
	name, host string
	port       int
	resolver   bool           // the client always connects to this address, and reconnects until it reaches the node that it wants
	roots      *x509.CertPool // nil without TLS
	caFile     string
	api        *cluster.Node // any node of the cluster; set by startRoutes and startBalanced
}

func plain(t *testing.T, name, address string) route {
	host, port, err := net.SplitHostPort(address)
	check(t, err)
	number, err := strconv.Atoi(port)
	check(t, err)
	return route{name: name, host: host, port: number}
}

// start starts a cluster with all protocols. The test fails if a node logs an error.
func start(t *testing.T, o cluster.Options) *cluster.Warren {
	o.Protocols = true
	w, err := cluster.Run(limited(t), o)
	check(t, err)
	transcript.CloseAfter(t, &w.Set)
	return w
}

// unique returns a stream name that no other test uses.
func unique(t *testing.T) string { return strings.ReplaceAll(t.Name(), "/", ".") }
