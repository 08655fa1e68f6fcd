package amqpclient

import (
	"errors"
	"fmt"
)

var (
	// ErrClosed means that this side has closed the connection or channel.
	ErrClosed = errors.New("closed by the client")
	// ErrCanceled ends the deliveries of a consumer after Consumer.Cancel.
	ErrCanceled = errors.New("the consumer was canceled")
	// ErrCanceledByServer means that the server has canceled the consumer, so no more deliveries will arrive.
	ErrCanceledByServer = errors.New("the server canceled the consumer; its queue may have been deleted")
)

// Error is a channel.close or connection.close from the server.
type Error struct {
	Code       uint16
	Text       string
	Connection bool // false if only the channel was closed
}

func (e *Error) Error() string {
	scope := "channel"
	if e.Connection {
		scope = "connection"
	}
	return fmt.Sprintf("the server closed the %s: %d %q", scope, e.Code, e.Text)
}

// HasCode reports whether err is an Error with the given reply code.
func HasCode(err error, code uint16) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

func protocolError(format string, args ...any) error {
	return fmt.Errorf("protocol error: "+format, args...)
}
