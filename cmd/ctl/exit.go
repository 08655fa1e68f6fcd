package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/internal/suggest"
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
func (o *options) failureOf(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	switch {
	case errors.Is(err, context.Canceled):
		return &failure{code: exitInterrupted, text: "Interrupted. An operation that has already started may continue on the node.", bare: true}
	case errors.Is(err, context.DeadlineExceeded):
		return &failure{code: exitTempFail, text: fmt.Sprintf("Error: operation timed out. Timeout value used: %v seconds", o.timeout), bare: true}
	case errors.Is(err, control.ErrUnreachable):
		return &failure{code: exitUnavailable, bare: true,
			text: "Error: unable to perform an operation on the node. Please see diagnostics information and suggestions below.\n\n" +
				err.Error() + "\n\n" +
				" * Is the node running?\n" +
				" * Does --data or WARREN_DATA point to the node's data directory, and can this user access it?\n" +
				" * To reach a node on another machine, use --url."}
	}
	if f := storeFailure(err); f != nil {
		return f
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok {
		if r.Code == http.StatusUnauthorized || r.Code == http.StatusForbidden {
			return &failure{code: exitNoPerm, text: r.Reason}
		}
		return &failure{code: exitUnavailable, text: r.Reason} // rabbitmqctl's code for most server errors
	}
	return &failure{code: exitSoftware, text: err.Error()}
}

// hint returns a remedy for an error whose text must stay equal to RabbitMQ's, or "".
func (f *failure) hint(command string) string {
	switch {
	case f.code == exitNoPerm:
		return accessHint(f.text)
	case strings.HasPrefix(f.text, "Validation failed") && strings.HasSuffix(command, "_policy"):
		return policyHint(f.text, command == "set_operator_policy")
	}
	return f.remedy
}

func accessHint(text string) string {
	has := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case text == "Unauthorized":
		return "the node needs credentials. Pass --username and --password-file, or set WARREN_USERNAME and WARREN_PASSWORD."
	case has("Login failed"), has("Login was refused"):
		return "check the username and the password. On the node's machine, 'warrenctl change_password' sets a new password."
	case has("only log in via localhost"):
		return "this user cannot log in remotely. On the node's machine, create another user with 'warrenctl add_user'."
	case strings.HasPrefix(text, "Not ") && strings.HasSuffix(text, " user"), has("access object"):
		return "the user lacks a tag that this command needs. An administrator can set it with 'warrenctl set_user_tags'."
	case has("refused for user") && has("topic"):
		return "the user lacks a topic permission. An administrator can grant it with 'warrenctl set_topic_permissions'."
	case has("refused for user"), has("access virtual host"), has("Access refused"):
		return "the user lacks a permission in this virtual host. An administrator can grant it with 'warrenctl set_permissions'."
	}
	return ""
}

var (
	// erlangKey matches the start of a key-value pair, and erlangString matches a string, as RabbitMQ prints them.
	erlangKey    = regexp.MustCompile(`\{<<"([^"]*)"(?:/utf8)?>>,`)
	erlangString = regexp.MustCompile(`<<"([^"]*)"(?:/utf8)?>>`)
	quotedNumber = regexp.MustCompile(`<<"-?\d+">> is not`)
	// takesNoNumber matches the errors of policy keys whose values are words.
	takesNoNumber = regexp.MustCompile(`Must be (one of|true or false|a non-empty string)|` +
		`is not a valid (overflow|dead letter strategy|queue-mode|queue leader locator|master locator|group key)`)
)

func policyHint(text string, operator bool) string {
	switch {
	case strings.Contains(text, "are not recognised policy settings"):
		var hints []string
		for _, match := range erlangKey.FindAllStringSubmatch(text, -1) {
			hints = append(hints, policyKeyHint(match[1], operator))
		}
		return strings.Join(hints, " ")
	case strings.Contains(text, "should be regular expression"):
		return `the pattern must be a regular expression, not a wildcard. For example, '.*' matches every name, and '^orders\.' matches a prefix.`
	case strings.Contains(text, "is not a valid max age"):
		return `an age is a string with a positive whole number and one of the case-sensitive units Y, M (months), D, h, m and s, such as "7D".`
	case strings.Contains(text, policy.SilenceKey): // the error has the details
	case takesNoNumber.MatchString(text):
	case quotedNumber.MatchString(text):
		return "the value is a string. Write a number without quotes."
	case erlangString.MatchString(text):
		return "this key does not accept the string " + erlangString.ReplaceAllString(erlangString.FindString(text), `"$1"`) +
			". Write numbers without quotes or units: times in milliseconds, and sizes in bytes."
	}
	return ""
}

func policyKeyHint(key string, operator bool) string {
	if operator && slices.Contains(policy.Keys(false), key) {
		return "'" + key + "' is not allowed in an operator policy; use set_policy."
	}
	text := "'" + key + "' is not a policy key."
	if like := suggest.Similar(strings.TrimPrefix(key, "x-"), policy.Keys(operator)); len(like) > 0 {
		text += " Did you mean " + suggest.Quote(like) + "?"
	}
	return text
}
