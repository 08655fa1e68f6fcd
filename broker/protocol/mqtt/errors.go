package mqtt

import (
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/errcode"
)

var (
	// errDisconnected ends a connection whose client has sent DISCONNECT.
	errDisconnected = errors.New("the client disconnected")
	// errSocket wraps a socket failure, after which nothing can be sent to the client.
	errSocket = errors.New("connection lost")

	errTakenOver = packet.Errorf(packet.SessionTakenOver, "another connection has taken over this client ID")
	errShutdown  = packet.Errorf(packet.ServerShuttingDown, "this node is shutting down or in maintenance; connect to another node")
)

// reasons maps errors from other packages to reason codes. The first match wins.
var reasons = [...]struct {
	err    error
	reason packet.Reason
}{
	{core.ErrCredentialExpired, packet.MaximumConnectTime},
	{core.ErrShutdown, packet.ServerShuttingDown},
	{auth.ErrRefused, packet.NotAuthorized},
	{auth.ErrNotAllowed, packet.NotAuthorized},
	{budget.ErrFull, packet.QuotaExceeded},
	{confirm.ErrRefused, packet.QuotaExceeded},
	{mqttstate.ErrFenced, packet.SessionTakenOver},
	{mqttstate.ErrLimit, packet.QuotaExceeded},
	{mqttstate.ErrRetainedLimit, packet.QuotaExceeded},
	{mqttstate.ErrTooLarge, packet.QuotaExceeded},
	{mqttstate.ErrUnavailable, packet.ServerUnavailable},
	{topicfilter.ErrInvalid, packet.TopicFilterInvalid},
	{topicfilter.ErrTooLong, packet.TopicFilterInvalid},
	{core.ErrNoLease, packet.ServerUnavailable},
	{leader.ErrUnavailable, packet.ServerUnavailable},
	{context.DeadlineExceeded, packet.ServerUnavailable},
}

// explain converts an error to a reason code and a text for the client.
func explain(err error) (packet.Reason, string) {
	if e, ok := errors.AsType[*packet.Error](err); ok {
		return e.Reason, e.Text
	}
	e := core.Classify(err)
	for _, row := range reasons {
		if !errors.Is(err, row.err) {
			continue
		}
		if e.Text == "" {
			return row.reason, row.err.Error()
		}
		return row.reason, e.Text
	}
	if core.IsClosed(e) || core.IsNodeFailure(e) || (e.Kind == core.Forced && e.Text == core.MaintenanceReason) {
		return packet.ServerShuttingDown, e.Text
	}
	if e.Kind == core.Forced {
		return packet.AdministrativeAction, e.Text
	}
	return packet.ImplementationSpecificError, e.Text
}

func reasonOf(err error) packet.Reason {
	reason, _ := explain(err)
	return reason
}

// requeueAfter returns the outcome used to requeue in-flight messages when a connection ends with the given cause.
func requeueAfter(cause error) leader.Outcome {
	switch reasonOf(cause) {
	case packet.KeepAliveTimeout, packet.MalformedPacket, packet.ProtocolError:
		return leader.Requeue
	}
	if errors.Is(cause, errDisconnected) || errors.Is(cause, errSocket) {
		return leader.Requeue
	}
	return leader.Interrupt
}

func denied(err error) bool { return reasonOf(err) == packet.NotAuthorized }

// reasonString returns text as a Reason String property, unless the packet would then be too large for the client.
func reasonString(text string, maxPacketSize int) packet.Properties {
	const maxText, overhead = 1024, 16
	text = strings.ReplaceAll(strings.ToValidUTF8(text[:min(len(text), maxText)], ""), "\x00", "")
	if text == "" || len(text)+overhead > maxPacketSize {
		return nil
	}
	return packet.Properties{}.AppendString(packet.ReasonString, text)
}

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
		return errcode.TooLarge.Wrap(e)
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
