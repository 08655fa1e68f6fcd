package ctl

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/xslices"
)

func environmentCommands() []*command {
	return []*command{
		{
			use: "environment", section: configuration, tools: inBoth, format: "erlang", short: "Shows the settings that the node started with, with secrets hidden",
			long: "With `--formatter table` or `--formatter json`, the output also shows the source of each setting.",
			run: func(c *call, _ []string) error {
				if _, err := c.announce("Application environment of node %s ..."); err != nil {
					return err
				}
				return showEnvironment(c)
			},
		},
		{
			use: "report", section: observability, tools: inBoth, defaultTimeout: 300,
			short: "Prints a full status report of the node and its cluster, for troubleshooting",
			run:   func(c *call, _ []string) error { return runReport(c) },
		},
		{
			use: "tls_versions", section: observability, tools: inDiagnostics, offline: true, short: "Lists the supported TLS versions",
			run: func(c *call, _ []string) error {
				versions := []string{"tlsv1.3", "tlsv1.2"}
				return c.out.print(strings.Join(versions, "\n"), versions)
			},
		},
		cipherSuites(),
		{
			use: "metadata_store_status", section: observability, tools: inDiagnostics, format: "pretty_table",
			short: "Shows the members of the meta group, which replicates the cluster's definitions",
			run: func(c *call, _ []string) error {
				s, err := c.node.Status(c.ctx)
				if err != nil {
					return err
				}
				c.out.banner("Status of metadata store on node %s ...", s.Name)
				return c.out.rows([]string{"Node Name", "Raft State", "Membership", "Alive", "Term"}, metadataRows(s))
			},
		},
	}
}

func cipherSuites() *command {
	var format string
	return &command{
		use: "cipher_suites [--format <openssl | erlang | map>] [--all]", section: observability,
		tools: inDiagnostics, offline: true, short: "Lists the supported TLS cipher suites",
		long: "Insecure cipher suites cannot be enabled.",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&format, "format", "erlang", "name format: openssl (as used in rabbitmq.conf), erlang or map")
			f.Bool("all", false, "ignored; the list is always complete")
		},
		run: func(c *call, _ []string) error {
			format = strings.ToLower(format)
			about, known := map[string]string{"openssl": "OpenSSL", "erlang": "Erlang term", "map": "map"}[format]
			if !known {
				return misuse("Format must be one of: openssl, erlang or map")
			}
			c.out.banner("Listing available cipher suites in %s format", about)
			suites := xslices.Map(tls.CipherSuites(), func(suite *tls.CipherSuite) string { return suiteText(suite, format) })
			if format == "openssl" {
				return c.out.print(strings.Join(suites, "\n"), suites)
			}
			return c.out.print("["+strings.Join(suites, ",\n ")+"]", suites)
		},
	}
}

// suiteText formats a cipher suite in OpenSSL or Erlang notation.
func suiteText(s *tls.CipherSuite, format string) string {
	if format == "openssl" {
		return tlsfiles.OpenSSLName(s.Name)
	}
	exchange, cipher, hash := management.SuiteParts(s.ID)
	if format == "map" {
		return fmt.Sprintf("#{cipher => %s,key_exchange => %s,mac => %s}", cipher, exchange, hash)
	}
	return fmt.Sprintf("{%s,%s,%s}", exchange, cipher, hash)
}

func showEnvironment(c *call) error {
	if c.out.formatted() == "erlang" {
		text, err := c.node.Read(c.ctx, "/api/config/effective")
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(c.out.stdout, printable(string(text)))
		return err
	}
	var settings []control.Setting
	if err := c.node.Get(c.ctx, "/settings", &settings); err != nil {
		return err
	}
	rows := xslices.Map(settings, func(s control.Setting) row { return row{"key": s.Key, "value": s.Value, "from": s.From} })
	return c.out.rows(columns("key value from"), rows)
}

func metadataRows(s *control.Status) []row {
	var rows []row
	for _, n := range s.Nodes {
		r := row{"Node Name": n.Name, "Raft State": "follower", "Membership": "non_voter", "Alive": n.Alive, "Term": s.Meta.Term}
		if n.ID == s.Meta.Leader {
			r["Raft State"] = "leader"
		}
		if slices.Contains(s.Meta.Voters, n.ID) {
			r["Membership"] = "voter"
		}
		rows = append(rows, r)
	}
	return rows
}

