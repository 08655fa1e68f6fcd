package listener

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/errcode/httpcode"
)

// WebSocketOptions configure a WebSocket endpoint. Compression is never negotiated.
type WebSocketOptions struct {
	Path string // URL path on dedicated ports; default "/ws"

	Subprotocols       []string // in the server's order of preference
	RequireSubprotocol bool     // refuse a client that offers none of the Subprotocols

	TextFrames bool // send valid UTF-8 as text messages instead of binary messages
	RejectText bool // close the connection with status 1003 on a text message

	IdleTimeout  time.Duration // how long the handler may wait for input; 0: no limit
	MaxFrameSize int64         // maximum bytes per incoming message, including all fragments; 0: no limit

	HTTPAuth bool // put the request's Basic credentials in Conn.Credentials

	// Origins lists the allowed web origins, such as "https://example.com", "http://example.com:*" or "*". If the list is empty, a
	// dedicated port accepts every origin. A shared port accepts the listed origins, its own origin and localhost. Requests without an
	// Origin header are always accepted.
	Origins        []string
	OriginsSetting string // name of the Origins setting, for error messages

	Header    http.Header  // added to every HTTP response
	Available func() error // optional check; if it returns an error, new connections get status 503
}

// Validate reports every invalid value.
func (o WebSocketOptions) Validate() error {
	var errs []error
	if o.Path != "" && !strings.HasPrefix(o.Path, "/") {
		errs = append(errs, fmt.Errorf("WebSocket path %q must start with a slash", o.Path))
	}
	if o.IdleTimeout < 0 || o.MaxFrameSize < 0 {
		errs = append(errs, fmt.Errorf("WebSocket idle timeout (%v) and maximum frame size (%d) must not be negative", o.IdleTimeout, o.MaxFrameSize))
	}
	for _, origin := range o.Origins {
		if err := validateOrigin(origin); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", o.originsSetting(), err))
		}
	}
	return errors.Join(errs...)
}

func (o *WebSocketOptions) originsSetting() string {
	return cmp.Or(o.OriginsSetting, "the list of allowed origins")
}

// WebSocket serves one protocol over WebSocket. It can have dedicated ports (see Serve), and it can
// be mounted on a shared HTTP port (see ServeHTTP). Its Handler sees the messages as a byte stream.
type WebSocket struct {
	server *Server
	handle Handler
	opts   WebSocketOptions

	hijacked chan hijacked // passes connections from ServeHTTP to Serve
	stopped  chan struct{} // closed when Serve stops accepting
}

// hijacked is a connection taken over from the HTTP server of a shared port. Its WebSocket upgrade request has no response yet.
type hijacked struct {
	conn    *Conn
	upgrade upgrade
}

const (
	// maxWaitingUpgrades limits the WebSocket connections from a shared HTTP port that are waiting for a handshake slot. They no longer
	// count toward the HTTP server's connection limit (so that they cannot lock out HTTP clients), and therefore need their own.
	maxWaitingUpgrades = 256
	// maxRequestBytes limits the upgrade request on a dedicated port.
	maxRequestBytes = 64 << 10
)

var (
	errStopped    = &refusal{http.StatusServiceUnavailable, "this WebSocket endpoint is not running"}
	errOverloaded = &refusal{http.StatusServiceUnavailable, "too many pending logins; try again later"}
)

// waitingUpgradesFor follows the limit on handshakes, which a node lowers to fit its open file limit.
func waitingUpgradesFor(handshakes int) int { return min(maxWaitingUpgrades, max(8, handshakes/2)) }

// NewWebSocket returns an endpoint whose connections count against the server's limits.
func (s *Server) NewWebSocket(handle Handler, opts WebSocketOptions) (*WebSocket, error) {
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	opts.Path = cmp.Or(opts.Path, "/ws")
	return &WebSocket{server: s, handle: handle, opts: opts, hijacked: make(chan hijacked), stopped: make(chan struct{})}, nil
}

// Serve serves any dedicated ports in the same way as Server.Serve. It also serves the connections accepted by ServeHTTP. It may be called
// only once.
func (w *WebSocket) Serve(ctx context.Context, endpoints ...Endpoint) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		defer close(w.stopped)
		for {
			select {
			case h := <-w.hijacked:
				running.Go(func() { w.serveShared(ctx, h) })
			case <-ctx.Done():
				return
			}
		}
	})
	return w.server.Serve(ctx, func(ctx context.Context, c *Conn) {
		if w.upgradeDedicated(ctx, c) {
			w.handle(ctx, c)
		}
	}, endpoints...)
}

