package ctl

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/xslices"
)

// startupCommands returns the health checks that also run on a node that is still starting.
func startupCommands() []*command {
	return []*command{
		{
			use: "ping", section: healthChecks, whileStarting: true, tools: inBoth, short: "Checks that the node's process responds",
			run: func(c *call, _ []string) error {
				name, err := c.node.name()
				if err != nil {
					return err
				}
				c.out.banner("Will ping %s. This only checks if the OS process is running and registered with epmd. Timeout: %.0f ms.", name, c.timeout*1000)
				return c.out.message("Ping succeeded")
			},
		},
		{
			use: "check_running", section: healthChecks, whileStarting: true, tools: inDiagnostics,
			short: "Checks that the node has started (also passes on a standby or a fenced cluster)",
			run: func(c *call, _ []string) error {
				self, err := c.node.Self(c.ctx)
				if err != nil {
					return err
				}
				c.out.banner("Checking if RabbitMQ is running on node %s ...", self.Name)
				if !self.Ready {
					return &failure{code: exitUnavailable, text: notRunning(self)}
				}
				return c.out.message(fmt.Sprintf("RabbitMQ on node %s is fully booted and running", self.Name))
			},
		},
		{
			use: "check_ready", section: healthChecks, whileStarting: true, tools: inDiagnostics,
			short: "Checks that the node has started and its replicas have caught up (same as /healthz/ready)",
			run: func(c *call, _ []string) error {
				_, err := c.node.Read(c.ctx, "/ready")
				if r := refusedWith(err, http.StatusServiceUnavailable); r != nil {
					return &failure{code: exitUnavailable, text: "Node is not ready: " + r.Reason}
				}
				if err != nil {
					return err
				}
				return c.out.message("Node is ready")
			},
		},
		isCommand("is_running", "Reports whether the node has started", "Asking node %s for its status ...",
			func(s *control.Self) (bool, string) {
				if s.Ready {
					return true, fmt.Sprintf("RabbitMQ on node %s is fully booted and running", s.Name)
				}
				return false, notRunning(s)
			}),
		isCommand("is_booting", "Reports whether the node is still starting", "Asking node %s for its boot status ...",
			func(s *control.Self) (bool, string) {
				if s.Ready || s.Drained {
					return false, fmt.Sprintf("RabbitMQ on node %s is fully booted (check with is_running), stopped or has not started booting yet", s.Name)
				}
				return true, fmt.Sprintf("RabbitMQ on node %s is booting", s.Name) + refusal(s)
			}),
	}
}

// checkCommands returns the checks of a node that has started. A failed check exits with code 69.
func checkCommands() []*command {
	return []*command{
		alarmsCommand("check_alarms", healthChecks, "Checks that no node in the cluster has a memory or disk alarm", false),
		alarmsCommand("check_local_alarms", healthChecks, "Checks that the node has no memory or disk alarm", true),
		alarmsCommand("alarms", observability, "Lists the memory and disk alarms in the cluster", false),
		{
			use: "check_virtual_hosts", section: healthChecks, tools: inDiagnostics, short: "Checks that all virtual hosts are running (true on every Warren node that has started)",
			run: func(c *call, _ []string) error {
				name, err := c.announce("Checking if all vhosts are running on node %s ...")
				if err != nil {
					return err
				}
				return c.out.passed(fmt.Sprintf("Node %s reported all vhosts as running", name), nil)
			},
		},
		{
			use: "check_if_node_is_quorum_critical", section: healthChecks, tools: inQueues | inDiagnostics, short: "Checks that every queue would keep its quorum if the node stopped",
			run: quorumCritical,
		},
		{
			use: "node_health_check", section: healthChecks, tools: inBoth,
			short: "Checks only that the node has started (deprecated, as in RabbitMQ); use check_running and check_alarms",
			run: func(c *call, _ []string) error {
				c.out.banner("This command is DEPRECATED and is a no-op. It will be removed in a future version. " +
					"\nUse check_running, check_alarms and check_port_connectivity instead.")
				return c.succeeded(nil)
			},
		},
		{
			use: "server_version", section: observability, tools: inDiagnostics, short: "Shows the RabbitMQ version that the node reports for compatibility",
			run: func(c *call, _ []string) error {
				var overview struct {
					Version string `json:"rabbitmq_version"`
				}
				if err := c.node.Get(c.ctx, control.Path("overview")+"?columns=rabbitmq_version", &overview); err != nil {
					return err
				}
				return c.out.print(overview.Version, map[string]any{"result": "ok", "value": overview.Version})
			},
		},
	}
}

