package ctl

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// machineCommands returns the commands that show a node's environment, network and certificates.
func machineCommands() []*command {
	return []*command{
		{
			use: "os_env", section: configuration, tools: inDiagnostics, short: "Lists the environment variables that configure the node",
			run: func(c *call, _ []string) error {
				return c.settingsFrom("Listing environment variables that node %s was started with ...", "variables", func(from string) bool {
					return strings.HasPrefix(from, "WARREN_") || strings.HasPrefix(from, "RABBITMQ_")
				})
			},
		},
		{
			use: "command_line_arguments", section: configuration, tools: inDiagnostics, short: "Lists the command-line flags that configure the node",
			run: func(c *call, _ []string) error {
				return c.settingsFrom("Listing flags that node %s was started with ...", "flags", func(from string) bool { return strings.HasPrefix(from, "--") })
			},
		},
		{
			use: "list_network_interfaces", section: observability, tools: inDiagnostics, offline: true,
			short: "Lists this machine's network interfaces and their addresses",
			flags: func(f *pflag.FlagSet) { f.Bool("offline", false, "ignored; this command never contacts a node") },
			run:   func(c *call, _ []string) error { return c.interfaces() },
		},
		{
			use: "discover_peers", section: clustering, tools: inDiagnostics, short: "Lists the nodes in the cluster",
			run: func(c *call, _ []string) error {
				c.banner("Discovering peers nodes ...")
				names, err := c.names("nodes")
				if err != nil {
					return err
				}
				return c.printResult(strings.Join(names, "\n"), names)
			},
		},
		{
			use: "certificates", section: configuration, tools: inDiagnostics, short: "Lists the node's listener certificates and their expiration dates",
			run: func(c *call, _ []string) error { return c.certificates() },
		},
		{
			use: "message_size_stats", section: observability, tools: inDiagnostics, format: "pretty_table",
			short: "Shows the size distribution of published messages across all nodes",
			run: func(c *call, _ []string) error {
				c.banner("Gathering message size statistics across the cluster ...")
				var classes []row
				if err := c.node.Get(c.ctx, control.Path("warren", "message-sizes"), &classes); err != nil {
					return err
				}
				rows := make([]row, len(classes))
				for i, class := range classes {
					size := "larger"
					if most, bounded := class["at_most"].(float64); bounded {
						size = fmt.Sprintf("up to %.0f B", most)
					}
					rows[i] = row{"Message Size": size, "Count": class["messages"], "Percent": class["percent"]}
				}
				return c.rows([]string{"Message Size", "Count", "Percent"}, rows)
			},
		},
	}
}

// settingsFrom prints source=value for each setting whose source, such as a flag or an environment variable, satisfies the predicate.
func (c *call) settingsFrom(banner, what string, there func(from string) bool) error {
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	c.banner(banner, name)
	var settings []control.Setting
	if err := c.node.Get(c.ctx, "/settings", &settings); err != nil {
		return err
	}
	lines, given := []string{}, make(map[string]string)
	for _, s := range settings {
		if there(s.From) {
			lines = append(lines, s.From+"="+s.Value)
			given[s.From] = s.Value
		}
	}
	if len(lines) == 0 {
		lines = []string{fmt.Sprintf("Node %s was started with no configuration %s.", name, what)}
	}
	return c.printResult(strings.Join(lines, "\n"), map[string]any{"result": "ok", "node": name, what: given})
}

func (c *call) interfaces() error {
	if c.url != "" {
		return unsupported("list_network_interfaces does not work with --url. Run it on the node's machine.")
	}
	c.banner("Listing the network interfaces of this machine ...")
	all, err := net.Interfaces()
	if err != nil {
		return err
	}
	var lines []string
	found := make(map[string][]string)
	for _, one := range all {
		addresses, err := one.Addrs()
		if err != nil {
			return fmt.Errorf("list the addresses of interface %s: %w", one.Name, err)
		}
		list := []string{}
		for _, a := range addresses {
			list = append(list, a.String())
		}
		found[one.Name] = list
		lines = append(lines, "Interface "+one.Name+": "+strings.Join(list, ", "))
	}
	return c.printResult(strings.Join(lines, "\n"), map[string]any{"result": "ok", "interfaces": found})
}

// allCertificatesYears is used to list all certificates, by asking which ones expire within this many years.
const allCertificatesYears = "250"

func (c *call) certificates() error {
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	c.banner("Certificates of node %s ...", name)
	found := struct {
		Expired []struct {
			listener
			Interface     string   `json:"interface"`
			CertFile      string   `json:"certfile"`
			CACertFile    string   `json:"cacertfile"`
			CertExpires   []string `json:"certfile_expires_on"`
			CACertExpires []string `json:"cacertfile_expires_on"`
		}
	}{}
	_, err = c.node.Read(c.ctx, control.Path("health", "checks", "certificate-expiration", allCertificatesYears, "years"))
	if r, refused := errors.AsType[*control.Refusal](err); refused && r.Code == http.StatusServiceUnavailable {
		err = decode(r.Body, &found)
	}
	if err != nil {
		return err
	}
	rows := []row{}
	for _, l := range found.Expired {
		for _, file := range []struct {
			name string
			ends []string
		}{{l.CertFile, l.CertExpires}, {l.CACertFile, l.CACertExpires}} {
			for _, end := range file.ends {
				rows = append(rows, row{"protocol": l.Protocol, "interface": l.Interface, "port": l.Port, "file": file.name, "expires_on": end})
			}
		}
	}
	return c.rows(columns("protocol interface port file expires_on"), rows)
}
