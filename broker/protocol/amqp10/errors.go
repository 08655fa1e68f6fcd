package amqp10

import (
	"cmp"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/errcode"
)

// scope says what an error closes: a link, a session or the connection.
type scope uint8

const (
	linkScope scope = iota
	sessionScope
	connectionScope
)

// failure is an error as it is reported to the client.
type failure struct {
	scope     scope
	reason    *wire10.Error
	details   errcode.Details
	cause     error // for the log only; may be nil
	blameless bool  // the broker is closing the connection, and the client is not at fault
	refusal   bool  // caused by the broker's state; see core.Blameless
	counted   bool  // already counted as a refused publish
}

func (f *failure) Error() string {
	if f.cause == nil {
		return f.reason.Error()
	}
	return f.reason.Error() + ": " + f.cause.Error()
}

func (f *failure) Unwrap() error { return f.cause }

func linkErrorf(condition wire10.Symbol, format string, args ...any) error {
	return &failure{scope: linkScope, reason: wire10.Errorf(condition, format, args...)}
}

func sessionErrorf(condition wire10.Symbol, format string, args ...any) error {
	return &failure{scope: sessionScope, reason: wire10.Errorf(condition, format, args...)}
}

func connectionErrorf(condition wire10.Symbol, format string, args ...any) error {
	return &failure{scope: connectionScope, reason: wire10.Errorf(condition, format, args...)}
}

var conditions = map[core.Kind]wire10.Symbol{
	core.Forced:             wire10.ConnectionForced,
	core.AccessRefused:      wire10.UnauthorizedAccess,
	core.NotFound:           wire10.NotFound,
	core.ResourceLocked:     wire10.ResourceLocked,
	core.PreconditionFailed: wire10.PreconditionFailed,
	core.Malformed:          wire10.DecodeError,
	core.ResourceError:      wire10.ResourceLimitExceeded,
	core.NotAllowed:         wire10.ResourceLimitExceeded,
	core.NotImplemented:     wire10.NotImplemented,
}

// classify returns an error's scope and condition. A missing permission ends the session, as in RabbitMQ. Other core errors and plain
// *wire10.Error values end only the link. The caller must not modify the result.
func classify(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if e, ok := errors.AsType[*wire10.Error](err); ok {
		return &failure{reason: e, details: errcode.Of(err)}
	}
	e := core.Classify(err)
	f := &failure{cause: e.Cause, details: errcode.Of(err), refusal: core.Blameless(err), reason: &wire10.Error{
		Condition:   cmp.Or(conditions[e.Kind], wire10.InternalError),
		Description: cmp.Or(e.Text, "internal error; see the broker's log"),
	}}
	switch {
	case e == core.ErrCredentialExpired:
		f.scope, f.blameless, f.reason.Condition = connectionScope, true, wire10.UnauthorizedAccess
	case e.Kind == core.Forced:
		f.scope, f.blameless = connectionScope, true
	case errors.Is(err, auth.ErrRefused):
		f.scope = sessionScope
	}
	return f
}

// asRefusal marks an error as not the application's fault.
func asRefusal(err error) *failure {
	f := *classify(err)
	f.refusal = true
	return &f
}

// atLeast returns a version of err that closes at least scope s. For example, it can turn a link error into a connection error.
func atLeast(s scope, err error) *failure {
	f := *classify(err)
	f.scope = max(f.scope, s)
	return &f
}

// errorOverhead is the space reserved in an error frame for the frame header, the performative and the condition.
const errorOverhead = 160

// fit truncates an error to fit the client's frame size. A description can be long because it quotes client input.
func (c *conn) fit(e *wire10.Error) *wire10.Error {
	limit := min(int(c.frameMax)-errorOverhead, 2048)
	if e == nil {
		return nil
	}
	short := *e
	if len(e.Description) > limit {
		short.Description = e.Description[:limit] + "..."
	}
	short.Description = strings.ToValidUTF8(short.Description, "?")
	if e.Info != nil && len(short.Description)+len(wire10.AppendValue(nil, e.Info)) > int(c.frameMax)-errorOverhead {
		short.Info = nil
	}
	return &short
}

var kinds = map[wire10.Symbol]core.Kind{
	wire10.ConnectionForced:      core.Forced,
	wire10.UnauthorizedAccess:    core.AccessRefused,
	wire10.NotFound:              core.NotFound,
	wire10.ResourceLocked:        core.ResourceLocked,
	wire10.PreconditionFailed:    core.PreconditionFailed,
	wire10.InvalidField:          core.PreconditionFailed,
	wire10.ResourceLimitExceeded: core.ResourceError,
	wire10.NotImplemented:        core.NotImplemented,
	wire10.InternalError:         core.Internal,
}

func (f *failure) coreError() error {
	kind, ok := kinds[f.reason.Condition]
	if !ok {
		kind = core.Malformed
	}
	d := f.details
	if f.reason.Condition == wire10.MessageSizeExceeded {
		d.Code = errcode.TooLarge
	}
	return errcode.With(&core.Error{Kind: kind, Text: f.reason.Description, Cause: f.cause}, d)
}

// countRefusal counts an error that ends a link, a session or the connection. The deletion of a link's queue refuses nothing.
func (c *conn) countRefusal(f *failure) {
	if !f.counted && !f.blameless && f.reason.Condition != wire10.ResourceDeleted {
		c.client.CountRefusedRequest(f.coreError())
	}
}

// refusePublish counts a refused message, and returns err as a failure that is not counted again.
func (c *conn) refusePublish(err error) *failure {
	f := *classify(err)
	c.client.CountRefusedPublish(f.coreError(), 1)
	f.counted = true
	return &f
}
