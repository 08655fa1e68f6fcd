package amqp091

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/errcode"
)

// protocolError returns an error with the given AMQP reply code and formatted text.
func protocolError(code uint16, format string, args ...any) error {
	return errcode.About(&wire.Error{Code: code, Text: fmt.Sprintf(format, args...)}, args...)
}

// exception turns any error into an AMQP reply code and text. A core.Kind needs no mapping, because its value is the reply code.
func exception(err error) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e
	}
	e := core.Classify(err)
	return &wire.Error{Code: uint16(e.Kind), Text: e.Text, Cause: e.Cause}
}

// causedBy annotates err with the method that caused it.
func causedBy(m wire.Method, err error) error {
	if err == nil {
		return nil
	}
	e := *exception(err)
	if e.ClassID == 0 {
		e.ClassID, e.MethodID = m.ID()
	}
	return errcode.With(&e, errcode.Of(err))
}

// countRefusal counts an exception that closes a channel or the connection.
func (c *conn) countRefusal(e *wire.Error, d errcode.Details) {
	causedBy := func(m wire.Method) bool {
		class, method := m.ID()
		return e.ClassID == class && e.MethodID == method
	}
	err := errcode.With(&core.Error{Kind: core.Kind(e.Code), Text: e.Text, Cause: e.Cause}, d)
	if causedBy(basicPublish) || causedBy(&wire.TxCommit{}) {
		c.client.CountRefusedPublish(err, 1)
	} else {
		c.client.CountRefusedRequest(err)
	}
}
