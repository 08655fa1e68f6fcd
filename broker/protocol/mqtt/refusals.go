package mqtt

import (
	"errors"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// coreError converts an error for the core's counters of refusals.
func coreError(err error) error {
	if e := core.Classify(err); e.Kind != core.Internal {
		return err
	}
	reason, text := explain(err)
	e := &core.Error{Kind: core.Malformed, Text: text, Cause: err}
	switch reason {
	case packet.NotAuthorized, packet.BadUserNameOrPassword:
		e.Kind = core.AccessRefused
	case packet.QuotaExceeded:
		e.Kind = core.ResourceError
	case packet.PacketTooLarge:
		e.Text = "the packet is larger than allowed: " + text
	case packet.ServerUnavailable, packet.ServerBusy, packet.ImplementationSpecificError:
		e.Kind = core.Internal
	}
	return e
}

// countClose counts the cause for which a connection ends, if the broker has refused something.
func (c *conn) countClose(cause error) {
	switch reason := reasonOf(cause); {
	case c.closeCounted.Load(), cause == errDisconnected, errors.Is(cause, errSocket):
	case reason == packet.KeepAliveTimeout, reason == packet.ServerShuttingDown:
	case reason == packet.SessionTakenOver:
		c.client.CountTakeover(c.key.ClientID)
	case reason == packet.PacketTooLarge && c.core != nil:
		c.client.CountRefusedPublish(coreError(cause), 1)
	default:
		c.client.CountRefusedRequest(coreError(cause))
	}
}
