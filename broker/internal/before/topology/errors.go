package topology

import (
	"errors"
	"fmt"
)

// Error kinds, with their AMQP reply codes.
var (
	ErrNotFound           = errors.New("not found")           // 404
	ErrPreconditionFailed = errors.New("precondition failed") // 406
	ErrAccessRefused      = errors.New("access refused")      // 403
	ErrResourceLocked     = errors.New("resource locked")     // 405
	ErrNotAllowed         = errors.New("not allowed")         // 530
)

// Error describes a rejected operation. Match Kind with errors.Is. Text is RabbitMQ's exact message, minus the reply code's name.
type Error struct {
	Kind error
	Text string
}

func (e *Error) Error() string { return e.Text }
func (e *Error) Unwrap() error { return e.Kind }

func refuse(kind error, format string, args ...any) error {
	return &Error{Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// resource formats a queue or exchange name as in RabbitMQ's error messages.
type resource struct{ kind, vhost, name string }

func (r resource) String() string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", r.kind, r.name, r.vhost)
}

func exchangeNamed(vhost, name string) resource { return resource{"exchange", vhost, name} }
func queueNamed(vhost, name string) resource    { return resource{"queue", vhost, name} }

func notFound(r resource) error { return refuse(ErrNotFound, "no %v", r) }
