package stomp

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/errcode"
)

// protocolError is the content of an ERROR frame.
type protocolError struct {
	message string // value of the "message" header
	detail  string // the body
	// The optional headers, which are nil if they do not apply.
	receiptID, subscription []byte
	cause                   error // for the log only
	// blameless is set if the client did not cause the connection to close. The resulting requeues then do not count toward a delivery
	// limit.
	blameless bool
	// recoverable is set if the connection can stay open. See rejectf.
	recoverable bool
}

func (e *protocolError) Error() string {
	text := e.message + ": " + strings.TrimSpace(e.detail)
	if e.cause != nil {
		text += ": " + e.cause.Error()
	}
	return text
}

func errorf(message, format string, args ...any) *protocolError {
	return &protocolError{message: message, detail: fmt.Sprintf(format, args...)}
}

// toProtocolError converts an error to an ERROR frame. All such conversions go through this function. As in RabbitMQ, a core error is
// identified by the name of its AMQP reply code.
func toProtocolError(err error) *protocolError {
	if e, ok := errors.AsType[*protocolError](err); ok {
		return e
	}
	if e, ok := errors.AsType[*frame.Error](err); ok {
		if e.TooLarge {
			return &protocolError{message: "Frame too large", detail: e.Text}
		}
		return &protocolError{message: "Malformed frame", detail: e.Text}
	}
	e := core.Classify(err)
	name := wire.Name(uint16(e.Kind))
	p := &protocolError{message: strings.ToLower(name), detail: name, cause: e.Cause, blameless: core.Blameless(err)}
	if e.Text != "" {
		p.detail += " - " + e.Text
	}
	return p
}

// countRefusal counts an error that is reported with an ERROR frame. f is nil if the frame could not be read.
func (c *conn) countRefusal(f *frame.Frame, err error) {
	publish := f != nil && (string(f.Command) == "SEND" || string(f.Command) == "COMMIT")
	if e, ok := errors.AsType[*frame.Error](err); ok {
		err, publish = &core.Error{Kind: core.Malformed, Text: e.Text}, e.TooLarge
		if e.TooLarge {
			err = errcode.TooLarge.Wrap(&core.Error{Kind: core.Malformed, Text: "the frame is larger than allowed: " + e.Text})
		}
	} else if f == nil { // the socket has failed
		return
	} else if e, ok := errors.AsType[*protocolError](err); ok {
		if err = e.cause; err == nil {
			err = &core.Error{Kind: core.Malformed, Text: e.Error()}
		}
	}
	if publish {
		c.client.CountRefusedPublish(err, 1)
	} else {
		c.client.CountRefusedRequest(err)
	}
}

// responseTo converts err to an ERROR frame. If f requested a receipt, the ERROR carries that receipt ID.
func responseTo(f *frame.Frame, err error) *protocolError {
	e := *toProtocolError(err)
	if id, ok := f.Header("receipt"); ok && e.receiptID == nil {
		e.receiptID = append([]byte{}, id...)
	}
	return &e
}

func (e *protocolError) append(dst []byte, v frame.Version) []byte {
	dst = frame.AppendHeader(frame.AppendCommand(dst, "ERROR"), v, "message", e.message)
	dst = append(dst, "content-type:text/plain\nversion:"+supportedVersions+"\n"...)
	if e.receiptID != nil {
		dst = frame.AppendHeader(dst, v, "receipt-id", e.receiptID)
	}
	if e.subscription != nil {
		dst = frame.AppendHeader(dst, v, "subscription", e.subscription)
	}
	return frame.AppendBody(dst, strings.ToValidUTF8(e.detail, "\uFFFD"))
}

// rejectf returns the error for a frame that has had no effect, and after which RabbitMQ keeps the connection open.
// STOMP requires a close after every ERROR, but clients that share a connection, such as Spring's broker relay, rely on RabbitMQ's behavior.
func rejectf(message, format string, args ...any) *protocolError {
	e := errorf(message, format, args...)
	e.recoverable = true
	return e
}

// reject sends the ERROR for a frame that failed with an error from rejectf, and returns nil. It returns any other error, which closes
// the connection. So does a failed frame that may belong to an open transaction, because a COMMIT would apply the transaction without it.
func (c *conn) reject(f *frame.Frame, err error) error {
	if e, ok := errors.AsType[*protocolError](err); !ok || !e.recoverable {
		return err
	}
	if _, ok := f.Header("transaction"); ok && len(c.transactions) > 0 {
		return err
	}
	if _, ok := f.Header("receipt"); !ok && slices.Contains([]string{"SEND", "ACK", "NACK"}, string(f.Command)) {
		c.rejectedWithoutReceipt = true
	}
	c.countRefusal(f, err)
	c.server.rejectedFrames.Log(c.client.Logger(), "STOMP frame rejected with ERROR", "user", c.client.Info.User, "error", err)
	c.receipts.addError(responseTo(f, err).append(nil, c.version))
	return nil
}
