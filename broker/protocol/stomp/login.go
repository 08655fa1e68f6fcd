package stomp

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
)

const supportedVersions = "1.0,1.1,1.2"

// connectRequest holds the parameters of a CONNECT frame. For an implicit connect, it holds the defaults.
type connectRequest struct {
	version frame.Version
	vhost   string
	// Intervals for outgoing and incoming heartbeats. Zero disables heartbeats in that direction.
	sendInterval, receiveInterval time.Duration

	login, passcode       string
	hasLogin, hasPasscode bool
}

func parseConnect(f *frame.Frame, defaultVHost string) (r connectRequest, err error) {
	if accepted, ok := f.Header("accept-version"); ok {
		if r.version, err = negotiateVersion(string(accepted)); err != nil {
			return r, err
		}
	}
	header := func(name string) (string, bool) {
		value, ok := f.Header(name)
		if r.version == frame.V10 {
			return strings.TrimLeft(string(value), " "), ok
		}
		return string(value), ok
	}
	r.login, r.hasLogin = header("login")
	r.passcode, r.hasPasscode = header("passcode")
	r.vhost = defaultVHost
	if host, ok := header("host"); ok {
		r.vhost = host
	}
	if pair, ok := header("heart-beat"); ok {
		clientSends, clientReceives, _ := strings.Cut(pair, ",")
		var ok1, ok2 bool
		r.receiveInterval, ok1 = heartbeatInterval(clientSends)
		r.sendInterval, ok2 = heartbeatInterval(clientReceives)
		if !ok1 || !ok2 {
			return r, errorf("Bad CONNECT", "'heart-beat' must be two numbers of milliseconds, such as 10000,10000.\n")
		}
	}
	return r, nil
}

func negotiateVersion(accepted string) (frame.Version, error) {
	for _, v := range [...]frame.Version{frame.V12, frame.V11, frame.V10} {
		for text := range strings.SplitSeq(accepted, ",") {
			if strings.TrimSpace(text) == v.String() {
				return v, nil
			}
		}
	}
	return frame.V10, errorf("Version mismatch", "Supported versions are %s\n", supportedVersions)
}

// heartbeatInterval parses an interval in milliseconds and rounds it down to whole seconds. A positive interval is never rounded to zero.
func heartbeatInterval(text string) (time.Duration, bool) {
	ms, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
	if ms == 0 {
		return 0, err == nil
	}
	return time.Duration(max(ms/1000, 1)) * time.Second, err == nil
}

// attempt selects the login credentials. It also returns RabbitMQ's name for the source of the credentials.
func (c *conn) attempt(r *connectRequest) (a auth.Attempt, source string) {
	cfg, nc := &c.server.cfg, c.nc
	a = auth.Attempt{
		Protocol: protocolLabel, Peer: nc.RemoteAddr(), TLS: nc.TLS,
		WithoutSASL: true, Mechanism: auth.Plain, User: cfg.DefaultUser, Password: cfg.DefaultPass,
	}
	switch {
	case nc.WebSocket && cfg.UseHTTPAuth:
		if nc.Credentials != nil {
			a.User, a.Password = nc.Credentials.User, nc.Credentials.Password
		}
		return a, "config"
	case !r.hasLogin && cfg.SSLCertLogin && nc.TLS != nil && len(nc.TLS.PeerCertificates) > 0:
		a.Mechanism, a.User, a.Password = auth.External, "", ""
		return a, "ssl"
	case !r.hasLogin:
		if r.hasPasscode {
			a.Password = r.passcode
		}
		return a, "config"
	}
	// Use the default password only for the default user. Otherwise a client could try that password on any account.
	if r.hasPasscode || r.login != cfg.DefaultUser {
		a.Password = r.passcode
	}
	a.User = r.login
	return a, "stomp_headers"
}

// errLoginRefused marks a failed login. The connection is then kept open until the failed-login delay has passed.
var errLoginRefused = errors.New("login refused")

