package stomp

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
)

// idSeparator joins the parts of a message-id: subscription name, session and delivery tag.
const idSeparator = "@@"

func (c *conn) appendMessageID(dst []byte, name subscriptionName, tag uint64) []byte {
	dst = append(append(append(append(dst, name...), idSeparator...), c.sessionID...), idSeparator...)
	return strconv.AppendUint(dst, tag, 10)
}

// parseMessageID splits a message-id into its parts. It scans from the right, because a subscription ID can contain the separator.
func parseMessageID(id []byte) (name, session []byte, tag uint64, ok bool) {
	second := bytes.LastIndex(id, []byte(idSeparator))
	first := bytes.LastIndex(id[:max(second, 0)], []byte(idSeparator))
	if first < 0 {
		return nil, nil, 0, false
	}
	tag, err := strconv.ParseUint(string(id[second+len(idSeparator):]), 10, 64)
	return id[:first], id[first+len(idSeparator) : second], tag, err == nil
}

// acknowledgement is an ACK or a NACK.
type acknowledgement struct {
	s       *subscription
	tag     uint64
	outcome leader.Outcome
}

func (c *conn) acknowledge(f *frame.Frame) error {
	a, err := c.parseAcknowledgement(f)
	if err != nil {
		return err
	}
	tx, err := c.transactionOf(f)
	switch {
	case err != nil:
		return err
	case tx != nil:
		return tx.addAcknowledgement(a)
	}
	a.apply()
	return nil
}

// parseAcknowledgement parses an ACK or NACK frame and finds the unacknowledged message that it refers to.
func (c *conn) parseAcknowledgement(f *frame.Frame) (a acknowledgement, err error) {
	a.outcome = leader.Ack
	if string(f.Command) == "NACK" {
		requeue, err := boolHeader(f, "requeue", c.server.cfg.DefaultNackRequeue)
		if err != nil {
			return a, err
		}
		a.outcome = leader.Reject
		if requeue {
			a.outcome = leader.Requeue
		}
	}
	header := "message-id"
	if c.version == frame.V12 {
		header = "id"
	}
	id, ok := f.Header(header)
	if !ok {
		return a, rejectf("Missing header", "%q must include the %q header\n", f.Command, header)
	}
	found, err := c.findDelivery(id)
	if errors.Is(err, errMessageID) {
		return a, rejectf("Invalid header", "%q must include a valid %q header\n", f.Command, header)
	}
	found.outcome = a.outcome
	return found, err
}

var errMessageID = errors.New("invalid message ID")

// findDelivery finds the unacknowledged message with this ID. The result has no outcome.
func (c *conn) findDelivery(id []byte) (a acknowledgement, err error) {
	name, session, tag, ok := parseMessageID(id)
	if !ok {
		return a, errMessageID
	}
	candidates := c.subscriptions[subscriptionName(name)]
	if len(candidates) == 0 {
		return a, rejectf("Subscription not found", "Message with id %.2000q has no subscription", id)
	}
	if string(session) != c.sessionID { // a tag from another session would identify the wrong message
		return a, rejectf("Invalid header", "Message with id %.2000q was delivered on another connection, and cannot be acknowledged on this one.\n", id)
	}
	for _, a.s = range candidates {
		a.tag = tag
		if a.outstanding() {
			return a, nil
		}
	}
	return a, unknownTag(tag)
}

func unknownTag(tag uint64) error {
	return &core.Error{Kind: core.PreconditionFailed, Text: fmt.Sprintf("unknown delivery tag %d", tag)}
}

func (a acknowledgement) outstanding() bool { return a.s.consumer.IsUnacked(a.tag) }

// apply settles the message, unless an earlier acknowledgement has covered it.
// A cumulative acknowledgement covers only its own subscription.
func (a acknowledgement) apply() {
	if a.s.cumulative {
		a.s.consumer.SettleThrough(a.tag, a.outcome)
	} else {
		a.s.consumer.Settle(a.tag, a.outcome)
	}
	a.s.closeIfDone()
}

// extend handles a SEND to core.ExtendTimeout, whose body is the ID that an ACK would use. It takes effect at once, even in a transaction.
func (c *conn) extend(f *frame.Frame) error {
	a, err := c.findDelivery(f.Body)
	if errors.Is(err, errMessageID) {
		return errorf("Invalid body", "The body of a SEND to %s must be the 'message-id' of an unacknowledged message.\n", core.ExtendTimeout)
	}
	if err != nil {
		return err
	}
	if err := a.s.consumer.Extend(); err != nil {
		return err
	}
	c.sendReceipt(f)
	return nil
}
