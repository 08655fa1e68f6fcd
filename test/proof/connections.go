package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
)

const (
	idleClients      = 10_000
	idleClientsShort = 500
	concurrentDials  = 64 // concurrent handshakes, except during the reconnect storm

	plainBytes = 30 << 10 // allowed broker memory per idle connection
	tlsBytes   = 60 << 10 // the same with TLS

	stormLimit      = 30 * time.Second
	stormFailures   = 100  // 1 in 100 attempts may fail
	unauthenticated = 1000 // clients that never log in
	// maxWaves is the maximum number of rounds of unauthenticated connections. Memory growth counts as a leak only if it occurs in every
	// round, because the first round causes one-time growth of goroutine descriptors, maps and the buffer of recent log lines.
	maxWaves      = 3
	loginLimit    = 10 * time.Second // time limit for a normal login while unauthenticated clients are connected
	evictionLimit = 40 * time.Second // time limit for the broker to close all unauthenticated sockets
)

// connections measures the broker's memory per idle client and the duration of a reconnect storm. It also checks that unauthenticated
// clients cause no memory leak.
func connections(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{Size: 1}, func(w *cluster.Warren) error {
		n := w.Nodes[0]
		secure, err := useTLS(ctx, n, w.Dir)
		if err != nil {
			return err
		}
		size := idleClients
		if r.short {
			size = idleClientsShort
		}
		var errs []error
		for _, c := range []struct {
			what  string
			limit int64
			dial  dialer
		}{
			{"without TLS", plainBytes, dialer{address: n.AMQP}},
			{"with TLS", tlsBytes, dialer{address: secure, tls: &tls.Config{InsecureSkipVerify: true}}},
		} {
			errs = append(errs, measureConnections(ctx, r, n, c.dial, c.what, size, c.limit))
		}
		half := []byte{22, 3, 1, 2, 0, 1, 0, 1} // the beginning of a ClientHello
		return errors.Join(append(errs,
			checkUnauthenticated(ctx, r, n, dialer{address: n.AMQP}, []byte(wire.ProtocolHeader), maxWaves),
			checkUnauthenticated(ctx, r, n, dialer{address: secure, tls: &tls.Config{InsecureSkipVerify: true}}, half, maxWaves))...)
	})
}

// measureConnections measures the memory per idle connection. It then drops all connections and reconnects them at once. The memory limit
// applies to both live memory and RSS. A -short run ignores RSS, which is too noisy with few clients.
func measureConnections(ctx context.Context, r *run, n *cluster.Node, d dialer, what string, size int, limit int64) error {
	before, err := inUse(ctx, n)
	resident, e := residentMemory(ctx, n)
	if err := errors.Join(err, e); err != nil {
		return err
	}
	idleConns, err := connectAll(ctx, d, size, concurrentDials)
	if err != nil {
		return err
	}
	after, err := inUse(ctx, n)
	top, e := residentMemory(ctx, n)
	if err := errors.Join(err, e); err != nil {
		return err
	}
	idleConns.leave()
	begin := time.Now()
	// Clients retry, because handshakes can time out with so many clients on one machine.
	ctx, cancel := context.WithTimeout(ctx, stormLimit)
	defer cancel()
	again := d
	again.failed = new(atomic.Int64)
	idleConns, err = connectAll(ctx, again, size, size)
	if err != nil {
		return fmt.Errorf("storm %s: %w", what, err)
	}
	storm := time.Since(begin)
	idleConns.leave()
	each, grown := (after-before)/int64(size), (top-resident)/int64(size)
	r.printf("%d connections %s: %.1f KiB each (limit %d; the process has grown by %.1f), all back in %.1f s (limit %.0f), %d of them not at once", size, what,
		float64(each)/1024, limit>>10, float64(grown)/1024, storm.Seconds(), stormLimit.Seconds(), again.failed.Load())
	if failed := again.failed.Load(); failed > int64(size/stormFailures) {
		return fmt.Errorf("%s: %d clients were not let in at once", what, failed)
	}
	if each > limit || (grown > limit && !r.short) || storm > stormLimit {
		return fmt.Errorf("%s: %d bytes a connection in use and %d resident, all back in %v", what, each, grown, storm)
	}
	return nil
}

