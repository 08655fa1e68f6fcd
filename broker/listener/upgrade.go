package listener

import (
	"bytes"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/warrenmq/warren/broker/auth"
)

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
