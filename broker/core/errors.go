package core

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Kind classifies an error for a client. The values are AMQP reply codes. RabbitMQ also reports them over STOMP and HTTP.
type Kind uint16

// The kinds of errors.
const (
	Forced             Kind = 320 // the broker closes the connection, through no fault of the client
	AccessRefused      Kind = 403
	NotFound           Kind = 404
	ResourceLocked     Kind = 405
	PreconditionFailed Kind = 406
	Malformed          Kind = 502 // credentials that cannot be parsed
	UnknownMechanism   Kind = 503
	ResourceError      Kind = 506
	NotAllowed         Kind = 530 // no access to the virtual host, or a limit is reached
	NotImplemented     Kind = 540
	Internal           Kind = 541 // includes timeouts
)

// Error is a failure that is reported to a client.
type Error struct {
	Kind  Kind
	Text  string // RabbitMQ's explanation; empty for some Internal errors
	Cause error  // for the log only
	// TxAborted is set if a commit definitely had no effect. After any other commit error, the outcome is unknown.
	TxAborted bool

	commitFailed bool // a commit failed, whether or not it took effect
	closed       bool // see IsClosed
	nodeFailure  bool // see IsNodeFailure

	//lint:ignore U1000 package errcode uses it through an unexported method
	errorDetails
}

type errorDetails = errcode.Carrier

var _ errcode.Error = (*Error)(nil)

func (e *Error) Error() string {
	if e.Cause == nil {
		return e.Text
	}
	return e.Text + ": " + e.Cause.Error()
}

func (e *Error) Unwrap() error { return e.Cause }

// MaintenanceReason is the close reason sent to clients when a node is drained.
const MaintenanceReason = "Node was put into maintenance mode"

var (
	// ErrCredentialExpired is passed to Conn.Disconnect when a client's token expires.
	ErrCredentialExpired = &Error{Kind: Forced, Text: "credential expired"}
	// ErrShutdown is reported to clients when the node stops.
	ErrShutdown = &Error{Kind: Forced, Text: "broker forced connection closure with reason 'shutdown'"}
	// ErrSessionStopped is returned by Route if the session was stopped while an alarm blocked the publish.
	ErrSessionStopped = errors.New("the session is stopped")
	// ErrNoLease is returned by Route if this node cannot confirm that its definitions are current, or that a publish would not be dropped
	// as the duplicate of a unique job that the client has already acknowledged.
	ErrNoLease = errors.New("no metadata lease")
)

// errorf returns an *Error that carries the first errcode.Resource among args.
func errorf(kind Kind, format string, args ...any) error {
	return errcode.About(&Error{Kind: kind, Text: fmt.Sprintf(format, args...)}, args...)
}

// argumentErrorf refuses a consumer's argument. The format continues the text after the argument's name.
func argumentErrorf(name, format string, args ...any) error {
	d := errcode.Details{Argument: name, Fault: fmt.Sprintf(format, args...)}
	return errcode.About(errcode.With(errorf(PreconditionFailed, "invalid arg '%s'%s", name, d.Fault), d), args...)
}

// queueError attaches the affected queue to an error, because RabbitMQ's error texts include the queue name.
type queueError struct {
	resource string
	err      error
}

func (e *queueError) Error() string { return e.resource + ": " + e.err.Error() }
func (e *queueError) Unwrap() error { return e.err }

func aboutQueue(vhost, name string, err error) error {
	if err == nil {
		return nil
	}
	q := errcode.Queue(vhost, name)
	named := &queueError{resource: q.String(), err: err}
	_, fromCore := errors.AsType[*Error](err)
	_, fromTopology := errors.AsType[*topology.Error](err)
	_, fromAuth := errors.AsType[*auth.Error](err)
	if fromCore || fromTopology || fromAuth { // these have their own resource, or none: doctor counts all refusals by one limit together
		return named
	}
	return errcode.About(named, q)
}

// Classify returns the kind and text for any error of this package or of its dependencies. The result must not be changed.
// Read the errcode.Details from err, because the result may lack them.
func Classify(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	kind, text := Internal, "" // the details of an unexpected error are only for the log
	switch {
	case errors.Is(err, topology.ErrNotFound):
		kind, text = NotFound, explanation(err)
	case errors.Is(err, topology.ErrPreconditionFailed):
		kind, text = PreconditionFailed, explanation(err)
	case errors.Is(err, topology.ErrAccessRefused), errors.Is(err, auth.ErrRefused):
		kind, text = AccessRefused, explanation(err)
	case errors.Is(err, topology.ErrResourceLocked):
		kind, text = ResourceLocked, explanation(err)
	case errors.Is(err, topology.ErrNotAllowed), errors.Is(err, auth.ErrNotAllowed):
		kind, text = NotAllowed, explanation(err)
	case errors.Is(err, auth.ErrMalformed):
		kind, text = Malformed, explanation(err)
	case errors.Is(err, auth.ErrUnknownMechanism):
		kind, text = UnknownMechanism, explanation(err)
	case errors.Is(err, leader.ErrNoQueue), errors.Is(err, leader.ErrDeleting):
		kind, text = NotFound, "no "+resource(err)
	case errors.Is(err, leader.ErrSingleActive):
		kind, text = ResourceLocked, "cannot obtain access to locked "+resource(err)+
			". basic.get operations are not supported by quorum queues with single active consumer"
	case errors.Is(err, leader.ErrStream):
		kind, text = NotImplemented, "not supported by stream "+resource(err)
	case errors.Is(err, leader.ErrExclusive):
		kind, text = AccessRefused, resource(err)+" in exclusive use"
	case errors.Is(err, leader.ErrFilterWithGroups):
		kind, text = PreconditionFailed, leader.ErrFilterWithGroups.Error()+": remove the filter, or x-group-key or x-fair-key from "+resource(err)
	case errors.Is(err, leader.ErrFrozen):
		kind, text = PreconditionFailed, resource(err)+": "+leader.ErrFrozen.Error()
	case errors.Is(err, leader.ErrInUse):
		kind, text = PreconditionFailed, resource(err)+" in use"
	case errors.Is(err, leader.ErrNotEmpty):
		kind, text = PreconditionFailed, resource(err)+" not empty"
	case errors.Is(err, leader.ErrStreamLoading):
		text = resource(err) + " is being restored or copied; try again when warrenctl restore or migrate has finished"
	case errors.Is(err, leader.ErrUnavailable), errors.Is(err, leader.ErrNotLeading), errors.Is(err, context.DeadlineExceeded):
		text = "failed to perform operation on " + resource(err) + " due to timeout"
	}
	e := &Error{Kind: kind, Text: text}
	if detail := err.Error(); detail != text && detail != resource(err)+": "+text { // a cause that adds nothing would repeat the text in the log
		e.Cause = err
	}
	return e
}

// explanation returns the client-facing part of an error's text.
func explanation(err error) string {
	if e, ok := errors.AsType[*topology.Error](err); ok {
		return e.Text
	}
	if e, ok := errors.AsType[*auth.Error](err); ok {
		return e.Text
	}
	return err.Error()
}

func resource(err error) string {
	if e, ok := errors.AsType[*queueError](err); ok {
		return e.resource
	}
	return "the cluster's definitions"
}
