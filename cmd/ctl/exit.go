package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/cmd/control"
)

// The exit codes of rabbitmqctl, which are sysexits(3)'s.
const (
	exitUsage       = 64 // invalid usage, or an unsupported command
	exitData        = 65 // it names what does not exist
	exitNoUser      = 67 // it names a user that does not exist
	exitUnavailable = 69 // no node answers, it refuses, or a check fails
	exitSoftware    = 70 // something is there already, or went wrong here
	exitTempFail    = 75 // it took too long
	exitNoPerm      = 77 // the node does not know the user, or grants it nothing

	exitInterrupted = 130 // as shells have it
)

// failure is an error with its exit code.
type failure struct {
	code int
	text string
	bare bool // nothing is put before the text
	json any  // said instead by the formatter json
}

func (f *failure) Error() string { return f.text }

// output returns the text to write to standard error.
func (f *failure) output(formatter string) string {
	switch {
	case formatter == "json" && f.json != nil:
		if b, err := encode(f.json); err == nil {
			return string(b)
		}
		return f.text
	case f.bare:
		return f.text
	}
	return "Error:\n" + f.text
}

// misuse is an argument that is not what the command takes.
type misuse string

func (m misuse) Error() string { return string(m) }

// badArgument is the same, where RabbitMQ calls it bad data.
type badArgument string

func (b badArgument) Error() string { return string(b) }

// failureOf gives any error its code and its text.
func (t *Tool) failureOf(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	switch {
	case errors.Is(err, context.Canceled):
		return &failure{code: exitInterrupted, text: "Interrupted. An operation that has already started may continue on the node.", bare: true}
	case errors.Is(err, context.DeadlineExceeded):
		return &failure{code: exitTempFail, text: fmt.Sprintf("Error: operation timed out. Timeout value used: %v seconds", t.timeout), bare: true}
	case errors.Is(err, control.ErrUnreachable):
		return &failure{code: exitUnavailable, bare: true, text: "Error: unable to perform an operation on the node. Please see diagnostics information and suggestions below.\n\n" +
			err.Error() + "\n\n" +
			" * Is the node running?\n" +
			" * Does --data or WARREN_DATA point to the node's data directory, and can this user access it?\n" +
			" * To reach a node on another machine, use --url."}
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok {
		if r.Code == http.StatusUnauthorized || r.Code == http.StatusForbidden {
			return &failure{code: exitNoPerm, text: r.Reason}
		}
		return &failure{code: exitUnavailable, text: r.Reason} // what rabbitmqctl makes of most errors of a node
	}
	return &failure{code: exitSoftware, text: err.Error()}
}

// isMissing says that the node knows no such thing.
func isMissing(err error) bool {
	r, ok := errors.AsType[*control.Refusal](err)
	return ok && r.Code == http.StatusNotFound
}

// isBad says that the node refused what it was given.
func isBad(err error, reason string) bool {
	r, ok := errors.AsType[*control.Refusal](err)
	return ok && r.Code == http.StatusBadRequest && r.Reason == reason
}
