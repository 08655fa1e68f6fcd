package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/cmd/control"
)

// The exit codes of rabbitmqctl, which follow sysexits(3).
const (
	exitUsage       = 64 // invalid usage, or an unsupported command
	exitData        = 65 // a named object does not exist
	exitNoUser      = 67 // a named user does not exist
	exitUnavailable = 69 // the node is unreachable or refuses the request, or a check failed
	exitSoftware    = 70 // the object already exists, or the tool itself failed
	exitIO          = 74 // the output cannot be written
	exitTempFail    = 75 // timeout
	exitNoPerm      = 77 // authentication or authorization failed

	exitInterrupted = 130 // the shell convention for SIGINT
)

// failure is an error with its exit code.
type failure struct {
	code int
	text string
	bare bool // if set, the text is printed without a prefix
	json any  // printed instead of the text if --formatter is json

	remedy string // printed as a hint after the text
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

// misuse is a usage error in a command's arguments.
type misuse string

func (m misuse) Error() string { return string(m) }

// badArgument is an invalid argument for which rabbitmqctl exits with code 65 (exitData) instead of reporting a usage error.
type badArgument string

func (b badArgument) Error() string { return string(b) }

// failureOf maps an error to an exit code and a message.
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
		return &failure{code: exitUnavailable, bare: true,
			text: "Error: unable to perform an operation on the node. Please see diagnostics information and suggestions below.\n\n" +
				err.Error() + "\n\n" +
				" * Is the node running?\n" +
				" * Does --data or WARREN_DATA point to the node's data directory, and can this user access it?\n" +
				" * To reach a node on another machine, use --url."}
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok {
		if r.Code == http.StatusUnauthorized || r.Code == http.StatusForbidden {
			return &failure{code: exitNoPerm, text: r.Reason}
		}
		return &failure{code: exitUnavailable, text: r.Reason} // rabbitmqctl's code for most server errors
	}
	return &failure{code: exitSoftware, text: err.Error()}
}

// isMissing reports whether err is a "not found" response.
func isMissing(err error) bool {
	r, ok := errors.AsType[*control.Refusal](err)
	return ok && r.Code == http.StatusNotFound
}

// isBad reports whether err is a "bad request" response with the given reason.
func isBad(err error, reason string) bool {
	r, ok := errors.AsType[*control.Refusal](err)
	return ok && r.Code == http.StatusBadRequest && r.Reason == reason
}
