package wire10

import (
	"fmt"
	"strings"
)

// The standard's error conditions.
const (
	InternalError         Symbol = "amqp:internal-error"
	NotFound              Symbol = "amqp:not-found"
	UnauthorizedAccess    Symbol = "amqp:unauthorized-access"
	DecodeError           Symbol = "amqp:decode-error"
	ResourceLimitExceeded Symbol = "amqp:resource-limit-exceeded"
	NotAllowed            Symbol = "amqp:not-allowed"
	InvalidField          Symbol = "amqp:invalid-field"
	NotImplemented        Symbol = "amqp:not-implemented"
	ResourceLocked        Symbol = "amqp:resource-locked"
	PreconditionFailed    Symbol = "amqp:precondition-failed"
	ResourceDeleted       Symbol = "amqp:resource-deleted"
	IllegalState          Symbol = "amqp:illegal-state"
	FrameSizeTooSmall     Symbol = "amqp:frame-size-too-small"

	ConnectionForced   Symbol = "amqp:connection:forced"
	FramingError       Symbol = "amqp:connection:framing-error"
	ConnectionRedirect Symbol = "amqp:connection:redirect"

	WindowViolation  Symbol = "amqp:session:window-violation"
	ErrantLink       Symbol = "amqp:session:errant-link"
	HandleInUse      Symbol = "amqp:session:handle-in-use"
	UnattachedHandle Symbol = "amqp:session:unattached-handle"

	DetachForced          Symbol = "amqp:link:detach-forced"
	TransferLimitExceeded Symbol = "amqp:link:transfer-limit-exceeded"
	MessageSizeExceeded   Symbol = "amqp:link:message-size-exceeded"
	LinkRedirect          Symbol = "amqp:link:redirect"
	LinkStolen            Symbol = "amqp:link:stolen"

	TransactionUnknownID Symbol = "amqp:transaction:unknown-id"
	TransactionRollback  Symbol = "amqp:transaction:rollback"
	TransactionTimeout   Symbol = "amqp:transaction:timeout"
)

// Error is an AMQP 1.0 error. It appears in detach, end and close frames, and in the rejected outcome.
type Error struct {
	Condition   Symbol
	Description string
	Info        Map
}

// Errorf returns an Error with a formatted description.
func Errorf(condition Symbol, format string, args ...any) *Error {
	return &Error{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string {
	if e.Description == "" {
		return string(e.Condition)
	}
	return string(e.Condition) + ": " + e.Description
}

// Append appends the encoded error, or null if e is nil. It replaces invalid UTF-8 in the description, because descriptions often quote a
// peer's input.
func (e *Error) Append(dst []byte) []byte {
	if e == nil {
		return AppendNull(dst)
	}
	w := beginComposite(dst, CodeError)
	w.put(AppendSymbol(w.b, e.Condition))
	w.string(strings.ToValidUTF8(e.Description, "\uFFFD"))
	w.entries(e.Info)
	return w.end()
}

func (f *fields) error() *Error {
	code, outer, ok := f.enter()
	if !ok {
		return nil
	}
	defer f.leave(outer)
	f.expect(code == CodeError, "an error")
	return &Error{Condition: f.must("condition").symbol(), Description: f.string(), Info: f.entries()}
}
