package s3

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/certs"
	"github.com/warrenmq/warren/internal/hostaddr"
)

var (
	errStalled = errors.New("the request made no progress")
	errNotS3   = errors.New("the response is not from an S3 API; check the endpoint")
)

// newTransport returns a transport for HTTP/1.1, on which a slow download cannot hold up other requests.
func newTransport(trust *certs.Source[certs.Trust]) *certs.Transport {
	return &certs.Transport{Current: func() *tls.Config { return trust.Current().Config }, Base: &http.Transport{
		Proxy:               proxy,
		DialContext:         (&hostaddr.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout: 10 * time.Second,
		MaxIdleConnsPerHost: 48,
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
	}}
}

// proxy keeps requests for container and instance credentials away from the configured proxy.
func proxy(req *http.Request) (*url.URL, error) {
	if ip, err := netip.ParseAddr(req.URL.Hostname()); err == nil && ip.IsLinkLocalUnicast() {
		return nil, nil
	}
	return http.ProxyFromEnvironment(req)
}

// stallGuard ends a request that makes no progress. Time that the caller spends between reads of the response does not count.
type stallGuard struct {
	next    http.RoundTripper
	timeout time.Duration
}

func (g stallGuard) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	stall := func() { cancel(errStalled) }
	timer := time.AfterFunc(g.timeout, stall)
	req = req.WithContext(ctx)
	answered, stopSending := context.WithCancel(ctx)
	if req.Body != nil && req.Body != http.NoBody {
		req.Body = progressBody{req.Body, func() {
			if answered.Err() == nil { // the transport can go on sending after an early response
				timer.Reset(g.timeout)
			}
		}}
	}
	resp, err := g.next.RoundTrip(req)
	stopSending()
	timer.Stop()
	if err != nil {
		defer cancel(nil)
		return nil, stallOr(ctx, err)
	}
	resp.Body = &guardedBody{body: resp.Body, ctx: ctx, cancel: cancel, timer: timer, timeout: g.timeout}
	return resp, nil
}

func stallOr(ctx context.Context, err error) error {
	if err != nil && err != io.EOF && context.Cause(ctx) == errStalled {
		return errStalled
	}
	return err
}

type progressBody struct {
	io.ReadCloser
	progress func()
}

func (b progressBody) Read(p []byte) (int, error) {
	defer b.progress()
	return b.ReadCloser.Read(p)
}

type guardedBody struct {
	body    io.ReadCloser
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	timeout time.Duration
}

func (b *guardedBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	n, err := b.body.Read(p)
	return n, stallOr(b.ctx, err)
}

func (b *guardedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}

// apiGuard rejects successful responses of other servers. The client would take a web page for an object, or for an empty listing.
type apiGuard struct{ next http.RoundTripper }

func (g apiGuard) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := g.next.RoundTrip(req)
	if err != nil || resp.StatusCode/100 != 2 {
		return resp, err
	}
	if req.URL.Query().Has("list-type") {
		buffered := bufio.NewReader(resp.Body)
		var start []byte
		if start, err = buffered.Peek(512); err == nil || err == io.EOF {
			if err = nil; !bytes.Contains(start, []byte("ListBucketResult")) {
				err = errNotS3
			}
		}
		resp.Body = struct {
			io.Reader
			io.Closer
		}{buffered, resp.Body}
	} else if resp.StatusCode != http.StatusNoContent && resp.ContentLength != 0 && strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		err = errNotS3
	}
	if err != nil {
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}
