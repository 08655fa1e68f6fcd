// Package managementnode serves AMQP 1.0 requests to the address /management. It supports token refresh and HTTP-style operations on
// queues, exchanges and bindings. Requests and responses use RabbitMQ's format.
//
// The package turns one encoded request into one encoded response. Package amqp10 implements the links that carry them.
package managementnode

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/errcode"
)

// Address is the address to which a client attaches both its request link and its response link.
const Address = "/management"

// MaxRequestBytes is the size limit of a request.
const MaxRequestBytes = 128 << 10

// Result is the outcome of a request.
type Result struct {
	Response []byte // an encoded message
	// Refresh is set if the client sent a new Token. The caller applies the token after queuing the response.
	Refresh bool
	Token   string
}

// Handle serves a request on the client's goroutine. Most failures become responses with an HTTP status. It returns only two
// errors: a *wire10.Error if no response is possible, and auth.ErrRefused for a missing permission.
func Handle(ctx context.Context, s *core.Session, message []byte) (Result, error) {
	r, err := parseRequest(message)
	if err != nil {
		return Result{}, err
	}
	r.session = s
	status, body, err := r.serve(ctx)
	if errors.Is(err, auth.ErrRefused) {
		return Result{}, err
	}
	if err != nil {
		refused := asRefusal(err)
		status, body = refused.status, strings.ToValidUTF8(refused.text, "\uFFFD")
		countRefusal(s, r.method, refused, errcode.Of(err))
		if status >= http.StatusServiceUnavailable {
			s.Logger().Warn("management request failed", "method", r.method, "path", r.target, "error", err)
		}
	}
	r.result.Response = encodeResponse(r.id, status, body)
	return r.result, nil
}

type request struct {
	session        *core.Session
	id             wire10.Raw
	method, target string
	body           wire10.Raw
	result         Result
}

func parseRequest(message []byte) (*request, error) {
	sections, err := wire10.ScanMessage(message)
	if err != nil {
		return nil, err
	}
	if sections.Properties == nil || sections.BodyKind != wire10.BodyValue {
		return nil, wire10.Errorf(wire10.InvalidField, "a management request needs properties and an amqp-value body")
	}
	p, err := wire10.ParseProperties(sections.Properties)
	if err != nil {
		return nil, err
	}
	method, _ := p.Subject.Text()
	target, _ := p.To.Text()
	if replyTo, _ := p.ReplyTo.Text(); string(replyTo) != "$me" || len(method) == 0 || len(target) == 0 {
		return nil, wire10.Errorf(wire10.InvalidField, "a management request needs the method in 'subject', the path in 'to', and '$me' in 'reply-to'")
	}
	return &request{id: p.MessageID, method: string(method), target: string(target), body: wire10.SectionValue(sections.Body)}, nil
}

func encodeResponse(id wire10.Raw, status int, body any) []byte {
	p := wire10.Properties{Subject: wire10.AppendString(nil, strconv.Itoa(status)), CorrelationID: id}
	b := wire10.AppendDescriptor(p.Append(nil), wire10.CodeApplicationProperties)
	b = wire10.AppendValue(b, wire10.Map{{Key: "http:response", Value: "1.1"}})
	return wire10.AppendValue(wire10.AppendDescriptor(b, wire10.CodeValue), body)
}

// operations maps a method and path to a handler. In the keys, * replaces the second path segment.
// The handlers of queues and exchanges get that segment as a decoded and checked name.
var operations = map[string]func(r *request, ctx context.Context, segment string) (status int, body any, err error){
	"GET /queues/*":             (*request).getQueue,
	"PUT /queues/*":             (*request).declareQueue,
	"DELETE /queues/*":          (*request).deleteQueue,
	"DELETE /queues/*/messages": (*request).purgeQueue,
	"PUT /exchanges/*":          (*request).declareExchange,
	"DELETE /exchanges/*":       (*request).deleteExchange,
	"POST /bindings":            (*request).bind,
	"GET /bindings":             (*request).listBindings,
	"DELETE /bindings/*":        (*request).unbind,
	"PUT /auth/tokens":          (*request).setToken,
}

