package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/health"
)

// The exit codes of doctor, in addition to 0 for a healthy cluster.
const (
	exitFindings = 1
	exitUnknown  = 2
)

// diagnosis is the doctor's report in /api/warren/stuck.
type diagnosis struct {
	Verdict  string    `json:"verdict"`
	Summary  string    `json:"summary"`
	Findings []finding `json:"findings"`
	Unknown  []string  `json:"unknown"`
	Silenced []finding `json:"silenced,omitempty"`
	Notes    []string  `json:"notes,omitempty"`
}

type finding struct {
	Kind       string          `json:"kind"`
	Severity   string          `json:"severity"`
	Summary    string          `json:"summary"`
	Node       string          `json:"node,omitempty"`
	VHost      string          `json:"vhost,omitempty"`
	Queue      string          `json:"queue,omitempty"`
	Exchange   string          `json:"exchange,omitempty"`
	Link       string          `json:"link,omitempty"`
	Cause      string          `json:"cause,omitempty"`
	Evidence   []string        `json:"evidence"`
	Publishers []findingClient `json:"publishers,omitempty"`
	Consumers  []findingClient `json:"consumers,omitempty"`
	Clients    []findingClient `json:"clients,omitempty"`
	Remedy     string          `json:"remedy"`
	SilencedBy string          `json:"silenced_by,omitempty"`
	Commands   []any           `json:"commands,omitempty"`
}

type findingClient struct {
	Connection string   `json:"connection"`
	Name       string   `json:"name,omitempty"`
	User       string   `json:"user"`
	Node       string   `json:"node"`
	Rate       *float64 `json:"rate,omitempty"`
	Prefetch   int      `json:"prefetch,omitempty"`
	Reason     string   `json:"reason,omitempty"`
}

func doctorCommands() []*command {
	return []*command{{
		use: "doctor [--vhost <vhost>]", section: healthChecks, whileStarting: true, allVHosts: true, format: "string",
		short: "Finds problems with queues, clients and nodes, and suggests a remedy for each",
		long: "Prints the same report as the management UI's page \"Why is it stuck?\", for the virtual hosts that the user may access. " +
			"With --vhost, it covers the nodes and that virtual host.\n\n" +
			"Exits with 0 if the cluster is healthy, with 1 if there are findings, and with 2 if nothing was found but some checks could not be made.",
		run: runDoctor,
	}}
}

func runDoctor(c *call, _ []string) error {
	var d diagnosis
	err := fetchDiagnosis(c, &d)
	refusal, refused := errors.AsType[*control.Refusal](err)
	switch {
	case refused && refusal.Code == http.StatusServiceUnavailable && c.node.isStarting():
		d = startupDiagnosis(c.node.self)
	case errors.Is(err, control.ErrUnreachable), errors.Is(err, context.DeadlineExceeded), refused && refusal.Code >= http.StatusInternalServerError:
		d = noDiagnosis(err.Error() + ". Check that the node is running and can reach a majority of the cluster, or try another node.")
	case err != nil:
		return err
	case d.Verdict == "":
		d = noDiagnosis("The node runs an older release. Use a node that has been upgraded.")
	}
	if err := c.out.print(d.text(), d); err != nil {
		return err
	}
	switch d.Verdict {
	case "healthy":
		return nil
	case "findings":
		return &failure{code: exitFindings, bare: true}
	}
	return &failure{code: exitUnknown, bare: true}
}

// startupDiagnosis is the report about a node that has no cluster yet, and therefore nothing else to check.
func startupDiagnosis(s *control.Self) diagnosis {
	p := health.NotServing(s.Name, (&health.Report{Waiting: s.Waiting}).Refusal())
	return diagnosis{Verdict: "findings", Summary: "1 problem found", Unknown: []string{}, Findings: []finding{{
		Kind: p.Kind, Severity: "critical", Summary: p.Summary, Node: p.Node, Cause: p.Cause,
		Evidence: []string{"The node runs, but cannot report on a cluster yet."},
		Remedy:   "Check that the other nodes run, that --seeds names them, that --expect is right, and that all nodes have the same cluster secret.",
	}}}
}

func noDiagnosis(reason string) diagnosis {
	return diagnosis{Verdict: "unknown", Summary: "The node did not provide a report", Findings: []finding{}, Unknown: []string{reason}}
}

func (d *diagnosis) text() string {
	lines := []string{fmt.Sprintf("Verdict: %s. %s.", d.Verdict, d.Summary)}
	for _, f := range d.Findings {
		lines = append(lines, "", fmt.Sprintf("%s: %s [%s]", strings.ToUpper(f.Severity), f.Summary, f.Kind))
		lines = append(lines, prefixed("  ", f.Evidence)...)
		lines = append(lines, prefixed("  Publisher: ", texts(f.Publishers))...)
		lines = append(lines, prefixed("  Consumer: ", texts(f.Consumers))...)
		lines = append(lines, prefixed("  Client: ", texts(f.Clients))...)
		lines = append(lines, "  Remedy: "+f.Remedy)
	}
	for _, f := range d.Silenced {
		lines = append(lines, "", fmt.Sprintf("SILENCED by policy %q: %s [%s]", f.SilencedBy, f.Summary, f.Kind))
	}
	for _, line := range d.Unknown {
		lines = append(lines, "", "UNKNOWN: "+line)
	}
	for _, line := range d.Notes {
		lines = append(lines, "", "NOTE: "+line)
	}
	for i, line := range lines { // a name chosen by a client must not add a line to the report
		lines[i] = strings.ReplaceAll(line, "\n", `\n`)
	}
	return strings.Join(lines, "\n")
}

func (c findingClient) String() string {
	text := c.Connection
	if c.Name != "" {
		text = fmt.Sprintf("%q (%s)", c.Name, c.Connection)
	}
	text += fmt.Sprintf(", user %s, on %s", c.User, c.Node)
	if c.Rate != nil {
		text += fmt.Sprintf(", %.1f/s", *c.Rate)
	}
	if c.Prefetch > 0 {
		text += fmt.Sprintf(", prefetch %d", c.Prefetch)
	}
	return text
}

// fetchDiagnosis fetches the doctor's report, for one virtual host if --vhost is given.
func fetchDiagnosis(c *call, into any) error {
	if !c.changed("vhost") {
		return c.node.Get(c.ctx, control.Path("warren", "stuck"), into)
	}
	err := c.node.Get(c.ctx, control.Path("warren", "stuck", c.vhost), into)
	if !isMissing(err) {
		return err
	}
	// Every virtual host has this exchange. Reading the virtual host itself would need the administrator tag.
	if err := c.node.Get(c.ctx, control.Path("exchanges", c.vhost, "amq.direct"), new(any)); err != nil {
		return orMissing(err, noVHost(c.vhost))
	}
	return misuse("the node runs an older release that cannot limit the report to one virtual host; omit --vhost, or use an upgraded node")
}