// upgradeDedicated reads and answers the HTTP request of a client on a dedicated port.
func (w *WebSocket) upgradeDedicated(ctx context.Context, c *Conn) bool {
	defer context.AfterFunc(ctx, func() { c.slot.socket.Close() })()
	if err := c.SetReadDeadline(c.LoginDeadline()); err != nil {
		c.LogFailure(err, false)
		return false
	}
	limited := &io.LimitedReader{R: c.Conn, N: maxRequestBytes}
	input := bufio.NewReader(limited)
	r, err := http.ReadRequest(input)
	_, networkError := errors.AsType[*net.OpError](err)
	switch {
	case err != nil && limited.N == 0:
		return w.refuse(c, &refusal{http.StatusRequestHeaderFieldsTooLarge, fmt.Sprintf("the request is larger than %d bytes", maxRequestBytes)})
	case networkError, errors.Is(err, io.EOF):
		c.LogFailure(fmt.Errorf("read the WebSocket upgrade request: %w", err), false)
		return false
	case err != nil: // omit err, because it may contain credentials
		return w.refuse(c, &refusal{http.StatusBadRequest, "malformed HTTP request; this port accepts only WebSocket clients"})
	case r.URL.Path != w.opts.Path:
		return w.refuse(c, &refusal{http.StatusNotFound, "the WebSocket endpoint of this port is " + w.opts.Path})
	}
	u, refused := w.opts.negotiate(r, false)
	if refused != nil {
		return w.refuse(c, refused)
	}
	u.early = buffered(input)
	return w.accept(c, u)
}

// buffered returns a copy of the input that r has read ahead.
func buffered(r *bufio.Reader) []byte {
	b, _ := r.Peek(r.Buffered()) // cannot fail
	return bytes.Clone(b)
}

// ServeHTTP upgrades a request on a shared port, regardless of the URL path. It hijacks the connection and passes it to Serve.
func (w *WebSocket) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	u, refused := w.opts.negotiate(r, true)
	if refused == nil {
		select {
		case w.server.waitingUpgrades <- struct{}{}:
			if refused = w.hijack(rw, r, u); refused == nil {
				return
			}
		default:
			refused = errOverloaded
		}
	}
	w.server.logFailure(refused, refused.isWarning(), "peer", r.RemoteAddr)
	maps.Copy(rw.Header(), w.opts.refusalHeader(refused))
	http.Error(httpcode.Writer(rw), refused.text, refused.status)
}

// hijack takes the request's connection from the HTTP server and passes it to Serve. The caller must hold a slot in waitingUpgrades, and
// must not release it afterward.
func (w *WebSocket) hijack(rw http.ResponseWriter, r *http.Request, u upgrade) *refusal {
	nc, input, err := http.NewResponseController(rw).Hijack()
	if err != nil {
		<-w.server.waitingUpgrades
		return &refusal{http.StatusInternalServerError, "cannot take over the connection: " + err.Error()}
	}
	u.early = buffered(input.Reader)
	c := &Conn{Conn: nc, TLS: r.TLS, AcceptedAt: time.Now(), server: w.server}
	select {
	case w.hijacked <- hijacked{c, u}:
		return nil
	case <-w.stopped:
	case <-time.After(time.Until(c.LoginDeadline())): // Serve has not started
	}
	w.abandon(c, errStopped)
	return nil
}

// abandon refuses a hijacked connection that never got a handshake slot.
func (w *WebSocket) abandon(c *Conn, r *refusal) {
	w.refuse(c, r)
	c.Close()
	<-w.server.waitingUpgrades
}

func (w *WebSocket) serveShared(ctx context.Context, h hijacked) {
	c := h.conn
	waiting, cancel := context.WithDeadline(ctx, c.LoginDeadline())
	c.slot = w.server.handshakes.acquire(waiting, socketOf(c.Conn))
	cancel()
	switch {
	case c.slot == nil && ctx.Err() != nil:
		w.abandon(c, errStopped)
		return
	case c.slot == nil:
		w.abandon(c, errOverloaded)
		return
	}
	<-w.server.waitingUpgrades
	defer c.finish(ctx)
	c.AcceptedAt = time.Now()
	if !c.admit() {
		w.respond(c, errOverloaded.response(&w.opts))
	} else if w.accept(c, h.upgrade) {
		w.handle(ctx, c)
	}
}

// socketOf unwraps an HTTP server's connection, removing layers such as TLS, and returns the raw socket.
func socketOf(nc net.Conn) net.Conn {
	for {
		layer, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			return nc
		}
		nc = layer.NetConn()
	}
}

// accept completes the upgrade, and makes c a WebSocket connection.
func (w *WebSocket) accept(c *Conn, u upgrade) bool {
	if !w.respond(c, u.response(&w.opts)) {
		return false
	}
	ws := newWSConn(c.Conn, &w.opts, u.early)
	if u.notLoopback && isLoopback(ws.remote) {
		ws.remote = unknownAddr{ws.remote.String()}
	}
	if u.credentials != nil {
		u.credentials.Peer = ws.remote
	}
	c.Conn, c.WebSocket, c.Credentials = ws, true, u.credentials
	c.AwaitClient()
	return true
}

// refuse logs and sends a refusal. It always returns false.
func (w *WebSocket) refuse(c *Conn, r *refusal) bool {
	c.LogFailure(r, r.isWarning())
	w.respond(c, r.response(&w.opts))
	return false
}