func (r *request) serve(ctx context.Context) (status int, body any, err error) {
	path, query, _ := strings.Cut(r.target, "?")
	segments, variable := strings.Split(path, "/"), ""
	if len(segments) > 2 && segments[1] != "auth" {
		variable, segments[2] = segments[2], "*"
	}
	route := r.method + " " + strings.Join(segments, "/")
	operation := operations[route]
	switch {
	case operation == nil:
		return 0, nil, refuse(http.StatusBadRequest, "unsupported request %s %s", r.method, path)
	case route == "GET /bindings":
		variable = query
	case query != "":
		return 0, nil, refuse(http.StatusBadRequest, "%s %s takes no query parameters", r.method, path)
	}
	if (r.method == "GET" || r.method == "DELETE") && !r.body.IsNull() {
		return 0, nil, refuse(http.StatusBadRequest, "the body of a %s request must be null", r.method)
	}
	if segments[1] == "queues" || segments[1] == "exchanges" {
		if variable, err = parseName(variable); err != nil {
			return 0, nil, err
		}
	}
	return operation(r, ctx, variable)
}

func (r *request) setToken(context.Context, string) (int, any, error) {
	if r.body.Type() != wire10.TypeBinary {
		return 0, nil, refuse(http.StatusBadRequest, "the token must be of type binary, not %v", r.body.Type())
	}
	token, _ := r.body.Bytes()
	r.result.Refresh, r.result.Token = true, string(token)
	return http.StatusNoContent, nil, nil
}

// refusal is an error that is sent to the client as a response with an HTTP status.
type refusal struct {
	status int
	text   string
}

func (e *refusal) Error() string { return e.text }

func refuse(status int, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

// countRefusal counts a failed request. A GET changes nothing, and libraries use it to test whether a queue exists.
func countRefusal(s *core.Session, method string, r *refusal, d errcode.Details) {
	kind := core.PreconditionFailed
	switch {
	case method == "GET":
		return
	case r.status == http.StatusForbidden:
		kind = core.AccessRefused
	case r.status == http.StatusNotFound:
		kind = core.NotFound
	case r.status >= http.StatusServiceUnavailable:
		kind = core.Internal
	}
	s.CountRefusedRequest(errcode.With(&core.Error{Kind: kind, Text: r.text}, d))
}

func asRefusal(err error) *refusal {
	if e, ok := errors.AsType[*refusal](err); ok {
		return e
	}
	switch e := core.Classify(err); {
	case e.Kind == core.AccessRefused:
		return &refusal{http.StatusForbidden, e.Text}
	case e.Kind != core.Internal:
		return &refusal{http.StatusBadRequest, e.Text}
	case e.Text == "":
		return &refusal{http.StatusServiceUnavailable, "the request failed; see the broker's log"}
	default:
		return &refusal{http.StatusServiceUnavailable, e.Text}
	}
}

// withStatus overrides the default HTTP status (see asRefusal) if err is of the given kind.
func withStatus(err error, kind core.Kind, status int) error {
	if e := core.Classify(err); e.Kind == kind {
		return errcode.With(&refusal{status, e.Text}, errcode.Of(err))
	}
	return err
}

// maxShortString is the length limit for names and keys in AMQP 0-9-1. It applies here because both protocols access the same objects.
const maxShortString = 255

func checkShortString(what, text string) error {
	switch {
	case len(text) > maxShortString:
		return refuse(http.StatusBadRequest, "%s has %d bytes; the limit is %d", what, len(text), maxShortString)
	case !utf8.ValidString(text):
		return refuse(http.StatusBadRequest, "%s %q is not valid UTF-8", what, text)
	}
	return nil
}

// checkName rejects a name with line breaks. The core would strip them, so the request could affect an object with a different name.
func checkName(name string) error {
	if strings.ContainsAny(name, "\r\n") {
		return refuse(http.StatusBadRequest, "Bad name '%s': line feed and carriage return characters not allowed", name)
	}
	return checkShortString("the name", name)
}

func parseName(segment string) (string, error) {
	name, err := url.PathUnescape(segment)
	if err != nil {
		return "", refuse(http.StatusBadRequest, "bad path segment '%s': %v", segment, err)
	}
	return name, checkName(name)
}