// login handles the client's first frame, and opens its vhost.
func (c *conn) login(ctx context.Context, first *frame.Frame) (r connectRequest, err error) {
	cfg := &c.server.cfg
	implicit := !first.IsConnect()
	if implicit {
		if !cfg.ImplicitConnect || c.nc.WebSocket {
			return r, errorf("Illegal command", "You must log in using CONNECT first")
		}
		first = &frame.Frame{}
	}
	if r, err = parseConnect(first, cfg.DefaultVHost); err != nil {
		return r, err
	}
	c.version = r.version
	a, source, err := c.authenticate(ctx, r, string(first.Command) == "STOMP")
	if err != nil {
		return r, err
	}
	if vhost := frame.Unescape(r.vhost); vhost != r.vhost && c.client.Identity().VHostAccess(vhost) == nil {
		r.vhost = vhost
	}
	info := &c.client.Info
	info.Protocol, info.Mechanism, info.Heartbeat = "STOMP "+r.version.String(), a.Mechanism, r.receiveInterval
	if c.nc.WebSocket {
		info.Protocol = "Web " + info.Protocol
	}
	c.details = map[string]any{
		"session_id": c.sessionID, "version": r.version.String(),
		"auth_login": info.User, "auth_mechanism": source, "implicit_connect": cfg.ImplicitConnect,
	}
	if err := c.client.Open(ctx, r.vhost); err != nil {
		return r, c.openError(r.vhost, err)
	}
	return r, c.server.admit(c)
}

// authenticate checks the client's credentials. STOMP does not escape the headers of the first frame, but RabbitMQ unescapes them, and
// stomp.py escapes them. Credentials that can be read both ways are tried in both. An external backend such as LDAP sees a wrong first
// guess as a failed login, so likelyEscaped selects the order: stomp.py sends STOMP, and most other clients send CONNECT.
func (c *conn) authenticate(ctx context.Context, r connectRequest, likelyEscaped bool) (a auth.Attempt, source string, err error) {
	second, _ := c.attempt(&r)
	r.login, r.passcode = frame.Unescape(r.login), frame.Unescape(r.passcode)
	a, source = c.attempt(&r)
	if a.Mechanism == auth.Plain && a.User == "" && !r.hasLogin {
		return a, source, errorf("Bad CONNECT", "Missing login or passcode header(s)")
	}
	if !likelyEscaped {
		a, second = second, a
	}
	if a.User != second.User || a.Password != second.Password {
		a.Alternative = &auth.Credentials{User: second.User, Password: second.Password}
	}
	if err = c.client.Login(ctx, a); err != nil {
		err = loginError(&a, err)
	}
	return a, source, err
}

func loginError(a *auth.Attempt, err error) error {
	if !errors.Is(err, auth.ErrRefused) {
		return err
	}
	e := errorf("Bad CONNECT", "Access refused for user '%.255s'", a.User)
	switch {
	case errors.Is(err, auth.ErrLoopbackOnly):
		e.detail = "non-loopback access denied"
	case a.Mechanism == auth.External:
		e.detail = "Access refused for the user in the client certificate"
	}
	e.cause = err
	return fmt.Errorf("%w: %w", errLoginRefused, e)
}

// openError returns the error to send when a vhost cannot be opened. The error names any exceeded limit, but does not reveal whether the
// vhost exists.
func (c *conn) openError(vhost string, err error) error {
	if core.Classify(err).Kind == core.Internal || core.IsClosed(err) {
		return err
	}
	e := errorf("Bad CONNECT", "Virtual host '%.255s' access denied", vhost)
	e.cause = err
	if c.client.Identity().VHostAccess(vhost) == nil {
		e.detail, e.cause = core.Classify(err).Text, nil
	}
	return e
}

// appendConnected appends CONNECTED, whose headers are never escaped.
func (c *conn) appendConnected(dst []byte, r *connectRequest) []byte {
	dst = frame.AppendCommand(dst, "CONNECTED")
	if cfg := &c.server.cfg; !cfg.HideServerInfo {
		dst = frame.AppendHeader(dst, frame.V10, "server", cfg.ServerInfo)
	}
	dst = fmt.Appendf(dst, "session:%s\nheart-beat:%d,%d\nversion:%v\n",
		c.sessionID, r.sendInterval.Milliseconds(), r.receiveInterval.Milliseconds(), r.version)
	return frame.AppendBody(dst, "")
}
