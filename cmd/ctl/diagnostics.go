package ctl

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// expiringCertificates formats the response of a failed health check, with one line per expiring certificate file. It returns "" if the
// check failed for another reason.
func expiringCertificates(body []byte) (lines string) {
	var check struct {
		Expired []struct {
			Protocol, CertFile, CACertFile string
			Ends                           []string `json:"certfile_expires_on"`
			CAEnds                         []string `json:"cacertfile_expires_on"`
		}
	}
	if json.Unmarshal(body, &check) != nil {
		return ""
	}
	for _, l := range check.Expired {
		if len(l.Ends) > 0 {
			lines += fmt.Sprintf("\n%s, %s: %s", l.Protocol, l.CertFile, strings.Join(l.Ends, ", "))
		}
		if len(l.CAEnds) > 0 {
			lines += fmt.Sprintf("\n%s, %s: %s", l.Protocol, l.CACertFile, strings.Join(l.CAEnds, ", "))
		}
	}
	return lines
}

// diagnosticCommands returns miscellaneous commands of rabbitmq-diagnostics.
func diagnosticCommands() []*command {
	var within int
	var unit string
	var allVHosts bool
	return []*command{
		healthCheck("has_reached_target_cluster_size", inBoth|inUpgrade, "Checks that the cluster has reached its target size, "+
			"counting both running and stopped nodes", "Checking if the cluster has reached its target size on node %s ...",
			"Target cluster size has been reached on node %s", "reached-target-cluster-size"),
		healthCheck("check_if_metadata_store_is_initialized", inDiagnostics, "Checks that the node's metadata store is initialized",
			"Checking if metadata store on node %s has completed its initialization ...",
			"Metadata store on node %s has completed its initialization", "metadata-store", "initialized"),
		healthCheck("check_if_metadata_store_is_initialized_with_data", inDiagnostics, "Checks that the node's metadata store is "+
			"initialized and contains data", "Checking if metadata store on node %s has completed its initialization ...",
			"Metadata store on node %s has completed its initialization", "metadata-store", "initialized", "with-data"),
		{
			use: "check_certificate_expiration [--within <period>] [--unit <unit>]", section: healthChecks, tools: inDiagnostics,
			short: "Checks that no certificate that the node uses expires within a given period",
			flags: func(f *pflag.FlagSet) {
				f.IntVar(&within, "within", 4, "length of the period, in the unit given by --unit")
				f.StringVar(&unit, "unit", "weeks", "unit of --within: days, weeks, months or years")
			},
			run: func(c *call, _ []string) error {
				if !slices.Contains([]string{"days", "weeks", "months", "years"}, unit) {
					return misuse(fmt.Sprintf("unit '%s' is not supported. Please use one of: days, weeks, months, years", unit))
				}
				name, err := c.announce("Checking certificate expiration for all certificates on node %s ...")
				if err != nil {
					return err
				}
				_, err = c.node.Read(c.ctx, control.Path("health", "checks", "certificate-expiration", strconv.Itoa(within), unit))
				if r := refusedWith(err, http.StatusServiceUnavailable); r != nil {
					return c.out.failed(r.Reason+expiringCertificates(r.Body), map[string]any{"node": name})
				}
				if err != nil {
					return err
				}
				if within == 1 {
					unit = strings.TrimSuffix(unit, "s")
				}
				return c.out.print(fmt.Sprintf("No certificates are expiring within %d %s.", within, unit), map[string]any{"result": "ok"})
			},
		},
		{
			use:     "check_for_quorum_queues_without_an_elected_leader [--vhost <vhost>] [--across-all-vhosts] <pattern>",
			minArgs: 1, maxArgs: 1, section: healthChecks, tools: inDiagnostics,
			short: "Checks that every queue matching a pattern has a leader",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&allVHosts, "across-all-vhosts", false, "check the queues in all virtual hosts")
			},
			run: func(c *call, args []string) error {
				scope, where := []string{"vhost", c.vhost}, "vhost "+c.vhost
				if allVHosts {
					scope, where = []string{"all-vhosts"}, "all vhosts"
				}
				c.out.banner("Checking leader replicas of quorum queues matching '%s' in %s ...", args[0], where)
				return runHealthCheck(c, "Node %s reported all quorum queue as having responsive leader replicas",
					slices.Concat([]string{"quorum-queues-without-elected-leaders"}, scope, []string{"pattern", args[0]}))
			},
		},
		resetStatistics(),
		{
			use: "resolve_hostname <hostname> [--address-family <ipv4 | ipv6>]", minArgs: 1, maxArgs: 1, section: observability, tools: inDiagnostics, offline: true,
			short: "Resolves a hostname with this machine's resolver",
			flags: func(f *pflag.FlagSet) {
				f.StringP("address-family", "a", "", "ignored; IPv4 and IPv6 addresses are always shown")
				f.Bool("offline", false, "ignored; this command never contacts a node")
			},
			run: func(c *call, args []string) error {
				c.out.banner("Will resolve hostname %s using the system's resolver", args[0])
				addresses, err := net.DefaultResolver.LookupHost(c.ctx, args[0])
				if err != nil {
					return &failure{code: exitUnavailable, text: err.Error()}
				}
				return c.out.print(strings.Join(addresses, "\n"), map[string]any{"result": "ok", "addresses": addresses})
			},
		},
	}
}

