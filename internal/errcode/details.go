// Package errcode lets an error carry its reason and its resource, so that no code depends on the wording of an error.
//
// The code that creates an error attaches Details, and Of reads them through any wrapping. Code that converts an error to another type
// passes them on with With(converted, Of(original)).
//
// No state machine stores an error. Each node applies a meta command itself, so it creates the command's error locally. Edges exchange
// numbers for the errors of broker/leader. An HTTP response has its Code in Header.
package errcode

import (
	"cmp"
	"errors"
	"reflect"
)

// Resource identifies an object in a virtual host.
type Resource struct{ Kind, VHost, Name string }

// The usual kinds of resources.
const (
	QueueKind    = "queue"
	ExchangeKind = "exchange"
)

// Queue returns the Resource for a queue or a stream.
func Queue(vhost, name string) Resource { return Resource{QueueKind, vhost, name} }

// Exchange returns the Resource for an exchange.
func Exchange(vhost, name string) Resource { return Resource{ExchangeKind, vhost, name} }

// String formats the resource as in RabbitMQ's error texts.
func (r Resource) String() string { return r.Kind + " '" + r.Name + "' in vhost '" + r.VHost + "'" }

// Details are the facts of an error that programs act on. Each is optional.
type Details struct {
	Code     Code // empty if the error's reply code or HTTP status says enough
	Resource Resource
	Argument string // the name of a refused argument
	Fault    string // the text after the argument's name, for a protocol that has another name for the argument
	Remedy   any    // a pointer that package remedy sets and reads
}

// Carrier holds the details inside an error of a released type, whose callers may use a type assertion. Embed it under an unexported alias.
type Carrier struct{ attached Details }

func (c *Carrier) details() *Details { return &c.attached }

// Error is an error that embeds a Carrier.
type Error interface {
	error
	details() *Details
}

// detailed stands in for any other error, instead of adding a link to the chain.
type detailed struct {
	error
	Carrier
}

func (e *detailed) Unwrap() error        { return errors.Unwrap(e.error) }
func (e *detailed) Is(target error) bool { return errors.Is(e.error, target) }
func (e *detailed) As(target any) bool   { return errors.As(e.error, target) }

// Of returns the details of an error, which may be nil.
func Of(err error) Details {
	e, ok := errors.AsType[Error](err)
	if !ok {
		return Details{}
	}
	d := *e.details()
	if d != (Details{}) {
		return d
	}
	return Of(errors.Unwrap(e))
}

// With returns a copy of err if err embeds a Carrier, and otherwise wraps it. The text stays, and an empty field of d keeps the value that
// err has. With returns nil if err is nil.
func With(err error, d Details) error {
	if err == nil || d == (Details{}) {
		return err
	}
	had := Of(err)
	d = Details{cmp.Or(d.Code, had.Code), cmp.Or(d.Resource, had.Resource), cmp.Or(d.Argument, had.Argument), cmp.Or(d.Fault, had.Fault), cmp.Or(d.Remedy, had.Remedy)}
	_, wrapped := err.(*detailed) // may be a sentinel, which errors.Is must still find
	if _, embeds := err.(Error); wrapped || !embeds {
		return &detailed{err, Carrier{d}}
	}
	copied := reflect.New(reflect.TypeOf(err).Elem())
	copied.Elem().Set(reflect.ValueOf(err).Elem())
	e := copied.Interface().(Error)
	*e.details() = d
	return e
}

// Wrap attaches the code to err.
func (c Code) Wrap(err error) error { return With(err, Details{Code: c}) }

// About attaches the first Resource among the values to err. A function that formats an error passes its operands.
func About(err error, values ...any) error {
	for _, v := range values {
		if r, ok := v.(Resource); ok {
			return With(err, Details{Resource: r})
		}
	}
	return err
}
