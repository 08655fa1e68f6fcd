package topology

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/internal/errcode"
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

	//lint:ignore U1000 package errcode uses it through an unexported method
	errorDetails
}

type errorDetails = errcode.Carrier

var _ errcode.Error = (*Error)(nil)

func (e *Error) Error() string { return e.Text }
func (e *Error) Unwrap() error { return e.Kind }

// refuse returns an *Error that carries the first resource among args.
func refuse(kind error, format string, args ...any) error {
	return errcode.About(&Error{Kind: kind, Text: fmt.Sprintf(format, args...)}, args...)
}

type resource = errcode.Resource

func exchangeNamed(vhost, name string) resource { return errcode.Exchange(vhost, name) }
func queueNamed(vhost, name string) resource    { return errcode.Queue(vhost, name) }

func notFound(r resource) error { return refuse(ErrNotFound, "no %v", r) }
