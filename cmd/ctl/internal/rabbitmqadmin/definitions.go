package rabbitmqadmin

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/tlsfiles"
)

const errOneFile = usageError("Exactly one argument required: the definitions file")

func (c *call) exportDefinitions(ctx context.Context) error {
	if len(c.args) != 1 {
		return errOneFile
	}
	text, err := c.send(ctx, c.command.method, c.scopedPath(), nil)
	if err != nil {
		return err
	}
	if c.usesStandardStream() {
		return c.print(string(text) + "\n")
	}
	if err := os.WriteFile(c.args[0], text, 0o600); err != nil { // the file contains password hashes
		return err
	}
	return c.status(fmt.Sprintf(`Exported definitions for %s to "%s"`, c.host, c.args[0]))
}

func (c *call) importDefinitions(ctx context.Context) error {
	if len(c.args) != 1 {
		return errOneFile
	}
	text, err := c.readDefinitions(ctx)
	if err != nil {
		return err
	}
	response, err := c.send(ctx, c.command.method, c.scopedPath(), text)
	if err != nil {
		return err
	}
	if err := c.warnOfSkipped(response); err != nil {
		return err
	}
	return c.status(fmt.Sprintf(`Uploaded definitions from "%s" to %s.`, c.args[0], c.host))
}

// usesStandardStream reports whether the definitions file is standard input or output. In version 1, "-" is an ordinary file name.
func (c *call) usesStandardStream() bool { return c.version2 != nil && c.args[0] == "-" }

func (c *call) readDefinitions(ctx context.Context) ([]byte, error) {
	if !c.usesStandardStream() {
		return tlsfiles.ReadText(c.args[0])
	}
	text, err := readPayload(ctx, c.In)
	return tlsfiles.DecodeText([]byte(text)), err
}

// warnOfSkipped prints the report that the node sends if it has skipped entries.
func (c *call) warnOfSkipped(response []byte) error {
	if len(response) == 0 {
		return nil
	}
	var report definitions.ImportReport
	if err := json.Unmarshal(response, &report); err != nil {
		return fmt.Errorf("invalid response from the node: %w", err)
	}
	for _, note := range report.Skipped {
		c.warn("skipped " + note.String())
	}
	for _, note := range report.Warnings {
		c.warn(note.String())
	}
	if more := report.SkippedCount + report.WarningCount - len(report.Skipped) - len(report.Warnings); more > 0 {
		c.warn(fmt.Sprintf("%d more warnings are in the node's log", more))
	}
	return nil
}
