package main

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/chaos/promotion"
)

const (
	wanDelay  = 40 * time.Millisecond // half the round trip
	wanChunk  = 64 << 10
	wanChunks = 256 // in flight per direction, which allows hundreds of MB/s
)

// wan is the link between two regions: TCP proxies on the loopback interface that delay their traffic.
type wan struct {
	delay atomic.Int64 // a time.Duration, added to wanDelay
	cuts  atomic.Int32 // while it is positive, all traffic is held back
	conns sync.Map     // the accepted connections, as keys
	limit promotion.Link
}

// proxy returns an address that leads to target until ctx ends.
func (w *wan) proxy(ctx context.Context, target string) (string, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { ln.Close() })
	go func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			go w.serve(ctx, near, target)
		}
	}()
	return ln.Addr().String(), nil
}

func (w *wan) serve(ctx context.Context, near net.Conn, target string) {
	defer near.Close()
	w.conns.Store(near, nil)
	defer w.conns.Delete(near)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.hold(ctx, time.Now().Add(2*wanDelay)) // the handshake
	far, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return // the client sees the connection close
	}
	defer far.Close()
	go w.forward(ctx, cancel, near, far)
	go w.forward(ctx, cancel, far, near)
	<-ctx.Done()
}

// hold waits until a time has come and the link is not cut.
func (w *wan) hold(ctx context.Context, until time.Time) {
	time.Sleep(time.Until(until))
	for w.cuts.Load() > 0 && ctx.Err() == nil {
		time.Sleep(wanDelay)
	}
}

// forward copies one direction, and calls done when it has ended.
func (w *wan) forward(ctx context.Context, done func(), to io.Writer, from io.Reader) {
	defer done()
	type chunk struct {
		data []byte
		due  time.Time
		last bool
	}
	chunks := make(chan chunk, wanChunks)
	go func() {
		for buffer := make([]byte, wanChunk); ; {
			n, err := from.Read(buffer)
			select {
			case chunks <- chunk{append([]byte(nil), buffer[:n]...), time.Now().Add(wanDelay + time.Duration(w.delay.Load())), err != nil}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	for {
		select {
		case c := <-chunks:
			w.hold(ctx, c.due)
			n, broken := w.limit.Pass(len(c.data))
			if _, err := to.Write(c.data[:n]); err != nil || broken != nil || c.last {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// cut holds back all traffic until heal is called. Calls may overlap.
func (w *wan) cut() (heal func()) {
	w.cuts.Add(1)
	return func() { w.cuts.Add(-1) }
}

// reset closes all connections.
func (w *wan) reset() {
	for conn := range w.conns.Range {
		conn.(net.Conn).Close()
	}
}
