package control

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/remedy"
)

// ErrUnreachable means that the request got no response from the node.
var ErrUnreachable = errors.New("cannot reach the node")

// Refusal is an error response from the node.
type Refusal struct {
	Code   int
	Reason string
	Body   []byte // the raw response body
	Path   string // the request's path, as it was passed to the client

	//lint:ignore U1000 package errcode uses it through an unexported method
	errorDetails
}

type errorDetails = errcode.Carrier

var _ errcode.Error = (*Refusal)(nil)

func (r *Refusal) Error() string { return r.Reason }

// localBase is the placeholder URL for requests over a node's Unix socket.
const localBase = "http://node"

// Client sends requests to one node, over its control socket or its HTTP API.
type Client struct {
	location string // data directory or URL, for error messages
	base     string // URL prefix of all requests
	user     *url.Userinfo
	http     http.Client

	// Dry, if set, enables dry-run mode. The client then passes mutating requests to Dry instead of sending them.
	Dry func(method, path string)
	// Unchecked, if set with Dry, makes the node check each mutating request without performing it. The client returns the node's
	// response, which may be empty, and calls Unchecked for each check that the node has left out.
	Unchecked func(what string)
	// Warn, if set, receives the warnings that the node attaches to a response.
	Warn func(text string)
}

// NewClient returns a client for the local node whose data directory is dir.
func NewClient(dir string) *Client {
	return &Client{location: dir, base: localBase, http: http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dial(ctx, dir)
		},
	}}}
}

// DataDir returns the data directory of a local node, or "" for a client from NewRemote.
func (c *Client) DataDir() string {
	if c.base != localBase {
		return ""
	}
	return c.location
}

// NewRemote returns a client for the HTTP API at a URL such as https://user:password@host:15671. Only the paths under
// /api are available remotely.
func NewRemote(address string, secure *tls.Config) (*Client, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, errors.New("the node URL is malformed; expected http://host:15672 or https://host:15671") // omit url.Parse's error, which could reveal the password
	}
	if (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return nil, fmt.Errorf("invalid node URL %s; expected http://host:15672 or https://host:15671", u.Redacted())
	}
	user := u.User
	u.User, u.RawQuery, u.Fragment = nil, "", ""
	base := strings.TrimSuffix(strings.TrimSuffix(u.String(), "/"), "/api")
	return &Client{location: base, base: base, user: user, http: http.Client{
		Transport:     &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true, Proxy: http.ProxyFromEnvironment},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // do not follow redirects, which could send the password to another URL
	}}, nil
}

// Place returns the data directory of a local node, or the URL of a remote node. The URL omits the credentials.
func (c *Client) Place() string { return c.location }

// IsLocal reports whether the client uses the control socket of a node on this machine.
func (c *Client) IsLocal() bool { return c.base == localBase }

// Path builds a URL path under /api from the given segments, escaping each one.
func Path(segments ...string) string {
	var b strings.Builder
	b.WriteString("/api")
	for _, s := range segments {
		b.WriteByte('/')
		if s == "." || s == ".." { // escape the dots, so that the name is not mistaken for a relative path
			b.WriteString(strings.Repeat("%2E", len(s)))
		} else {
			b.WriteString(url.PathEscape(s))
		}
	}
	return b.String()
}

// Get fetches and decodes a JSON value.
func (c *Client) Get(ctx context.Context, path string, into any) error {
	b, err := c.Read(ctx, path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("invalid response from the node at %s: %w", c.location, err)
	}
	return nil
}

// Read fetches a raw response body.
func (c *Client) Read(ctx context.Context, path string) ([]byte, error) {
	b, _, err := c.do(ctx, http.MethodGet, path, nil, nil)
	return b, err
}

// Put sends a JSON value, and reports whether the resource was created.
func (c *Client) Put(ctx context.Context, path string, v any) (created bool, err error) {
	b, err := json.Marshal(v)
	if err != nil {
		return false, err
	}
	_, code, err := c.do(ctx, http.MethodPut, path, b, nil)
	return code == http.StatusCreated, err
}

// Post sends v as JSON. If the last argument is not nil, the response is decoded into it.
func (c *Client) Post(ctx context.Context, path string, v, into any) error {
	return c.Request(ctx, http.MethodPost, path, v, into)
}

