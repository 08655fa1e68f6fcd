package management

import "github.com/warrenmq/warren/broker/management/spec"

// Unfit is the reason for rejecting invalid input.
//
// Deprecated: Use [spec.InvalidError].
type Unfit = spec.InvalidError

// NoTracer explains why the plugin rabbitmq_tracing is not available.
//
// Deprecated: Use [spec.NoTracer].
const NoTracer = spec.NoTracer

// Door is the former name of Dialer.
//
// Deprecated: Use [Dialer].
type Door = Dialer

// Caller identifies the sender of a request.
//
// Deprecated: No function of this package takes or returns a Caller.
type Caller struct {
	From string // the client's address
}
