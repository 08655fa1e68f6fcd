// Package rabbitmqadmin implements the command line of rabbitmqadmin, so that existing scripts, Puppet and Testcontainers work with
// Warren. It is a client of the HTTP API. Its defaults, output and exit codes are those of RabbitMQ's tool.
//
// It has all commands of version 1 and the common commands of version 2. The files v2_*.go translate the options of version 2 to the values
// that the actions of version 1 take.
package rabbitmqadmin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/warrenmq/warren/cmd/control"
)

// Name is the program name that selects this tool.
const Name = "rabbitmqadmin"

// Tool is one invocation of rabbitmqadmin.
type Tool struct {
	Version  string
	In       io.Reader
	Out, Err io.Writer
	// Escape makes text safe to show on a terminal. It applies to all errors, and to the output unless that goes to a file or a pipe.
	Escape   func(string) string
	Terminal bool // Err is a terminal, so it gets the warnings of a successful command too

	node *control.Client
	held string // the warnings so far
}

// usageError is a mistake in the command line or the configuration file.
type usageError string

func (e usageError) Error() string { return string(e) }

func usagef(format string, args ...any) error { return usageError(fmt.Sprintf(format, args...)) }

// requestError is a failed request. Its text starts with the words of RabbitMQ's tool, because scripts search for them.
type requestError string

func (e requestError) Error() string { return string(e) }

func failf(format string, args ...any) error { return requestError(fmt.Sprintf(format, args...)) }

// notFoundError is a request for an object that does not exist. Its value is the path.
type notFoundError string

func (e notFoundError) Error() string { return "Not found: " + string(e) }

// Run carries out one command and returns the process's exit code. In version 1, that is 1 for every failure.
func (t *Tool) Run(ctx context.Context, args []string) (code int) {
	defer func() {
		if code != 0 || t.Terminal || !t.node.ReportWarnings(ctx, Name, t.held) {
			fmt.Fprint(t.Err, t.held)
		}
	}()
	if words, ok := needsVersion2(args); ok {
		return t.runVersion2(ctx, words, args)
	}
	err := t.run(ctx, args)
	if err == nil {
		return 0
	}
	if _, ok := errors.AsType[usageError](err); ok {
		fmt.Fprintf(t.Err, "\nERROR: %s\n\n%s --help for help\n\n", t.Escape(err.Error()), Name)
	} else {
		fmt.Fprintf(t.Err, "*** %s\n\n", t.Escape(err.Error()))
	}
	return 1
}

func (t *Tool) run(ctx context.Context, args []string) error {
	o, words, err := parseOptions(args)
	if shared, sharedWords, sharedErr := sharedOptions(args, err); shared != nil || sharedErr != nil {
		if sharedErr == nil && (shared.nonInteractive || shared.tableStyle != "") {
			return t.callVersion2(ctx, sharedWords, args)
		}
		o, words, err = shared, sharedWords, sharedErr
	}
	switch {
	case err != nil:
		return err
	case o.version:
		return t.print(Name + " " + t.Version + "\n")
	case o.help || (len(words) > 0 && words[0] == "help"):
		return t.print(helpText())
	case len(words) == 0:
		return usageError("Action not specified")
	}
	c := &call{Tool: t, options: o}
	c.command, c.args, err = findCommand(words)
	if err != nil {
		return err
	}
	c.node, err = o.client(t.warn)
	if err != nil {
		return err
	}
	return c.command.run(c, ctx)
}

func (t *Tool) print(text string) error {
	if f, ok := t.Out.(*os.File); ok {
		info, err := f.Stat()
		if err != nil || info.Mode()&os.ModeCharDevice != 0 {
			text = t.Escape(text)
		}
	}
	_, err := io.WriteString(t.Out, text)
	return err
}

func (t *Tool) warn(text string) { t.held += "WARNING: " + t.Escape(text) + "\n" }

// call is one command with its options and its node.
type call struct {
	*Tool
	*options
	command *command
	args    []string // the arguments after the verb and the kind of object

	version2 *invocation // nil in version 1
}

// status prints a line unless --quiet is set. Version 2 has no such lines.
func (c *call) status(line string) error {
	if c.quiet || c.version2 != nil {
		return nil
	}
	return c.print(line + "\n")
}

// send makes one request and returns the response body.
func (c *call) send(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(c.timeoutSeconds)*time.Second)
	defer cancel()
	if c.verbose {
		fmt.Fprintln(c.Err, method, c.Escape(c.pathPrefix+path))
	}
	response, err := c.node.Exchange(ctx, method, path, http.Header{"Content-Type": {"application/json"}}, bytes.NewReader(body))
	refusal, refused := errors.AsType[*control.Refusal](err)
	switch {
	case refused && refusal.Code == http.StatusUnauthorized:
		return nil, failf("Access refused: %s\n%v", c.pathPrefix+path, err)
	case refused && refusal.Code == http.StatusNotFound:
		return nil, notFoundError(c.pathPrefix + path)
	case refused && refusal.Code != http.StatusBadRequest:
		return nil, failf("Received response %d for path %s: %v", refusal.Code, c.pathPrefix+path, err)
	case errors.Is(err, context.DeadlineExceeded):
		return nil, failf("Timed out getting HTTP response (request timeout: %d seconds)", c.timeoutSeconds)
	case errors.Is(err, context.Canceled):
		return nil, errInterrupted
	case errors.Is(err, control.ErrUnreachable):
		return nil, failf("Could not connect: %v", err)
	}
	return bytes.TrimSpace(response), err
}

var errInterrupted = errors.New("interrupted; an operation that has already started may continue on the node")
