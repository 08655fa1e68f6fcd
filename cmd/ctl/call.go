package ctl

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/cmd/control"
)

// call is one run of a command.
type call struct {
	*Tool
	*command
	ctx     context.Context
	node    *control.Client
	changed func(flag string) bool // reports whether a flag was given

	name string        // cached result of nodeName
	self *control.Self // cached result of describeNode
}

// banner prints an informational line, unless the output is quiet or machine-readable.
func (c *call) banner(format string, args ...any) {
	if !c.terse() && !c.machineReadable() {
		fmt.Fprintln(c.Out, printable(fmt.Sprintf(format, args...)))
	}
}

// warn writes a warning to standard error, even with --quiet.
func (c *call) warn(text string) { fmt.Fprintln(c.Err, "Warning:", printable(text)) }

// terse reports whether informational lines are suppressed.
func (c *call) terse() bool { return c.quiet || c.silent }

// nodeName returns the name of the target node.
func (c *call) nodeName() (string, error) {
	if c.name == "" {
		self, err := c.describeNode()
		if err != nil {
			return "", err
		}
		c.name = self.Name
	}
	return c.name, nil
}

// describeNode returns the target node's minimal status, as of the first call.
func (c *call) describeNode() (*control.Self, error) {
	if c.self == nil {
		self, err := c.node.Self(c.ctx)
		if err != nil {
			return nil, err
		}
		c.self = self
	}
	return c.self, nil
}

// succeeded finishes a command that has no result to print. It returns any error, and otherwise prints "ok" only for JSON output.
func (c *call) succeeded(err error) error {
	if err != nil || c.formatter != "json" {
		return err
	}
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	return c.printJSON(map[string]any{"result": "ok", "node": name})
}