// Request sends v as JSON with the given HTTP method. If "into" is not nil, the response is decoded into it.
func (c *Client) Request(ctx context.Context, method, path string, v, into any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	b, _, err := c.do(ctx, method, path, body, nil)
	if err != nil || into == nil || len(b) == 0 {
		return err
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("invalid response from the node at %s: %w", c.location, err)
	}
	return nil
}

// ReportWarnings passes the warnings of a successful command to the node's log and to doctor. It reports whether the node has them.
// RabbitMQ's tools leave standard error empty on success, and callers such as Salt take any text there for a failure.
func (c *Client) ReportWarnings(ctx context.Context, command, text string) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return text == "" || (c != nil && c.Post(ctx, Path("warren", "warnings"), map[string]string{"command": command, "text": text}, nil) == nil)
}

// Upload posts JSON text and returns the node's report, which may be empty.
func (c *Client) Upload(ctx context.Context, path string, text []byte) ([]byte, error) {
	b, _, err := c.do(ctx, http.MethodPost, path, text, http.Header{"Prefer": {"return=representation"}})
	return b, err
}

// Send sends v as JSON with the given HTTP method, and discards the response body.
func (c *Client) Send(ctx context.Context, method, path string, v any) error {
	return c.Request(ctx, method, path, v, nil)
}

// Delete sends a DELETE request. The optional reason is passed on to any clients that the deletion disconnects.
func (c *Client) Delete(ctx context.Context, path, reason string) error {
	header := http.Header{}
	if reason != "" {
		header.Set("X-Reason", reason)
	}
	_, _, err := c.do(ctx, http.MethodDelete, path, nil, header)
	return err
}

func (c *Client) do(ctx context.Context, method, path string, body []byte, header http.Header) ([]byte, int, error) {
	return c.exchange(ctx, method, path, bytes.NewReader(body), header)
}

// Exchange sends a request with a streamed body and returns the response body. The request body may be nil.
func (c *Client) Exchange(ctx context.Context, method, path string, header http.Header, body io.Reader) ([]byte, error) {
	b, _, err := c.exchange(ctx, method, path, body, header)
	return b, err
}

func (c *Client) exchange(ctx context.Context, method, path string, body io.Reader, header http.Header) ([]byte, int, error) {
	if !c.IsLocal() && !strings.HasPrefix(path, "/api/") {
		return nil, 0, &Refusal{Code: http.StatusNotFound,
			Reason: "this command works only over the node's control socket; run it on the node's machine, without --url"}
	}
	sent, dry := path, c.Dry != nil && method != http.MethodGet && !dryrun.IsReadOnly(ctx)
	if dry {
		c.Dry(method, path)
		if c.Unchecked == nil {
			return nil, http.StatusNoContent, nil
		}
		sent = dryrun.Path(path)
	}
	resp, err := c.send(ctx, method, sent, body, header)
	if err != nil {
		return nil, 0, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, 0, fmt.Errorf("invalid response from the node at %s: %w", c.location, err)
	}
	// A node that has dry runs sets an error code if the path in its URL is wrong.
	if dry && resp.StatusCode == http.StatusNotFound && resp.Header.Get(dryrun.Header) == "" && resp.Header.Get(errcode.Header) == "" {
		c.Unchecked("whether the node accepts the request, because it runs an older release")
		return nil, http.StatusNoContent, nil
	}
	c.passWarnings(resp)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return nil, resp.StatusCode, refusalOf(path, resp, b)
	}
	if dry {
		for _, what := range resp.Header.Values(dryrun.UncheckedHeader) {
			c.Unchecked(what)
		}
	}
	return b, resp.StatusCode, nil
}

// refusalOf returns a *Refusal that carries the response's error code.
func refusalOf(path string, resp *http.Response, body []byte) error {
	r := &Refusal{Code: resp.StatusCode, Reason: refusalText(resp.StatusCode, body), Body: body, Path: path}
	var advice struct{ Commands []remedy.Command }
	_ = json.Unmarshal(body, &advice)   // a body in another form has no commands
	var problem struct{ Reason string } // r.Reason may be the longer detail
	if json.Unmarshal(body, &problem) != nil {
		problem.Reason = r.Reason
	}
	return remedy.With(errcode.Received(errcode.Code(resp.Header.Get(errcode.Header)), problem.Reason).Wrap(r), advice.Commands...)
}