func notRunning(s *control.Self) string {
	return fmt.Sprintf("RabbitMQ on node %s is not running or has not fully booted yet (check with is_booting)", s.Name) + refusal(s)
}

// refusal returns a suffix that says why the node does not serve clients, or "" if the node did not say.
func refusal(s *control.Self) string {
	if why := (&health.Report{Waiting: s.Waiting, Drained: s.Drained}).Refusal(); why.Cause != "" {
		return ": " + why.Text
	}
	return ""
}

// requireStarted fails if the node cannot be reached or is still starting.
func requireStarted(c *call) error {
	self, err := c.node.describe()
	if err == nil && self.Waiting != "" {
		return &failure{code: exitUnavailable, text: notRunning(self)}
	}
	return err
}

func isCommand(name, short, banner string, is func(*control.Self) (bool, string)) *command {
	return &command{
		use: name, section: healthChecks, whileStarting: true, tools: inDiagnostics, short: short,
		run: func(c *call, _ []string) error {
			self, err := c.node.Self(c.ctx)
			if err != nil {
				return err
			}
			c.out.banner(banner, self.Name)
			holds, text := is(self)
			return c.out.print(text, map[string]any{"result": holds, "message": text})
		},
	}
}

// texts returns the text of each item.
func texts[T fmt.Stringer](list []T) []string { return xslices.Map(list, T.String) }

// alarmsCommand returns a command that reports alarms. Only a health check fails if there are any.
func alarmsCommand(name string, in section, short string, local bool) *command {
	which, none := "known", "no alarms, local or clusterwide"
	if local {
		which, none = "local", "no local alarms"
	}
	return &command{
		use: name, section: in, tools: inDiagnostics, short: short,
		run: func(c *call, _ []string) error {
			node, list, err := c.node.alarms(local)
			if err != nil {
				return err
			}
			c.out.banner("Asking node %s to report any %s resource alarms ...", node, which)
			text := cmp.Or(strings.Join(texts(list), "\n"), fmt.Sprintf("Node %s reported %s", node, none))
			switch {
			case in != healthChecks:
				return c.out.print(text, map[string]any{"result": "ok", "node": node, "alarms": list})
			case len(list) == 0:
				return c.out.passed(text, nil)
			}
			return c.out.failed(text, map[string]any{"node": node, "alarms": list})
		},
	}
}

func quorumCritical(c *call, _ []string) error {
	name, err := c.announce("Checking if node %s is critical for quorum of any queues/streams ...")
	if err != nil {
		return err
	}
	nodes, err := c.node.nodes()
	if err != nil {
		return err
	}
	if len(nodes) == 1 {
		return c.out.passed(fmt.Sprintf("Node %s seems to be the only one in a single node cluster, the check does not apply", name), nil)
	}
	lines, err := c.node.critical()
	if err != nil {
		return err
	}
	if len(lines) == 0 {
		return c.out.passed(fmt.Sprintf("Node %s reported no queues/streams with minimum quorum", name), nil)
	}
	for i := range lines {
		lines[i] += fmt.Sprintf(" will become unavailable if node %s stops", name)
	}
	return c.out.failed(strings.Join(lines, "\n"), map[string]any{"queues": lines})
}

// deprecationCommands returns the commands that report RabbitMQ's deprecated features. Warren still supports those features.
func deprecationCommands() []*command {
	return []*command{
		{
			use: "check_if_any_deprecated_features_are_used", section: healthChecks, tools: inBoth,
			short: "Checks that the cluster uses no features that RabbitMQ has deprecated or removed",
			run: func(c *call, _ []string) error {
				used, err := c.node.names("deprecated-features", "used")
				if err != nil {
					return err
				}
				c.out.banner("Checking if any deprecated features are used ...")
				if len(used) > 0 {
					return c.out.failed(strings.Join(used, "\n"), map[string]any{"deprecated_features": used})
				}
				return c.out.passed("Cluster reported no deprecated features in use", nil)
			},
		},
		{
			use: "check_if_cluster_has_classic_queue_mirroring_policy", section: healthChecks, tools: inDiagnostics | inQueues,
			short: "Checks that no policy enables classic queue mirroring (Warren ignores the mirroring keys)",
			run: func(c *call, _ []string) error {
				used, err := c.node.names("deprecated-features", "used")
				if err != nil {
					return err
				}
				c.out.banner("Checking if cluster has any classic queue mirroring policy ...")
				if slices.Contains(used, "classic_queue_mirroring") {
					return c.out.failed("Cluster reported policies enabling classic queue mirroring", map[string]any{})
				}
				return c.out.passed("Cluster reported no policies that enable classic queue mirroring", nil)
			},
		},
	}
}