// runReport runs each status command and each list command, showing all columns.
func runReport(c *call) error {
	names, err := c.node.names("vhosts")
	if err != nil {
		return err
	}
	all := allCommands()
	all[slices.IndexFunc(all, func(cmd *command) bool { return cmd.name() == "list_parameters" })] = listParameters(valueWithoutSecrets)
	show := func(name string) error {
		cmd := xslices.Find(all, func(cmd *command) bool { return cmd.name() == name })
		var args []string
		if cmd.maxArgs < 0 {
			args = cmd.columns
		}
		one := *c
		one.command, one.out.format = cmd, cmd.format
		if err := cmd.run(&one, args); err != nil && !isNotFound(err) {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintln(c.out.stdout)
		return nil
	}
	for _, name := range []string{"status", "cluster_status", "environment", "list_connections", "list_channels"} {
		if err := show(name); err != nil {
			return err
		}
	}
	for _, vhost := range names {
		c.vhost = vhost
		for _, name := range []string{"list_queues", "list_exchanges", "list_bindings", "list_consumers",
			"list_permissions", "list_policies", "list_operator_policies", "list_parameters"} {
			if err := show(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// machineCommands returns the commands that show a node's environment, network and certificates.
func machineCommands() []*command {
	return []*command{
		{
			use: "os_env", section: configuration, tools: inDiagnostics, short: "Lists the environment variables that configure the node",
			run: func(c *call, _ []string) error {
				return settingsFrom(c, "Listing environment variables that node %s was started with ...", "variables", func(from string) bool {
					return strings.HasPrefix(from, "WARREN_") || strings.HasPrefix(from, "RABBITMQ_")
				})
			},
		},
		{
			use: "command_line_arguments", section: configuration, tools: inDiagnostics, short: "Lists the command-line flags that configure the node",
			run: func(c *call, _ []string) error {
				return settingsFrom(c, "Listing flags that node %s was started with ...", "flags", func(from string) bool { return strings.HasPrefix(from, "--") })
			},
		},
		{
			use: "list_network_interfaces", section: observability, tools: inDiagnostics, offline: true,
			short: "Lists this machine's network interfaces and their addresses",
			flags: func(f *pflag.FlagSet) { f.Bool("offline", false, "ignored; this command never contacts a node") },
			run:   func(c *call, _ []string) error { return listInterfaces(c) },
		},
		{
			use: "discover_peers", section: clustering, tools: inDiagnostics, short: "Lists the nodes in the cluster",
			run: func(c *call, _ []string) error {
				c.out.banner("Discovering peers nodes ...")
				names, err := c.node.names("nodes")
				if err != nil {
					return err
				}
				return c.out.print(strings.Join(names, "\n"), names)
			},
		},
		{
			use: "certificates", section: configuration, tools: inDiagnostics, short: "Lists the node's certificates and their expiration dates",
			run: func(c *call, _ []string) error { return listCertificates(c) },
		},
		{
			use: "message_size_stats", section: observability, tools: inDiagnostics, format: "pretty_table",
			short: "Shows the size distribution of published messages across all nodes",
			run: func(c *call, _ []string) error {
				c.out.banner("Gathering message size statistics across the cluster ...")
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
				return c.out.rows([]string{"Message Size", "Count", "Percent"}, rows)
			},
		},
	}
}

// settingsFrom prints source=value for each setting whose source, such as a flag or an environment variable, satisfies the predicate.
func settingsFrom(c *call, banner, what string, there func(from string) bool) error {
	name, err := c.announce(banner)
	if err != nil {
		return err
	}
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
	return c.out.print(strings.Join(lines, "\n"), map[string]any{"result": "ok", "node": name, what: given})
}

func listInterfaces(c *call) error {
	if c.url != "" {
		return unsupported("list_network_interfaces does not work with --url. Run it on the node's machine.")
	}
	c.out.banner("Listing the network interfaces of this machine ...")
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
		list := xslices.Map(addresses, net.Addr.String)
		found[one.Name] = list
		lines = append(lines, "Interface "+one.Name+": "+strings.Join(list, ", "))
	}
	return c.out.print(strings.Join(lines, "\n"), map[string]any{"result": "ok", "interfaces": found})
}

// allCertificatesYears is used to list all certificates, by asking which ones expire within this many years.
const allCertificatesYears = "250"

func listCertificates(c *call) error {
	_, err := c.announce("Certificates of node %s ...")
	if err != nil {
		return err
	}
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
	if r := refusedWith(err, http.StatusServiceUnavailable); r != nil {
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
	return c.out.rows(columns("protocol interface port file expires_on"), rows)
}