// respond sends an HTTP response, and then clears the connection's deadlines.
func (w *WebSocket) respond(c *Conn, response []byte) bool {
	err := c.SetWriteDeadline(time.Now().Add(closeTimeout))
	if err == nil {
		_, err = c.Write(response)
	}
	if err = cmp.Or(err, c.SetDeadline(time.Time{})); err != nil {
		c.LogFailure(fmt.Errorf("respond to the WebSocket upgrade request: %w", err), false)
	}
	return err == nil
}

// upgrade is a validated opening handshake from a WebSocket client (RFC 6455, section 4.2).
type upgrade struct {
	acceptKey   string
	subprotocol string
	credentials *auth.Credentials
	notLoopback bool   // loopback-only users may not log in
	early       []byte // input that followed the request
}

// refusal is the HTTP response to a request that cannot be upgraded.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string {
	return fmt.Sprintf("WebSocket upgrade refused with status %d: %s", r.status, r.text)
}

// isWarning reports whether to log the refusal as a warning: true for a forbidden request or a server error, false for a malformed one.
func (r *refusal) isWarning() bool {
	return r.status == http.StatusForbidden || r.status >= http.StatusInternalServerError
}

// negotiate checks an upgrade request.
func (o *WebSocketOptions) negotiate(r *http.Request, sharedPort bool) (u upgrade, _ *refusal) {
	has := func(header, token string) bool {
		return httpguts.HeaderValuesContainsToken(r.Header.Values(header), token)
	}
	if r.Method != http.MethodGet || !r.ProtoAtLeast(1, 1) || !has("Connection", "upgrade") ||
		!has("Upgrade", "websocket") || !has("Sec-WebSocket-Version", "13") {
		return u, &refusal{http.StatusUpgradeRequired, "this endpoint requires an HTTP/1.1 GET request with an upgrade to WebSocket version 13"}
	}
	key := r.Header.Get("Sec-WebSocket-Key")
	if nonce, err := base64.StdEncoding.DecodeString(key); err != nil || len(nonce) != 16 {
		return u, &refusal{http.StatusBadRequest, "the Sec-WebSocket-Key header must be 16 bytes in base64"}
	}
	digest := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	u.acceptKey = base64.StdEncoding.EncodeToString(digest[:])

	origin := r.Header.Get("Origin")
	access := checkOrigin(o.Origins, origin, r.Host, sharedPort)
	if access == originRefused && validateOrigin(origin) != nil { // do not quote it: a full URL can hold credentials
		return u, &refusal{http.StatusForbidden, "the Origin header is malformed; send scheme://host[:port], and add it to " + o.originsSetting()}
	}
	if access == originRefused {
		return u, &refusal{http.StatusForbidden, fmt.Sprintf("origin %.256q is not allowed; add it to %s", origin, o.originsSetting())}
	}
	u.notLoopback = access == originNotLoopback

	offered := strings.FieldsFunc(strings.Join(r.Header.Values("Sec-WebSocket-Protocol"), ","), func(c rune) bool { return c == ',' || c == ' ' || c == '\t' })
	if i := slices.IndexFunc(o.Subprotocols, func(p string) bool { return slices.Contains(offered, p) }); i >= 0 {
		u.subprotocol = o.Subprotocols[i]
	} else if o.RequireSubprotocol {
		return u, &refusal{http.StatusBadRequest, "the Sec-WebSocket-Protocol header must offer " + strings.Join(o.Subprotocols, " or ")}
	}

	if o.HTTPAuth && r.Header.Get("Authorization") != "" {
		user, password, ok := r.BasicAuth()
		if !ok {
			return u, &refusal{http.StatusBadRequest, "the Authorization header must contain Basic credentials"}
		}
		u.credentials = &auth.Credentials{User: user, Password: password}
	}
	if o.Available != nil {
		if err := o.Available(); err != nil {
			return u, &refusal{http.StatusServiceUnavailable, err.Error()}
		}
	}
	return u, nil
}

func (u *upgrade) response(o *WebSocketOptions) []byte {
	// Fill the map directly: Header.Set would change "Sec-WebSocket" to "Sec-Websocket", and some embedded clients are case-sensitive.
	h := http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-WebSocket-Accept": {u.acceptKey}}
	if u.subprotocol != "" {
		h["Sec-WebSocket-Protocol"] = []string{u.subprotocol}
	}
	maps.Copy(h, o.Header)
	return httpResponse(http.StatusSwitchingProtocols, h, "")
}

func (o *WebSocketOptions) refusalHeader(r *refusal) http.Header {
	h := http.Header{"Connection": {"close"}, "Content-Type": {"text/plain; charset=utf-8"}, "X-Content-Type-Options": {"nosniff"}}
	if r.status == http.StatusUpgradeRequired {
		h.Set("Upgrade", "websocket")
		h.Set("Sec-WebSocket-Version", "13")
	}
	maps.Copy(h, o.Header)
	return h
}

func (r *refusal) response(o *WebSocketOptions) []byte {
	h, body := o.refusalHeader(r), r.text+"\n"
	h.Set("Content-Length", strconv.Itoa(len(body)))
	return httpResponse(r.status, h, body)
}

func httpResponse(status int, h http.Header, body string) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status))
	h.Write(&b) // a bytes.Buffer never fails
	b.WriteString("\r\n" + body)
	return b.Bytes()
}
