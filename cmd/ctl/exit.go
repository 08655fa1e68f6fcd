package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/remedy"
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

	remedy string       // printed as a hint after the text
	reason errcode.Code // why the node refused the request; may be empty

	precise string // names the missing object, if text is RabbitMQ's and does not
	unnamed bool   // if set, orMissing fills in precise
}

// wordedFor returns the failure as a program prints it. Scripts match the texts of RabbitMQ's tools, so those tools keep a vague text and
// add the precise one as a hint.
func (f *failure) wordedFor(program string) *failure {
	worded := *f
	if IsProgram(program) {
		worded.remedy = cmp.Or(f.remedy, f.precise)
	} else {
		worded.text = cmp.Or(f.precise, f.text)
	}
	// The node repeats the word, because its reply text for AMQP clients must equal RabbitMQ's.
	worded.text = strings.Replace(worded.text, "by stream queues queue '", "by stream '", 1)
	return &worded
}

const noRoute = "The node does not support this command. Upgrade the node, or check the path in --url."

func (f *failure) Error() string { return f.text }

// output returns the text to write to standard error. With --formatter json, the commands of cause extend the JSON object, or follow the text as one.
func (f *failure) output(formatter string, cause error) string {
	switch commands, _ := encode(row{"commands": remedy.Of(cause)}); { // cannot fail for strings
	case formatter == "json" && remedy.Of(cause) != nil && f.json != nil:
		return strings.TrimSuffix(f.output(formatter, nil), "}") + "," + string(commands[1:])
	case formatter == "json" && remedy.Of(cause) != nil:
		return f.output(formatter, nil) + "\n" + string(commands)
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
func (o *options) failureOf(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	switch {
	case errors.Is(err, context.Canceled):
		return &failure{code: exitInterrupted, text: "Interrupted. An operation that has already started may continue on the node.", bare: true}
	case errors.Is(err, context.DeadlineExceeded):
		return &failure{code: exitTempFail, text: fmt.Sprintf("Error: operation timed out. Timeout value used: %v seconds", o.timeout), bare: true}
	case hasCode(err, errcode.UnknownRoute):
		return &failure{code: exitUnavailable, text: noRoute}
	case errors.Is(err, control.ErrUnreachable):
		return o.unreachable(err)
	case isMissingInPath(err):
		return &failure{code: exitUnavailable, text: describeMissing(err)}
	}
	if f := storeFailure(err); f != nil {
		return f
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok {
		if r.Code == http.StatusUnauthorized || r.Code == http.StatusForbidden {
			return &failure{code: exitNoPerm, text: r.Reason, reason: errcode.Of(err).Code}
		}
		return &failure{code: exitUnavailable, text: r.Reason} // rabbitmqctl's code for most server errors
	}
	return &failure{code: exitSoftware, text: err.Error()}
}

// hint returns a remedy for an error whose text must stay equal to RabbitMQ's, or "".
func (f *failure) hint() string { return cmp.Or(f.remedy, accessHints[f.reason]) }

var accessHints = map[errcode.Code]string{
	errcode.NoCredentials: "the node needs credentials. Pass --username and --password-file, or set WARREN_USERNAME and WARREN_PASSWORD.",
	errcode.LoginFailed:   "check the username and the password. On the node's machine, 'warrenctl change_password' sets a new password.",
	errcode.LoopbackOnly:  "this user cannot log in remotely. On the node's machine, create another user with 'warrenctl add_user'.",
	errcode.MissingTag:    "the user lacks a tag that this command needs. An administrator can set it with 'warrenctl set_user_tags'.",
	errcode.TopicRefused:  "the user lacks a topic permission. An administrator can grant it with 'warrenctl set_topic_permissions'.",
	errcode.VHostNotFound: "the virtual host does not exist. Check its name with 'warrenctl list_vhosts'.",
	errcode.AccessRefused: "the user lacks a permission in this virtual host. An administrator can grant it with 'warrenctl set_permissions'.",
}
