package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
)

// Error is an error with its HTTP response.
type Error struct {
	Status int
	Code   errcode.Code // optional; see codedResponse
	Body   any          // encoded as JSON; nil for an empty body

	denied []any // if set, the Gate logs a denial with these attributes
	retry  bool  // adds the header Retry-After
}

func (e *Error) Error() string { return fmt.Sprintf("HTTP %d: %v", e.Status, e.Body) }

// WithCode sets the code of a new error, and returns the error.
func (e *Error) WithCode(c errcode.Code) *Error {
	e.Code = c
	return e
}

// Problem is the standard body of an error response.
type Problem struct {
	Error  string `json:"error"`
	Reason string `json:"reason"`
}

// DetailedProblem is an error response body with an extra explanation, which RabbitMQ gives only in its command-line tools, or with commands.
type DetailedProblem struct {
	Problem
	Detail   string           `json:"detail,omitempty"`
	Commands []remedy.Command `json:"commands,omitempty"`
}

// MemberProblem is the body of a 400 response about one field of the request. See BadField.
type MemberProblem struct {
	Error  string    `json:"error"`
	Reason [2]string `json:"reason"`
}

// BadField returns a 400 error for a field of the request body. The second argument is the field's name or value.
func BadField(what, which string) error {
	return &Error{Status: http.StatusBadRequest, Body: MemberProblem{"bad_request", [2]string{what, which}}}
}

// NewError returns an error with a Problem as its body.
func NewError(status int, kind, reason string) *Error {
	return &Error{Status: status, Body: Problem{kind, reason}}
}

var (
	// ErrMissing is the 404 for an object in the path that does not exist.
	ErrMissing error = NewError(http.StatusNotFound, "Object Not Found", "Not Found").WithCode(errcode.ObjectNotFound)
	// ErrNoRoute is the 404 for an unknown path. As in RabbitMQ, it has the body of ErrMissing.
	ErrNoRoute error = NewError(http.StatusNotFound, "Object Not Found", "Not Found").WithCode(errcode.UnknownRoute)
	// ErrNoVHost is the 404 for an operation in a virtual host that does not exist.
	ErrNoVHost error = NotFound("vhost_not_found").WithCode(errcode.VHostNotFound)
	// ErrBodyTooLarge is the 400 for a request whose body exceeds the size limit.
	ErrBodyTooLarge error = BadRequest("Exceeded HTTP request body size limit").WithCode(errcode.TooLarge)
	// ErrLoginFailed is the 401 for wrong credentials.
	ErrLoginFailed error = NewError(http.StatusUnauthorized, "not_authorized", "Login failed").WithCode(errcode.LoginFailed)
)

// NotFound returns the 404 for a change that depends on a missing object.
func NotFound(reason string) *Error { return NewError(http.StatusNotFound, "not_found", reason) }

// BadRequest returns a 400.
func BadRequest(reason string) *Error {
	return NewError(http.StatusBadRequest, "bad_request", reason)
}

// Unavailable returns a 503.
func Unavailable(err error) *Error {
	return NewError(http.StatusServiceUnavailable, "service_unavailable", err.Error())
}

// NotAuthorized returns a 401 that is not logged.
func NotAuthorized(code errcode.Code, reason string) *Error {
	return NewError(http.StatusUnauthorized, "not_authorised", reason).WithCode(code)
}

// Refuse returns a 401 error. The denial is logged unless the request comes from an event stream.
func Refuse(c *Caller, code errcode.Code, reason string) error {
	e := NotAuthorized(code, reason)
	if !c.Watching {
		e.denied = []any{"user", c.Name(), "from", c.From, "reason", reason}
	}
	return e
}

// AccessRefused returns the 401 for a failed permission check. The cause is logged, but not sent to the client.
func AccessRefused(c *Caller, cause error) error {
	code := errcode.AccessRefused
	if errcode.Of(cause).Code == errcode.TopicRefused { // other codes could reveal what exists
		code = errcode.TopicRefused
	}
	e := NotAuthorized(code, "Access refused.")
	e.denied = []any{"user", c.Name(), "from", c.From, "error", cause}
	return e
}

// codedResponse returns a new *Error for err. Its code is that of the *Error in err, or else the one that err carries, or else the default
// for the status.
func codedResponse(err error) *Error {
	e := *responseTo(err)
	return e.WithCode(errcode.ForResponse(e.Status, cmp.Or(e.Code, errcode.Of(err).Code)))
}

// InPath returns err, which may be nil, with the code ObjectNotFound in place of NotFound. Use it if the missing object is in the path.
func InPath(err error) error {
	if err == nil {
		return nil
	}
	if response := codedResponse(err); response.Code == errcode.NotFound {
		return response.WithCode(errcode.ObjectNotFound)
	}
	return err
}

// WriteError responds with an error and its code.
func WriteError(w http.ResponseWriter, err error) {
	e := codedResponse(err)
	w.Header().Set(errcode.Header, string(e.Code))
	if e.retry {
		w.Header().Set("Retry-After", "1")
	}
	if problem, ok := e.Body.(Problem); ok {
		writeJSON(w, e.Status, DetailedProblem{Problem: problem, Commands: remedy.Of(err)})
	} else if e.Body != nil {
		writeJSON(w, e.Status, e.Body)
	} else {
		w.WriteHeader(e.Status)
	}
}

// responseTo converts a handler or broker error to an HTTP error response.
func responseTo(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if refusal, ok := errors.AsType[*topology.Error](err); ok {
		switch {
		case errors.Is(err, standby.ErrConflict):
			return NewError(http.StatusConflict, "conflict", refusal.Text)
		case errors.Is(err, topology.ErrNotFound):
			return NotFound(refusal.Text)
		case errors.Is(err, topology.ErrAccessRefused), errors.Is(err, topology.ErrNotAllowed):
			return NotAuthorized(errcode.AccessRefused, "Access refused.")
		}
		return BadRequest(refusal.Text)
	}
	if refusal, ok := errors.AsType[*auth.Error](err); ok {
		return BadRequest(refusal.Text)
	}
	if errors.Is(err, leader.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		return Unavailable(err)
	}
	return NewError(http.StatusInternalServerError, "internal_server_error", err.Error())
}

// Errors of forgetting a node. Each text states the remedy.
var (
	ErrNodeRunning = errors.New("stop it first")
	ErrNeeded      = errors.New("restart it, wait until it is ready, and retire it with remove_node, which loses nothing")
)

// ForgetError returns the response to a failure to forget a node, or with replaced, its earlier data directories.
func ForgetError(err error, node string, replaced bool) error {
	switch {
	case errors.Is(err, ErrNodeRunning):
		return NewError(http.StatusConflict, "conflict", err.Error())
	case errors.Is(err, ErrNeeded) && replaced:
		return remedy.With(NewError(http.StatusPreconditionFailed, "precondition_failed",
			"an earlier data directory of node "+node+" may hold the only copy of messages; start the node on that directory, or use force if it is lost"),
			remedy.Run(remedy.DataLost, "forget_cluster_node --replaced --force -- %s", node))
	case errors.Is(err, ErrNeeded): // remove_node needs the node to run
		return remedy.With(NewError(http.StatusPreconditionFailed, "precondition_failed", err.Error()),
			remedy.Run(remedy.Intended, "remove_node -- %s", node).On(node), remedy.Run(remedy.DataLost, "forget_cluster_node --force -- %s", node))
	}
	return Unavailable(err)
}