func refusalText(code int, body []byte) string {
	var problem struct{ Reason, Detail string }
	if json.Unmarshal(body, &problem) == nil && problem.Reason != "" {
		return cmp.Or(problem.Detail, problem.Reason)
	}
	var field struct{ Reason [2]string } // a problem and the name or value that has it
	if json.Unmarshal(body, &field) == nil && fieldProblems[field.Reason[0]] != "" {
		return fmt.Sprintf(fieldProblems[field.Reason[0]], field.Reason[1])
	}
	return cmp.Or(strings.TrimSpace(string(body)), http.StatusText(code))
}

// fieldProblems holds a sentence for each error that the HTTP API reports as a pair, as RabbitMQ does.
var fieldProblems = map[string]string{
	"not_string":           "%s must be a string",
	"not_int":              "%s must be a whole number in the property's range",
	"not_integer":          "%q is not a valid whole number",
	"not_base64":           "the payload %.64q is not valid base64",
	"unsupported_encoding": "the payload encoding must be string or base64, not %q",
}

// Login returns the credentials that the client sends. They are empty for the control socket.
func (c *Client) Login() (user, password string) {
	password, _ = c.user.Password()
	return c.user.Username(), password
}

// refusalBytes is the maximum number of bytes that readRefusal reads.
const refusalBytes = 64 << 10

// send sends a request with the client's credentials. The caller must close the response body.
func (c *Client) send(ctx context.Context, method, path string, body io.Reader, header http.Header) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return nil, err
	}
	maps.Copy(r.Header, header)
	if c.user != nil {
		r.SetBasicAuth(c.Login())
	}
	resp, err := c.http.Do(r)
	// Every error from Do is a url.Error. Unwrap it, because its text shows an internal URL that the user never typed.
	if addressed, ok := errors.AsType[*url.Error](err); ok {
		return nil, fmt.Errorf("%w at %s: %w", ErrUnreachable, c.location, addressed.Err)
	}
	return resp, err
}

// readRefusal returns the error in a response that was expected to be a stream, and closes the body.
func (c *Client) readRefusal(path string, resp *http.Response) error {
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, refusalBytes))
	if err != nil {
		return fmt.Errorf("invalid response from the node at %s: %w", c.location, err)
	}
	return refusalOf(path, resp, b)
}

// Download returns the response body as a stream. The caller must close it.
func (c *Client) Download(ctx context.Context, path string) (io.ReadCloser, error) {
	resp, err := c.send(ctx, http.MethodGet, path, nil, http.Header{"Accept-Encoding": {"identity"}}) // compression by a proxy would slow the download
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		c.passWarnings(resp)
		return resp.Body, nil
	}
	return nil, c.readRefusal(path, resp)
}

// Tunnel opens a connection to the node's AMQP front end through the control socket or the HTTP API. The connection has the identity of
// this client, so the node ignores the credentials in the AMQP handshake.
func (c *Client) Tunnel(ctx context.Context, vhost string) (net.Conn, error) {
	var socket net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { socket = got.Conn }})
	path := Path("warren", "vhosts", vhost, "amqp")
	resp, err := c.send(ctx, http.MethodGet, path, nil, http.Header{"Connection": {"Upgrade"}, "Upgrade": {"amqp"}, "Accept-Encoding": {"identity"}})
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return socket, nil // resp.Body has buffered nothing, because an AMQP client speaks first
	}
	return nil, c.readRefusal(path, resp)
}

// passWarnings calls Warn for each of the node's warnings in a response.
func (c *Client) passWarnings(resp *http.Response) {
	for _, warning := range resp.Header.Values("Warning") {
		if text, err := strconv.Unquote(strings.TrimPrefix(warning, "299 - ")); err == nil && c.Warn != nil { // the node uses warning code 299; ignore other Warning headers, which come from proxies
			c.Warn(text)
		}
	}
}
