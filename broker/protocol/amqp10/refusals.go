package amqp10

import (
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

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

func (f *failure) coreError() *core.Error {
	kind, ok := kinds[f.reason.Condition]
	if !ok {
		kind = core.Malformed
	}
	return &core.Error{Kind: kind, Text: f.reason.Description, Cause: f.cause}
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
