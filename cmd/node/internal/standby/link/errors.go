package link

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/standby"
)

// maxErrorBytes limits how much of an error response is read.
const maxErrorBytes = 2 << 10

// class orders failures by how much they tell an operator. A call reports the highest.
type class int

const (
	unreachable class = iota
	unavailable
	misconfigured
	refused
)

// failure describes why one URL did not serve a call.
type failure struct {
	class    class
	conflict bool
	noRoute  bool
	text     string
}

func (f *failure) toError(call string, urls int) error {
	switch {
	case f.noRoute && call == standby.CallFailback:
		return standby.ErrUnknownCall
	case f.conflict:
		return standby.Conflict("%s", f.text)
	case f.class == refused, f.class == misconfigured && call == standby.CallPair: // later on, the same failure may be temporary
		return standby.Invalid("%s", f.text)
	case urls > 1:
		return fmt.Errorf("none of %d URLs works: %s", urls, f.text)
	}
	return errors.New(f.text)
}

func (a *attempt) fail(c class, format string, args ...any) *failure {
	return &failure{class: c, text: standby.Printable(a.base + " " + fmt.Sprintf(format, args...))}
}

// explainError describes a request that got no response.
func (a *attempt) explainError(err error) *failure {
	if _, is := errors.AsType[tls.RecordHeaderError](err); is {
		return a.fail(misconfigured, "does not use TLS; give the port of the TLS management listener, or an http:// URL")
	}
	if bad, is := errors.AsType[*tls.CertificateVerificationError](err); is {
		return a.fail(misconfigured, "has a certificate that cannot be verified (%v); "+
			"give follow its CA certificate (--from-cacert for the primary, --own-cacert for the standby), "+
			"and use a host name that the certificate has", bad.Err)
	}
	if op, is := errors.AsType[*net.OpError](err); is && op.Op == "remote error" {
		return a.fail(misconfigured, "refused the TLS handshake (%v); the listener must allow TLS 1.2 or later, "+
			"and must not require a client certificate", op.Err)
	}
	if strings.Contains(err.Error(), "malformed HTTP") { // net/http has no type for this error
		return a.fail(misconfigured, "does not respond with HTTP; give the management port, and use https:// if it has TLS")
	}
	return a.fail(unreachable, "is unreachable (%v); check the scheme, the address, the network and that the node is running", err)
}

// httpRefusals has the statuses with which a proxy refuses a request although the port and the path are right.
var httpRefusals = map[int]struct {
	class  class
	remedy string
}{
	http.StatusUnauthorized:                {misconfigured, "it must pass the Authorization header on, and not require a login of its own"},
	http.StatusForbidden:                   {misconfigured, "allow this cluster's addresses to send POST requests to " + standby.LinkPath},
	http.StatusProxyAuthRequired:           {misconfigured, "the link cannot log in to a proxy, so exempt this cluster's addresses"},
	http.StatusRequestTimeout:              {unavailable, "check the network, and raise the proxy's timeout for requests"},
	http.StatusRequestEntityTooLarge:       {misconfigured, "raise its limit on the size of requests to " + standby.LinkPath},
	http.StatusUnsupportedMediaType:        {misconfigured, "allow the content type " + standby.MediaType},
	http.StatusExpectationFailed:           {misconfigured, `it must accept the header "Expect: 100-continue"`},
	http.StatusMisdirectedRequest:          {misconfigured, "use a host name that it serves"},
	http.StatusTooManyRequests:             {unavailable, "exempt " + standby.LinkPath + " from its rate limit"},
	http.StatusRequestHeaderFieldsTooLarge: {misconfigured, "raise its limit on the size of headers"},
}

// explainResponse describes a response that does not come from the link's handler.
func (a *attempt) explainResponse(r *http.Response) *failure {
	text, _ := io.ReadAll(io.LimitReader(r.Body, maxErrorBytes)) // the status alone is enough for a description
	var problem struct{ Error, Reason string }
	fromAPI := json.Unmarshal(text, &problem) == nil && problem.Error != "" && problem.Reason != ""
	switch code := r.StatusCode; {
	case code == http.StatusBadRequest && !fromAPI && bytes.Contains(text, []byte("HTTPS")):
		return a.fail(misconfigured, "uses TLS; change the URL to https://")
	case code >= 300 && code < 400:
		return a.fail(misconfigured, "redirects to another address; give the final URL, with its path prefix")
	case code == http.StatusUnauthorized && errcode.Received(errcode.Code(r.Header.Get(errcode.Header)), problem.Reason) == errcode.LoginFailed:
		return a.fail(refused, "refused the login of user %q; check the user name and the password", a.peer.User)
	case code == http.StatusUnauthorized && fromAPI:
		return a.fail(refused, "refused user %q: %s", a.peer.User, problem.Reason)
	case (code == http.StatusBadRequest || code == http.StatusConflict) && fromAPI:
		f := a.fail(refused, "refused the request: %s", problem.Reason)
		f.conflict = code == http.StatusConflict
		return f
	case code >= 500 && fromAPI:
		return a.fail(unavailable, "cannot serve the request now: %s", problem.Reason)
	case code >= 500:
		return a.fail(unavailable, "responded with HTTP status %d; check that the node behind this address is running", code)
	case code == http.StatusNotFound && fromAPI:
		f := a.fail(misconfigured, "has no standby routes; check the URL's path prefix, and that the server is Warren 0.4.0 or later")
		f.noRoute = true
		return f
	}
	if refusal, known := httpRefusals[r.StatusCode]; known {
		status := fmt.Sprintf("refused the request with HTTP status %d (%s)", r.StatusCode, http.StatusText(r.StatusCode))
		if fromAPI {
			return a.fail(refusal.class, "%s: %s", status, problem.Reason)
		}
		return a.fail(refusal.class, "%s, probably at a proxy or load balancer; %s", status, refusal.remedy)
	}
	return a.fail(misconfigured, "is not the HTTP API of Warren 0.4.0 or later (HTTP status %d); "+
		"check the port and the path prefix", r.StatusCode)
}