// healthCheck returns a command that calls one of the HTTP API's health checks.
func healthCheck(name string, of programs, short, banner, passed string, path ...string) *command {
	return &command{
		use: name, section: healthChecks, tools: of, short: short,
		run: func(c *call, _ []string) error {
			if _, err := c.announce(banner); err != nil {
				return err
			}
			return runHealthCheck(c, passed, path)
		},
	}
}

// runHealthCheck calls one of the HTTP API's health checks. The text passed has a verb for the node's name.
func runHealthCheck(c *call, passed string, path []string) error {
	node, err := c.node.name()
	if err == nil {
		_, err = c.node.Read(c.ctx, control.Path(append([]string{"health", "checks"}, path...)...))
	}
	if r := refusedWith(err, http.StatusServiceUnavailable); r != nil {
		return c.out.failed(r.Reason, map[string]any{"node": node})
	}
	if err != nil {
		return err
	}
	return c.out.passed(fmt.Sprintf(passed, node), nil)
}

func resetStatistics() *command {
	var all bool
	return &command{
		use: "reset_stats_db [--all]", section: observability, tools: inCtl, short: "Clears the node's collected rates and samples",
		flags: func(f *pflag.FlagSet) { f.BoolVar(&all, "all", false, "clear the statistics on all nodes") },
		run: func(c *call, _ []string) error {
			if all {
				c.out.banner("Resetting statistics database in all nodes")
				return c.succeeded(c.node.Delete(c.ctx, control.Path("reset"), ""))
			}
			name, err := c.targetNodeName()
			if err != nil {
				return err
			}
			c.out.banner("Resetting statistics database on node %s", name)
			return c.succeeded(c.node.Delete(c.ctx, control.Path("reset", name), ""))
		},
	}
}

// attemptCommands returns the commands for authentication attempt statistics.
func attemptCommands() []*command {
	var bySource bool
	return []*command{
		{
			use: "list_node_auth_attempt_stats [--by-source]", alias: "list_node_auth_attempts", section: observability, tools: inBoth,
			short: "Shows the number of login attempts on the node, by protocol",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&bySource, "by-source", false, "group by client address and username (requires the track_auth_attempt_source setting)")
			},
			run: func(c *call, _ []string) error { return listAttempts(c, bySource) },
		},
		{
			use: "reset_node_auth_attempt_metrics", section: observability, tools: inDiagnostics, short: "Resets the node's login attempt counters",
			run: func(c *call, _ []string) error {
				name, err := c.announce("Reset auth attempt metrics on node %s ...")
				if err != nil {
					return err
				}
				return c.succeeded(c.node.Delete(c.ctx, control.Path("auth", "attempts", name), ""))
			},
		},
	}
}

func listAttempts(c *call, bySource bool) error {
	name, err := c.announce("Listing authentication\n attempts for node %q ...")
	if err != nil {
		return err
	}
	path, columns := []string{"auth", "attempts", name}, []string{"protocol", "auth_attempts", "auth_attempts_failed", "auth_attempts_succeeded"}
	if bySource {
		path, columns = append(path, "source"), append([]string{"remote_address", "username"}, columns...)
	}
	attempts := []row{}
	if err := c.node.Get(c.ctx, control.Path(path...), &attempts); err != nil {
		return err
	}
	switch {
	case c.formatter == "json":
		return c.out.printJSON(map[string]any{"result": "ok", "node": name, "attempts": attempts})
	case len(attempts) == 0:
		return c.out.message("Node " + name + " reported no authentication attempt stats")
	}
	return c.out.rows(columns, attempts)
}
