package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

// tieringStep is a moment in a segment's life that the requests for its object reveal.
type tieringStep string

const (
	duringUpload        tieringStep = "during an upload"
	beforeCommit        tieringStep = "between an upload and its commit" // the leader is about to read the object back
	beforeLocalDeletion tieringStep = "before a local deletion"          // a follower has applied the commit, and looks for the object
	duringColdRead      tieringStep = "during a cold read"
	duringDeletion      tieringStep = "during the deletion of objects"
)

// storeProxy forwards the nodes' requests to the object store, and can stop one at a given step. Each node has its own endpoint.
type storeProxy struct {
	target  *url.URL
	servers []*httptest.Server

	mu        sync.Mutex
	trap      *trap
	uploaders map[string]*cluster.Node // by path
}

// trap holds back one request until release is closed, and then drops it.
type trap struct {
	step    tieringStep
	caught  chan *cluster.Node
	release chan struct{}
}

// endpoint returns a new endpoint for a node.
func (p *storeProxy) endpoint(n *cluster.Node) string {
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(p.target)
			r.Out.Host = r.In.Host // the signature covers it
		},
		// A node must see a store that is down as a broken connection.
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     log.New(io.Discard, "", 0), // killed nodes break transfers
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch t := p.match(n, r); {
		case t == nil:
		case t.step == duringUpload: // the store gets half of the object
			r.Body = io.NopCloser(io.MultiReader(io.LimitReader(r.Body, r.ContentLength/2), trappedBody{t, n}))
		default:
			t.hold(n)
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	}))
	p.servers = append(p.servers, server)
	return server.URL
}

func (p *storeProxy) close() {
	for _, s := range p.servers {
		s.CloseClientConnections()
		s.Close()
	}
}

// match returns and disarms the trap if it waits for this request.
func (p *storeProxy) match(n *cluster.Node, r *http.Request) *trap {
	if !strings.HasSuffix(r.URL.Path, workload.StreamFileSuffix) {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var step tieringStep
	switch uploader := p.uploaders[r.URL.Path]; {
	case r.Method == http.MethodPut:
		step, p.uploaders[r.URL.Path] = duringUpload, n
	case r.Header.Get("Range") == "bytes=0-0": // a node only checks the object's size
		if uploader != nil && uploader != n && hasFile(n, r) {
			step = beforeLocalDeletion
		}
	case r.Method == http.MethodGet && hasFile(n, r):
		step = beforeCommit
	case r.Method == http.MethodGet:
		step = duringColdRead
	case r.Method == http.MethodDelete:
		step = duringDeletion
	}
	t := p.trap
	if t == nil || t.step != step {
		return nil
	}
	p.trap = nil
	return t
}

// hasFile reports whether a node has the file of the requested object.
func hasFile(n *cluster.Node, r *http.Request) bool {
	_, err := os.Stat(filepath.Join(n.Dir, datadir.StreamsDir, path.Base(r.URL.Path)))
	return err == nil
}

func (t *trap) hold(n *cluster.Node) {
	t.caught <- n
	<-t.release
}

type trappedBody struct {
	t *trap
	n *cluster.Node
}

func (b trappedBody) Read([]byte) (int, error) {
	b.t.hold(b.n)
	return 0, io.ErrUnexpectedEOF
}

// killAt runs work, kills the first node that reaches the step, and starts that node again. It returns when work has finished.
func (p *storeProxy) killAt(ctx context.Context, step tieringStep, work func(context.Context) error) (victim *cluster.Node, err error) {
	t := &trap{step, make(chan *cluster.Node, 1), make(chan struct{})}
	p.mu.Lock()
	p.trap = t
	p.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var workErr error
	var working sync.WaitGroup
	working.Go(func() {
		if workErr = work(ctx); workErr != nil {
			cancel()
		}
	})
	select {
	case victim = <-t.caught:
		err = victim.Kill()
	case <-time.After(offloadLimit):
		err = errors.New("no node has reached this step")
	case <-ctx.Done():
		err = ctx.Err()
	}
	close(t.release)
	if err == nil {
		err = startNode(ctx, victim)
	}
	if err != nil {
		cancel()
	}
	working.Wait()
	return victim, errors.Join(workErr, err)
}
