//go:build long

package streams

import (
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
)

func freeAddress(t *testing.T) string {
	address, err := ports.Address()
	check(t, err)
	return address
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
	routes = append(routes, balanced, balancedTLS)
	for i := range routes {
		routes[i].api = w.Nodes[0]
	}
	return routes
}

// startBalanced starts three nodes that all advertise one load balancer.
func startBalanced(t *testing.T) (*cluster.Warren, route) {
	r := plain(t, "advertised balancer", freeAddress(t))
	w := start(t, cluster.Options{Args: []string{"--stream-advertised-host", r.host, "--stream-advertised-port", strconv.Itoa(r.port)}})
	balance(t, r, streamAddresses(w))
	r.api = w.Nodes[0]
	return w, r
}

func streamAddresses(w *cluster.Warren) (addresses []string) {
	for _, n := range w.Nodes {
		addresses = append(addresses, n.Stream)
	}
	return addresses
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
