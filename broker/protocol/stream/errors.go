package stream

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// refusal is an error with a given response code.
type refusal struct {
	code  frame.Code
	cause error
}

func (r *refusal) Error() string { return r.cause.Error() }
func (r *refusal) Unwrap() error { return r.cause }

func refuse(code frame.Code, format string, args ...any) error {
	return &refusal{code, fmt.Errorf(format, args...)}
}

// codeOf converts an error to a response code.
func codeOf(err error) frame.Code {
	if err == nil {
		return frame.OK
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.code
	}
	switch {
	case errors.Is(err, frame.ErrTooLarge):
		return frame.FrameTooLarge
	case errors.Is(err, frame.ErrUnknown), errors.Is(err, frame.ErrMalformed):
		return frame.UnknownFrame
	case errors.Is(err, core.ErrStreamExists):
		return frame.StreamExists
	case errors.Is(err, core.ErrSessionStopped):
		return frame.NoPublisher
	case errors.Is(err, leader.ErrExclusive), errors.Is(err, leader.ErrStreamLimit):
		return frame.PreconditionFailed
	case temporary(err):
		return frame.Unavailable
	}
	switch e := core.Classify(err); e.Kind {
	case core.Forced:
		return frame.Unavailable
	case core.PreconditionFailed:
		if e.Cause == budget.ErrFull { // the node has no memory for another subscription at present
			return frame.Unavailable
		}
	case core.NotFound:
		return frame.NoStream
	case core.AccessRefused:
		return frame.AccessRefused
	case core.Internal:
		return frame.InternalError
	}
	return frame.PreconditionFailed
}

// isRefusal reports whether a response counts as a refused request. Applications get the other codes in normal operation, and refused
// publishes are counted by the message.
func isRefusal(request frame.Key, code frame.Code) bool {
	switch code {
	case frame.OK, frame.StreamExists, frame.NoPublisher, frame.NoSubscription:
		return false
	case frame.NoStream:
		return request == frame.KeySubscribe || request == frame.KeyDeclarePublisher || request == frame.KeyMetadata
	}
	return request != frame.KeyPublish
}

// coreError converts an error for the core's counters of refusals.
func coreError(err error) error {
	if r, ok := errors.AsType[*refusal](err); ok && r.code != frame.Unavailable && core.Classify(err).Kind == core.Internal {
		return &core.Error{Kind: core.PreconditionFailed, Text: r.code.String()}
	}
	return err
}

// temporary reports whether an operation may succeed once the cluster has recovered.
func temporary(err error) bool {
	return errors.Is(err, leader.ErrUnavailable) || errors.Is(err, leader.ErrNotLeading) || errors.Is(err, context.DeadlineExceeded)
}

// errLoginRefused marks a failed login, after which the socket stays open for the login penalty.
var errLoginRefused = errors.New("login refused")

// loginError converts the error of a login or a renewal.
func loginError(err error) error {
	code := frame.InternalError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, auth.ErrUnknownMechanism):
		return &refusal{frame.UnknownMechanism, err}
	case errors.Is(err, auth.ErrMalformed):
		return &refusal{frame.SaslError, err}
	case errors.Is(err, auth.ErrNotAllowed):
		return &refusal{frame.VHostRefused, err}
	case errors.Is(err, auth.ErrLoopbackOnly):
		code = frame.LoopbackOnly
	case errors.Is(err, auth.ErrRefused):
		code = frame.AuthenticationFailed
	case errors.Is(err, core.ErrUserChanged):
		code = frame.UserChanged
	}
	return refuse(code, "%w: %w", errLoginRefused, err)
}

// countError counts an outgoing frame if it reports an error.
func countError(counts *stats.Protocol, command frame.Command) {
	if code := codeIn(command); code != frame.OK && int(code) < len(counts.StreamErrors) {
		counts.StreamErrors[code].Add(1)
	}
}

// codeIn returns the code of a frame that can report an error, and OK for any other. The codes in a metadata response do not count, because
// they describe streams and not the request.
func codeIn(command frame.Command) frame.Code {
	switch m := command.(type) {
	case *frame.Response:
		return m.Code
	case *frame.SaslAuthenticateResponse:
		return m.Code
	case *frame.OpenResponse:
		return m.Code
	case *frame.Close:
		return m.Code
	case *frame.MetadataUpdate:
		return m.Code
	case *frame.CreditResponse:
		return m.Code
	case *frame.QueryOffsetResponse:
		return m.Code
	case *frame.QueryPublisherSequenceResponse:
		return m.Code
	case *frame.StreamStatsResponse:
		return m.Code
	case *frame.ResolveOffsetSpecResponse:
		return m.Code
	case *frame.RouteResponse:
		return m.Code
	case *frame.PartitionsResponse:
		return m.Code
	case *frame.PublishError:
		if len(m.Failures) > 0 {
			return m.Failures[0].Code
		}
	}
	return frame.OK
}
