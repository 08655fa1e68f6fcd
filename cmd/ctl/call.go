package ctl

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/internal/wait"
)

// call is one run of a command. It holds what every command needs. The commands themselves are functions that take a call.
type call struct {
	*options
	tool    *Tool
	command *command
	changed func(flag string) bool // reports whether a flag was given
	ctx     context.Context
	untimed context.Context // like ctx, but --timeout does not end it

	node nodeAPI
	out  printer
}

// newCall returns a call that has no client for its node yet.
func (t *Tool) newCall(ctx context.Context, cmd *command, changed func(flag string) bool) *call {
	return &call{
		options: &t.options, tool: t, command: cmd, changed: changed, ctx: ctx, untimed: ctx,
		node: nodeAPI{ctx: ctx}, out: printer{style: &t.style, stdout: t.Out, stderr: t.Err, format: cmd.format},
	}
}

// announce prints a banner whose last operand is the node's name, and returns the name.
func (c *call) announce(format string, args ...any) (string, error) {
	name, err := c.node.name()
	if err == nil {
		c.out.banner(format, append(args, name)...)
	}
	return name, err
}

// printWithNode prints a result. JSON output also gets the node's name.
func (c *call) printWithNode(text string, v map[string]any) error {
	if c.formatter == "json" {
		name, err := c.node.name()
		if err != nil {
			return err
		}
		v["node"] = name
	}
	return c.out.print(text, v)
}

// printValue prints text. In JSON output, the text goes in the "value" field.
func (c *call) printValue(text string) error {
	return c.printWithNode(text, map[string]any{"result": "ok", "value": text})
}

// wouldDo prints the result of a dry run. The given fields are added to JSON output.
//
// A dry run takes the path of its command, and control.Client turns each request that would change something into a check by the node.
func (c *call) wouldDo(text string, fields row) error {
	result := row{"result": "ok", "dry_run": true, "message": "Would " + text}
	maps.Copy(result, fields)
	return c.printWithNode("Would "+text, result)
}

// succeeded finishes a command that has no result to print. It returns any error, and otherwise prints "ok" only for JSON output.
func (c *call) succeeded(err error) error {
	if err != nil || c.formatter != "json" {
		return err
	}
	return c.printWithNode("", map[string]any{"result": "ok"})
}

// finished prints the result of a change, unless the change has failed or was a dry run.
func (c *call) finished(err error, format string, args ...any) error {
	if err != nil || c.dryRun {
		return err
	}
	return c.out.result(format, args...)
}

// targetNodeName returns the name of the command's target node. If --url is given, --node can select any cluster member.
func (c *call) targetNodeName() (string, error) {
	if c.url == "" || c.target.node == "" || c.target.node == defaultNodeName {
		return c.node.name()
	}
	all, err := c.node.nodes()
	if err != nil {
		return "", err
	}
	for _, n := range all {
		if management.MatchesNodeName(n.Name, c.target.node) {
			return n.Name, nil
		}
	}
	return "", &failure{code: exitUnavailable, text: fmt.Sprintf("Node %s is not a member of the cluster. cluster_status lists the members.", c.target.node)}
}

// awaitEvery is the polling interval of commands that wait.
const awaitEvery = 200 * time.Millisecond

// until calls the condition function repeatedly. It stops when the function returns true or an error, or when the command times out.
func (c *call) until(holds func() (bool, error)) error {
	for {
		if done, err := holds(); done || err != nil {
			return err
		}
		if err := c.pause(awaitEvery); err != nil {
			return err
		}
	}
}

// pause sleeps for d, or until the command times out.
func (c *call) pause(d time.Duration) error {
	if !wait.Sleep(c.ctx, d) {
		return c.ctx.Err()
	}
	return nil
}

// confirm prompts the user for confirmation on the terminal. It fails if prompting is impossible. The --yes and --dry-run flags skip the
// prompt.
func (c *call) confirm(yes bool, question string, args ...any) error {
	if yes || c.dryRun {
		return nil
	}
	if !isTerminal(c.tool.In) {
		return &failure{code: exitUsage, text: "This operation cannot be undone. Pass --yes to confirm, or --dry-run to see what it would do."}
	}
	fmt.Fprint(c.out.stderr, printable(fmt.Sprintf(question+" [y/N] ", args...)))
	confirmed := make(chan bool, 1)
	go func() { // read in the background, because a read from a terminal cannot be canceled
		answer, err := c.firstLine("An answer")
		confirmed <- err == nil && strings.HasPrefix(strings.ToLower(answer), "y")
	}()
	select {
	case <-c.untimed.Done():
	case yes = <-confirmed:
	}
	if err := c.untimed.Err(); err != nil {
		return err
	}
	if !yes {
		return &failure{code: exitUsage, text: "Canceled. Nothing was changed."}
	}
	return nil
}

// firstLine reads a secret from the first line of standard input. The argument is the secret's name for error messages.
func (c *call) firstLine(what string) (string, error) {
	var b strings.Builder
	one := make([]byte, 1)
	for {
		n, err := c.tool.In.Read(one)
		if n == 1 && one[0] != '\n' {
			b.WriteByte(one[0])
			continue
		}
		text := strings.TrimPrefix(strings.TrimSuffix(b.String(), "\r"), "\ufeff")
		if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") {
			return "", &failure{code: exitData, text: "Standard input is encoded as UTF-16. Save the file as UTF-8."}
		}
		if n == 1 || text != "" {
			return text, nil
		}
		if err != nil {
			return "", &failure{code: exitData, text: what + " is not provided via argument or stdin"}
		}
	}
}

// options holds the global flags.
type options struct {
	target
	style
	vhost   string
	dryRun  bool
	timeout float64
}

func (o *options) flags(f *pflag.FlagSet) {
	o.target.flags(f, os.Getenv)
	f.StringVarP(&o.vhost, "vhost", "p", "/", "virtual host to operate on")
	f.StringVar(&o.formatter, "formatter", "", "output format: table, pretty_table, json, csv or erlang")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "suppress informational messages")
	f.BoolVarP(&o.silent, "silent", "s", false, "suppress informational messages and table headers")
	f.BoolVar(&o.noHeaders, "no-table-headers", false, "suppress table headers")
	f.Float64VarP(&o.timeout, "timeout", "t", 60, "seconds to wait for the command to finish")
	f.BoolVar(&o.dryRun, "dry-run", false, "show what the command would do, and change nothing on the node")
	f.BoolP("longnames", "l", false, "")
	f.Bool("print-stacktrace", false, "")
	for _, ignored := range ignored() {
		f.String(ignored, "", "")
	}
	for _, name := range append(ignored(), "longnames", "print-stacktrace") {
		f.Lookup(name).Hidden = true
	}
}

// ignored returns the RabbitMQ flags that have no effect. They are accepted for compatibility.
func ignored() []string {
	return []string{
		"erlang-cookie", "rabbitmq-home", "script-name", "file", "printer", "data-dir", "mnesia-dir",
		"plugins-dir", "enabled-plugins-file", "aliases-file",
	}
}
