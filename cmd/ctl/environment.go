package ctl

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/control"
)

func environmentCommands() []*command {
	return []*command{
		{
			use: "environment", section: configuration, tools: inBoth, format: "erlang", short: "Shows the settings that the node started with, with secrets hidden",
			long: "With `--formatter table` or `--formatter json`, the output also shows the source of each setting.",
			run: func(c *call, _ []string) error {
				name, err := c.nodeName()
				if err != nil {
					return err
				}
				c.banner("Application environment of node %s ...", name)
				return c.environment()
			},
		},
		{
			use: "report", section: observability, tools: inBoth, defaultTimeout: 300,
			short: "Prints a full status report of the node and its cluster, for troubleshooting",
			run:   func(c *call, _ []string) error { return c.report() },
		},
		{
			use: "tls_versions", section: observability, tools: inDiagnostics, offline: true, short: "Lists the supported TLS versions",
			run: func(c *call, _ []string) error {
				versions := []string{"tlsv1.3", "tlsv1.2"}
				return c.printResult(strings.Join(versions, "\n"), versions)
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
				c.banner("Status of metadata store on node %s ...", s.Name)
				return c.rows([]string{"Node Name", "Raft State", "Membership", "Alive", "Term"}, metadataRows(s))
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
			c.banner("Listing available cipher suites in %s format", about)
			var suites []string
			for _, suite := range tls.CipherSuites() {
				suites = append(suites, suiteText(suite, format))
			}
			if format == "openssl" {
				return c.printResult(strings.Join(suites, "\n"), suites)
			}
			return c.printResult("["+strings.Join(suites, ",\n ")+"]", suites)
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

func (c *call) environment() error {
	if c.formatted() == "erlang" {
		text, err := c.node.Read(c.ctx, "/api/config/effective")
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(c.Out, printable(string(text)))
		return err
	}
	var settings []control.Setting
	if err := c.node.Get(c.ctx, "/settings", &settings); err != nil {
		return err
	}
	rows := make([]row, len(settings))
	for i, s := range settings {
		rows[i] = row{"key": s.Key, "value": s.Value, "from": s.From}
	}
	return c.rows(columns("key value from"), rows)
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

// report runs each status command and each list command, showing all columns.
func (c *call) report() error {
	names, err := c.names("vhosts")
	if err != nil {
		return err
	}
	all := allCommands()
	all[slices.IndexFunc(all, func(cmd *command) bool { return cmd.name() == "list_parameters" })] = listParameters(valueWithoutSecrets)
	show := func(name string) error {
		for _, cmd := range all {
			if cmd.name() != name {
				continue
			}
			var args []string
			if cmd.maxArgs < 0 {
				args = cmd.columns
			}
			one := *c
			one.command = cmd
			if err := cmd.run(&one, args); err != nil && !isMissing(err) {
				return fmt.Errorf("%s: %w", name, err)
			}
			fmt.Fprintln(c.Out)
		}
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
