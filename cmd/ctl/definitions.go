package ctl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	defs "github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/errcode"
)

func definitionCommands() []*command {
	var format, vhost string
	var skip, pauseLinks bool
	shared := func(f *pflag.FlagSet) {
		f.StringVar(&format, "format", "json", "file format; only json is supported")
		f.StringVar(&vhost, "only-vhost", "", "use the single-virtual-host format, which has only the exchanges, queues, "+
			"bindings, policies and parameters of this virtual host") // not named --vhost, which rabbitmqctl ignores here; scripts that pass it expect all virtual hosts
	}
	return []*command{
		backupCommand(),
		restoreCommand(),
		{
			use: "export_definitions <file_path | \"-\"> [--format <json | erlang>]", minArgs: 1, maxArgs: 1, section: definitions, tools: inCtl, defaultTimeout: 300,
			short: "Exports users, virtual hosts, permissions, policies, queues, exchanges and bindings to a JSON file (- for standard output)",
			flags: shared,
			run: func(c *call, args []string) error {
				if err := checkFormat(format); err != nil {
					return err
				}
				return exportDefinitions(c, args[0], vhost)
			},
		},
		{
			use:     "import_definitions <file_path> [--format <json | erlang>] [--skip-if-unchanged] [--pause-links]",
			maxArgs: 1, section: definitions, tools: inCtl, defaultTimeout: 3600,
			short: "Imports definitions from a JSON file, or from standard input if no path is given",
			flags: func(f *pflag.FlagSet) {
				shared(f)
				f.BoolVar(&skip, "skip-if-unchanged", false, "ignored; importing unchanged definitions is already fast")
				f.BoolVar(&pauseLinks, "pause-links", false, "import new and changed shovels and federation upstreams as paused")
			},
			run: func(c *call, args []string) error {
				if err := checkFormat(format); err != nil {
					return err
				}
				return importDefinitions(c, strings.Join(args, ""), vhost, pauseLinks)
			},
		},
	}
}

func checkFormat(format string) error {
	switch strings.ToLower(format) {
	case "json":
		return nil
	case "erlang":
		return &failure{code: exitUsage, text: "The erlang format is not supported. Use --format json, including when you export definitions from RabbitMQ."}
	}
	return badArgument("Bad argument: Format should be either json or erlang")
}

// definitionsPath returns the API path of a virtual host's definitions. If vhost is empty, the path covers all definitions.
func definitionsPath(vhost string) string {
	if vhost == "" {
		return control.Path("definitions")
	}
	return control.Path("definitions", vhost)
}

func exportDefinitions(c *call, path, vhost string) error {
	if path != "-" {
		if _, err := os.Stat(filepath.Dir(path)); err != nil {
			return badArgument(fmt.Sprintf("Bad argument: Directory %s does not exist", filepath.Dir(path)))
		}
		c.out.banner("Exporting definitions in JSON to a file at %q ...", path)
	}
	b, err := c.node.Read(c.ctx, definitionsPath(vhost))
	if hasCode(err, errcode.VHostNotFound) && refusedWith(err, http.StatusBadRequest) != nil {
		return &failure{code: exitUnavailable, text: noVHost(vhost).Error()}
	}
	if err != nil {
		return err
	}
	if path == "-" {
		_, err = fmt.Fprintln(c.out.stdout, printableJSON(strings.TrimSpace(string(b))))
		return err
	}
	if err := os.WriteFile(path, b, 0o600); err != nil { // the file contains password hashes
		return &failure{code: exitData, text: fmt.Sprintf("Could not write to file %s: %v", path, errors.Unwrap(err))}
	}
	return nil
}

func importDefinitions(c *call, path, vhost string, pauseLinks bool) error {
	var b []byte
	var err error
	if path == "" || path == "-" {
		b, err = io.ReadAll(c.tool.In)
	} else {
		if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
			return badArgument(fmt.Sprintf("Bad argument: File %s does not exist", path))
		}
		c.out.banner("Importing definitions in JSON from a file at %q ...", path)
		b, err = os.ReadFile(path)
	}
	switch {
	case err != nil:
		return &failure{code: exitData, text: "Could not read the definitions: " + err.Error()}
	case len(b) == 0:
		return &failure{code: exitData, text: fmt.Sprintf("File %s is zero-sized", path)}
	}
	if b, err = defs.ToUTF8(b); err != nil {
		return &failure{code: exitData, text: "Failed to deserialise input (format: JSON): " + err.Error()}
	}
	if json.Unmarshal(b, new(struct{})) != nil {
		return &failure{code: exitData, text: "Failed to deserialise input (format: JSON): a definitions file must contain one JSON object"}
	}
	target := definitionsPath(vhost)
	if pauseLinks {
		target += "?links=paused"
	}
	done := c.out.showProgress("importing", func() (int, error) { return countQueues(c) }, queuesIn(b))
	response, err := c.node.Upload(c.ctx, target, b)
	done()
	return reportImport(c, response, err)
}

// reportImport prints an import's warnings and skipped entries. The returned error lists the failed entries.
func reportImport(c *call, response []byte, err error) error {
	if refusal, ok := errors.AsType[*control.Refusal](err); ok {
		response = refusal.Body
	}
	var report defs.ImportReport
	if json.Unmarshal(response, &report) != nil { // older nodes and proxies send no report
		return c.succeeded(err)
	}
	warnEach(c.out.warn, noteLines(report.Warnings, report.WarningCount))
	warnEach(c.out.warn, prefixed("skipped ", noteLines(report.Skipped, report.SkippedCount)))
	if err == nil || report.FailedCount == 0 {
		return c.succeeded(err)
	}
	summary, _, _ := strings.Cut(err.Error(), "\n")
	return &failure{
		code: exitUnavailable,
		text: summary + "\n * " + strings.Join(noteLines(report.Failed, report.FailedCount), "\n * "),
		json: map[string]any{"result": "error", "message": summary, "failed": report.Failed},
	}
}

// noteLines formats one list of notes from an import report. If the node sent fewer than count notes, it adds a line for the rest.
func noteLines(notes []defs.ImportNote, count int) []string {
	lines := texts(notes)
	if count > len(notes) {
		lines = append(lines, fmt.Sprintf("%d more (not listed)", count-len(notes)))
	}
	return lines
}

// queuesIn counts the queues in a definitions file. Progress is measured in queues, because creating them takes most of the import time.
func queuesIn(b []byte) int {
	var d struct{ Queues []json.RawMessage }
	if json.Unmarshal(b, &d) != nil {
		return 0
	}
	return len(d.Queues)
}

// countQueues returns the number of existing queues.
func countQueues(c *call) (int, error) {
	var overview struct {
		Totals struct{ Queues int } `json:"object_totals"`
	}
	err := c.node.Get(c.ctx, control.Path("overview")+"?columns=object_totals", &overview)
	return overview.Totals.Queues, err
}
