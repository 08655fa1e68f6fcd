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
	crowdSize      = 10_000
	crowdSizeShort = 500
	crowdHands     = 64 // clients that connect at the same time, but in a storm

	plainBytes = 30 << 10 // of the broker's memory, for an idle connection
	tlsBytes   = 60 << 10 // the same with TLS

	stormLimit    = 30 * time.Second
	stormFailures = 100  // one attempt of so many may fail
	strangers     = 1000 // that never log in
	// strangerWaves may come at most. The first fills what is kept once and used again: Go's descriptors of as many goroutines,
	// maps with room for all that were there, the newest lines of the log. What is lost with a stranger each wave would leave.
	strangerWaves = 3
	besideLimit   = 10 * time.Second // for a client to log in beside them
	strangersGone = 40 * time.Second // until nothing of them is left
)

// connections shows what idle clients cost, how fast all of them come back, and that
// those who never log in leave nothing behind.
func connections(ctx context.Context, r *run) error {
	return withCluster(ctx, r, cluster.Options{Size: 1}, func(w *cluster.Warren) error {
		n := w.Nodes[0]
		secure, err := useTLS(ctx, n, w.Dir)
		if err != nil {
			return err
		}
		size := crowdSize
		if r.short {
			size = crowdSizeShort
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
			errs = append(errs, weighCrowd(ctx, r, n, c.dial, c.what, size, c.limit))
		}
		half := []byte{22, 3, 1, 2, 0, 1, 0, 1} // the beginning of a ClientHello
		return errors.Join(append(errs,
			ignoreStrangers(ctx, r, n, dialer{address: n.AMQP}, []byte(wire.ProtocolHeader), strangerWaves),
			ignoreStrangers(ctx, r, n, dialer{address: secure, tls: &tls.Config{InsecureSkipVerify: true}}, half, strangerWaves))...)
	})
}

// weighCrowd lets clients come, weighs them, breaks all connections, and lets all come
// back at once. The limit is for what is in use and, but in the short form, for what is resident:
// a few hundred clients are too few to share what a process grows by for other reasons.
func weighCrowd(ctx context.Context, r *run, n *cluster.Node, d dialer, what string, size int, limit int64) error {
	before, err := inUse(ctx, n)
	resident, e := residentMemory(ctx, n)
	if err := errors.Join(err, e); err != nil {
		return err
	}
	crowd, err := gather(ctx, d, size, crowdHands)
	if err != nil {
		return err
	}
	after, err := inUse(ctx, n)
	top, e := residentMemory(ctx, n)
	if err := errors.Join(err, e); err != nil {
		return err
	}
	crowd.leave()
	begin := time.Now()
	// As clients do, each tries until it is back: a handshake may take too long where all of them share one machine.
	ctx, cancel := context.WithTimeout(ctx, stormLimit)
	defer cancel()
	again := d
	again.failed = new(atomic.Int64)
	crowd, err = gather(ctx, again, size, size)
	if err != nil {
		return fmt.Errorf("storm %s: %w", what, err)
	}
	storm := time.Since(begin)
	crowd.leave()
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

// ignoreStrangers lets a client log in beside strangers, who hold their sockets for as
// long as they may, half of them with an octet of a handshake now and then.
func ignoreStrangers(ctx context.Context, r *run, n *cluster.Node, d dialer, handshake []byte, waves int) error {
	before, err := inUse(ctx, n)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var here sync.WaitGroup
	var dropped atomic.Int64
	for i := range strangers {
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
	c, err := gather(ctx, d, 1, 1)
	if err != nil {
		return fmt.Errorf("beside %d strangers: %w", strangers, err)
	}
	beside := time.Since(begin)
	c.leave()
	gone := make(chan struct{})
	go func() { here.Wait(); close(gone) }()
	select {
	case <-gone:
	case <-time.After(strangersGone):
		return fmt.Errorf("%d of %d strangers are still connected after %v", strangers-int(dropped.Load()), strangers, strangersGone)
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
	r.printf("%d strangers at %s: a client logs in beside them in %.1f s, all are gone after %.0f s and leave %d KiB", strangers, at, beside.Seconds(), time.Since(begin).Seconds(), left>>10)
	if beside <= besideLimit && left > strangers<<10 && waves > 1 {
		return ignoreStrangers(ctx, r, n, d, handshake, waves-1)
	}
	if beside > besideLimit || left > strangers<<10 {
		return fmt.Errorf("strangers cost a client %v, and %d bytes for good", beside, left)
	}
	return nil
}

// dialer is the way of a client to its node.
type dialer struct {
	address string
	tls     *tls.Config   // nil: plain
	failed  *atomic.Int64 // attempts; nil: the first has to do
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

// crowd is clients that are connected and do nothing.
type crowd []net.Conn

// gather connects size clients, so many at the same time. Each has a channel.
func gather(ctx context.Context, d dialer, size, hands int) (crowd, error) {
	c := make(crowd, size)
	errs := make([]error, size)
	free := make(chan struct{}, hands)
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

// leave breaks the connections without a word.
func (c crowd) leave() {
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

// inUse is the memory of a node that is in use, its stacks included, after a collection.
func inUse(ctx context.Context, n *cluster.Node) (int64, error) {
	var sum int64
	for range 2 { // what one collection finalizes the next one frees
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

// residentMemory is the RSS of a node after warrenctl force_gc.
func residentMemory(ctx context.Context, n *cluster.Node) (int64, error) {
	if err := n.FreeMemory(ctx); err != nil {
		return 0, err
	}
	return n.Resident()
}

// useTLS starts the node again with a listener for TLS, and says where.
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

// writePair writes a certificate that has signed itself, and its key.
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
