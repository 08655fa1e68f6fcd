package httpserver

import (
	"io"
	"net/http"
	"sync/atomic"
)

// body is a request body whose connection counts as idle during reads.
type body struct {
	io.ReadCloser
	conn  *conn
	ended atomic.Bool // a read has reached the end or has failed
}

func (b *body) Read(p []byte) (int, error) {
	b.conn.addBusy(-1)
	defer b.conn.addBusy(1)
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.ended.Store(true)
	}
	return n, err
}

// bodyResponse is the response to a request with a body. http.Server reads the rest of that body before it sends the response headers, so
// the connection counts as idle during writes until the handler has read the body.
type bodyResponse struct {
	http.ResponseWriter
	body *body
}

// Unwrap gives http.ResponseController access to the underlying response.
func (r bodyResponse) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r bodyResponse) Write(p []byte) (int, error) {
	if !r.body.ended.Load() {
		r.body.conn.addBusy(-1)
		defer r.body.conn.addBusy(1)
	}
	return r.ResponseWriter.Write(p)
}

// FlushError is called by http.ResponseController.Flush.
func (r bodyResponse) FlushError() error {
	if !r.body.ended.Load() {
		r.body.conn.addBusy(-1)
		defer r.body.conn.addBusy(1)
	}
	return http.NewResponseController(r.ResponseWriter).Flush()
}
