package streams

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/transcript"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/ports"
)

// timeout is the time limit for every wait. It expires only in failing tests.
const timeout = time.Minute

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
}

func plain(t *testing.T, name, address string) route {
	host, port, err := net.SplitHostPort(address)
	check(t, err)
	number, err := strconv.Atoi(port)
	check(t, err)
	return route{name: name, host: host, port: number}
}

func freeAddress(t *testing.T) string {
	address, err := ports.Address()
	check(t, err)
	return address
}

// start starts a cluster with all protocols. The test fails if a node logs an error.
func start(t *testing.T, o cluster.Options) *cluster.Warren {
	o.Protocols = true
	w, err := cluster.Run(limited(t), o)
	check(t, err)
	transcript.CloseAfter(t, &w.Set)
	return w
}

// startRoutes starts three nodes, and returns routes through each node and through a load balancer, with and without TLS.
// With TLS, a node gives its own address for all replicas, so the client uses only that node.
func startRoutes(t *testing.T) (routes []route) {
	dir, ca := t.TempDir(), tlstest.NewCA(t)
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}
	ca.Write(t, files, "server", time.Now())
	secure := func(r route) route {
		r.name, r.host, r.roots, r.caFile = r.name+" with TLS", "localhost", ca.Roots(), files.CA
		return r
	}
	w := cluster.NewForTest(t, cluster.Options{Protocols: true, Args: []string{"--tls-cert", files.Cert, "--tls-key", files.Key}})
	var tlsAddresses []string
	for _, n := range w.Nodes {
		address := freeAddress(t)
		n.Use("--stream-tls-listen", address)
		tlsAddresses = append(tlsAddresses, address)
		routes = append(routes, plain(t, n.Name, n.Stream), secure(plain(t, n.Name, address)))
	}
	check(t, w.Serve(limited(t)))
	balanced, balancedTLS := plain(t, "resolver", freeAddress(t)), secure(plain(t, "resolver", freeAddress(t)))
	balanced.resolver, balancedTLS.resolver = true, true
	balance(t, balanced, streamAddresses(w))
	balance(t, balancedTLS, tlsAddresses)
	return append(routes, balanced, balancedTLS)
}

// startBalanced starts three nodes that all advertise one load balancer.
func startBalanced(t *testing.T) (*cluster.Warren, route) {
	r := plain(t, "advertised balancer", freeAddress(t))
	w := start(t, cluster.Options{Args: []string{"--stream-advertised-host", r.host, "--stream-advertised-port", strconv.Itoa(r.port)}})
	balance(t, r, streamAddresses(w))
	return w, r
}

func streamAddresses(w *cluster.Warren) (addresses []string) {
	for _, n := range w.Nodes {
		addresses = append(addresses, n.Stream)
	}
	return addresses
}

func warren(t *testing.T, args ...string) *exec.Cmd {
	binary, err := cluster.Binary()
	check(t, err)
	return exec.CommandContext(t.Context(), binary, args...)
}

// balance runs warren balance on the route's port until the test ends.
func balance(t *testing.T, r route, nodes []string) {
	cmd := warren(t, "balance", "--nodes", strings.Join(nodes, ","), "--stream-port", strconv.Itoa(r.port))
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	check(t, cmd.Start())
	t.Cleanup(func() {
		err := cmd.Wait() // the test's context has killed the process
		if t.Failed() {
			t.Logf("warren balance: %v\n%s", err, output.String())
		}
	})
	await(t, "the balancer listens", func() bool {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", r.port))
		return err == nil && conn.Close() == nil
	})
}

// ctl runs a warrenctl command on a node, and returns its output.
func ctl(t *testing.T, n *cluster.Node, args ...string) string {
	t.Helper()
	out, err := warren(t, append([]string{"ctl", "--data", n.Dir}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("warrenctl %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// api sends an HTTP API request that must succeed.
func api(t *testing.T, n *cluster.Node, method, path, body string) []byte {
	t.Helper()
	status, response, err := httpcall.Do(limited(t), http.DefaultClient, method, "http://guest:guest@"+n.HTTP+"/api/"+path, body)
	check(t, err)
	if status >= 300 {
		t.Fatalf("%s %s: %d %s", method, path, status, response)
	}
	return response
}

// unique returns a stream name that no other test uses.
func unique(t *testing.T) string { return strings.ReplaceAll(t.Name(), "/", ".") }