// checkUnauthenticated logs in while unauthenticated clients keep their sockets open. Half of those clients send their
// handshake slowly, one byte at a time.
func checkUnauthenticated(ctx context.Context, r *run, n *cluster.Node, d dialer, handshake []byte, waves int) error {
	before, err := inUse(ctx, n)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var here sync.WaitGroup
	var dropped atomic.Int64
	for i := range unauthenticated {
		here.Go(func() {
			nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", d.address)
			if err != nil {
				return
			}
			defer nc.Close()
			defer context.AfterFunc(ctx, func() { nc.Close() })()
			for _, octet := range handshake {
				if i%2 == 0 || nc.SetReadDeadline(time.Now().Add(2*time.Second)) != nil {
					break
				}
				nc.Write([]byte{octet})
				if _, err := nc.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
					break
				}
			}
			nc.SetReadDeadline(time.Time{})
			for b := make([]byte, 512); err == nil; {
				_, err = nc.Read(b)
			}
			dropped.Add(1)
		})
	}
	begin := time.Now()
	c, err := connectAll(ctx, d, 1, 1)
	if err != nil {
		return fmt.Errorf("beside %d unauthenticated clients: %w", unauthenticated, err)
	}
	beside := time.Since(begin)
	c.leave()
	gone := make(chan struct{})
	go func() { here.Wait(); close(gone) }()
	select {
	case <-gone:
	case <-time.After(evictionLimit):
		return fmt.Errorf("%d of %d unauthenticated clients are still connected after %v", unauthenticated-int(dropped.Load()), unauthenticated, evictionLimit)
	}
	after, err := inUse(ctx, n)
	if err != nil {
		return err
	}
	left := max(after-before, 0)
	at := "the port without TLS"
	if d.tls != nil {
		at = "the port with TLS"
	}
	r.printf("%d unauthenticated clients at %s: a client logs in beside them in %.1f s, all are gone after %.0f s and leave %d KiB", unauthenticated, at, beside.Seconds(), time.Since(begin).Seconds(), left>>10)
	if beside <= loginLimit && left > unauthenticated<<10 && waves > 1 {
		return checkUnauthenticated(ctx, r, n, d, handshake, waves-1)
	}
	if beside > loginLimit || left > unauthenticated<<10 {
		return fmt.Errorf("unauthenticated clients delayed a login by %v and leaked %d bytes", beside, left)
	}
	return nil
}

// dialer connects clients to one listener.
type dialer struct {
	address string
	tls     *tls.Config   // nil: plain
	failed  *atomic.Int64 // counts failed attempts; nil disables retries
}

func (d dialer) open(ctx context.Context) (net.Conn, error) {
	for {
		nc, err := d.try(ctx)
		if err == nil || d.failed == nil || ctx.Err() != nil {
			return nc, err
		}
		d.failed.Add(1)
	}
}

func (d dialer) try(ctx context.Context) (net.Conn, error) {
	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", d.address)
	if err != nil {
		return nil, err
	}
	if d.tls != nil {
		nc = tls.Client(nc, d.tls)
	}
	c := &raw{nc, wire.NewReader(nc, 131072-wire.FrameOverhead)}
	if err = nc.SetDeadline(time.Now().Add(2 * stormLimit)); err == nil {
		err = c.open()
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

// idleConns is a set of idle connections.
type idleConns []net.Conn

// connectAll opens the given number of connections, with one channel each. concurrency limits the handshakes in progress.
func connectAll(ctx context.Context, d dialer, size, concurrency int) (idleConns, error) {
	c := make(idleConns, size)
	errs := make([]error, size)
	free := make(chan struct{}, concurrency)
	var all sync.WaitGroup
	for i := range c {
		free <- struct{}{}
		all.Go(func() {
			c[i], errs[i] = d.open(ctx)
			<-free
		})
	}
	all.Wait()
	if err := cmp.Or(errs...); err != nil {
		c.leave()
		return nil, err
	}
	return c, nil
}

// leave closes the sockets without a closing handshake.
func (c idleConns) leave() {
	for _, nc := range c {
		if nc == nil {
			continue
		}
		if t, ok := nc.(*tls.Conn); ok {
			nc = t.NetConn()
		}
		nc.Close()
	}
}

// inUse returns a node's live heap and stack memory after a garbage collection.
func inUse(ctx context.Context, n *cluster.Node) (int64, error) {
	var sum int64
	for range 2 { // collect twice, because freeing an object with a finalizer takes two collections
		profile, err := n.Ask(ctx, "/debug/pprof/heap?gc=1&debug=1")
		if err != nil {
			return 0, err
		}
		sum = 0
		lines := bufio.NewScanner(profile)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			var bytes int64
			for _, format := range []string{"# HeapAlloc = %d", "# Stack = %d"} {
				if _, err := fmt.Sscanf(lines.Text(), format, &bytes); err == nil {
					sum += bytes
				}
			}
		}
		if err := errors.Join(lines.Err(), profile.Close()); err != nil {
			return 0, err
		}
	}
	if sum == 0 {
		return 0, errors.New("the node does not say what memory it uses")
	}
	return sum, nil
}

// residentMemory returns a node's RSS after warrenctl force_gc.
func residentMemory(ctx context.Context, n *cluster.Node) (int64, error) {
	if err := n.FreeMemory(ctx); err != nil {
		return 0, err
	}
	return n.Resident()
}

// useTLS restarts the node with a TLS listener and returns the listener's address.
func useTLS(ctx context.Context, n *cluster.Node, dir string) (address string, err error) {
	if address, err = ports.Address(); err != nil {
		return "", err
	}
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := writePair(cert, key); err != nil {
		return "", err
	}
	if err := n.Stop(ctx); err != nil {
		return "", err
	}
	n.Use("--tls-listen", address, "--tls-cert", cert, "--tls-key", key)
	return address, startNode(ctx, n)
}

// writePair writes a self-signed certificate and its key.
func writePair(cert, key string) error {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: secret}), 0o600))
}
