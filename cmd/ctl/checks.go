package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/health"
)

// checkCommands returns the health checks. A failed check exits with code 69.
func checkCommands() []*command {
	return []*command{
		{
			use: "ping", section: healthChecks, whileStarting: true, tools: inBoth, short: "Checks that the node's process responds",
			run: func(c *call, _ []string) error {
				name, err := c.nodeName()
				if err != nil {
					return err
				}
				c.banner("Will ping %s. This only checks if the OS process is running and registered with epmd. Timeout: %.0f ms.", name, c.timeout*1000)
				return c.message("Ping succeeded")
			},
		},
		{
			use: "check_running", section: healthChecks, whileStarting: true, tools: inDiagnostics,
			short: "Checks that the node has started and is serving clients",
			run: func(c *call, _ []string) error {
				self, err := c.node.Self(c.ctx)
				if err != nil {
					return err
				}
				c.banner("Checking if RabbitMQ is running on node %s ...", self.Name)
				if !self.Ready {
					return &failure{code: exitUnavailable, text: notRunning(self)}
				}
				return c.message(fmt.Sprintf("RabbitMQ on node %s is fully booted and running", self.Name))
			},
		},
		{
			use: "check_ready", section: healthChecks, whileStarting: true, tools: inDiagnostics,
			short: "Checks that the node is serving clients and its replicas have caught up (same as /healthz/ready)",
			run: func(c *call, _ []string) error {
				_, err := c.node.Read(c.ctx, "/ready")
				if r, refused := errors.AsType[*control.Refusal](err); refused && r.Code == http.StatusServiceUnavailable {
					return &failure{code: exitUnavailable, text: "Node is not ready: " + r.Reason}
				}
				if err != nil {
					return err
				}
				return c.message("Node is ready")
			},
		},
		isCommand("is_running", "Reports whether the node has started and is serving clients", "Asking node %s for its status ...",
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
		alarmsCheck("check_alarms", "Checks that no node in the cluster has a memory or disk alarm", "no alarms, local or clusterwide", false),
		alarmsCheck("check_local_alarms", "Checks that the node has no memory or disk alarm", "no local alarms", true),
		{
			use: "alarms", section: observability, tools: inDiagnostics, short: "Lists the memory and disk alarms in the cluster",
			run: func(c *call, _ []string) error {
				name, list, err := c.alarms(false)
				if err != nil {
					return err
				}
				c.banner("Asking node %s to report any known resource alarms ...", name)
				text := fmt.Sprintf("Node %s reported no alarms, local or clusterwide", name)
				if len(list) > 0 {
					text = strings.Join(texts(list), "\n")
				}
				return c.printResult(text, map[string]any{"result": "ok", "node": name, "alarms": list})
			},
		},
		{
			use: "check_virtual_hosts", section: healthChecks, tools: inDiagnostics, short: "Checks that all virtual hosts are running (true on every Warren node that has started)",
			run: func(c *call, _ []string) error {
				name, err := c.nodeName()
				if err != nil {
					return err
				}
				c.banner("Checking if all vhosts are running on node %s ...", name)
				return c.passed(fmt.Sprintf("Node %s reported all vhosts as running", name), nil)
			},
		},
		{
			use: "check_if_node_is_quorum_critical", section: healthChecks, tools: inQueues, short: "Checks that every queue would keep its quorum if the node stopped",
			run: quorumCritical,
		},
		{
			use: "node_health_check", section: healthChecks, tools: inBoth,
			short: "Checks only that the node has started (deprecated, as in RabbitMQ); use check_running and check_alarms",
			run: func(c *call, _ []string) error {
				c.banner("This command is DEPRECATED and is a no-op. It will be removed in a future version. " +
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
				return c.printResult(overview.Version, map[string]any{"result": "ok", "value": overview.Version})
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
func (c *call) requireStarted() error {
	self, err := c.describeNode()
	if err == nil && self.Waiting != "" {
		return &failure{code: exitUnavailable, text: notRunning(self)}
	}
	return err
}

// passed reports a successful check. The -s flag suppresses the text.
func (c *call) passed(text string, v map[string]any) error {
	if v == nil {
		v = map[string]any{}
	}
	v["result"] = "ok"
	if c.silent && c.formatter != "json" {
		return nil
	}
	return c.printResult(text, v)
}

// failed returns the error for a failed check.
func (c *call) failed(text string, v map[string]any) error {
	v["result"], v["message"] = "error", text
	if c.silent {
		text = ""
	}
	return &failure{code: exitUnavailable, text: text, bare: true, json: v}
}

func isCommand(name, short, banner string, is func(*control.Self) (bool, string)) *command {
	return &command{
		use: name, section: healthChecks, whileStarting: true, tools: inDiagnostics, short: short,
		run: func(c *call, _ []string) error {
			self, err := c.node.Self(c.ctx)
			if err != nil {
				return err
			}
			c.banner(banner, self.Name)
			holds, text := is(self)
			return c.printResult(text, map[string]any{"result": holds, "message": text})
		},
	}
}

// alarms returns the alarms of all nodes. If local is true, it returns only the target node's alarms.
func (c *call) alarms(local bool) (name string, list []alarm, err error) {
	if name, err = c.nodeName(); err != nil {
		return "", nil, err
	}
	path := "alarms"
	if local {
		path = "local-alarms"
	}
	_, err = c.node.Read(c.ctx, control.Path("health", "checks", path))
	r, refused := errors.AsType[*control.Refusal](err)
	if !refused || r.Code != http.StatusServiceUnavailable {
		return name, []alarm{}, err
	}
	var nodes []nodeJSON
	if err := c.node.Get(c.ctx, control.Path("nodes"), &nodes); err != nil {
		return "", nil, err
	}
	if local {
		nodes = slices.DeleteFunc(nodes, func(n nodeJSON) bool { return n.Name != name })
	}
	return name, alarms(nodes), nil
}

func texts(list []alarm) []string {
	lines := make([]string, len(list))
	for i, a := range list {
		lines[i] = a.String()
	}
	return lines
}

func alarmsCheck(name, short, none string, local bool) *command {
	return &command{
		use: name, section: healthChecks, tools: inDiagnostics, short: short,
		run: func(c *call, _ []string) error {
			node, list, err := c.alarms(local)
			if err != nil {
				return err
			}
			if local {
				c.banner("Asking node %s to report any local resource alarms ...", node)
			} else {
				c.banner("Asking node %s to report any known resource alarms ...", node)
			}
			if len(list) == 0 {
				return c.passed(fmt.Sprintf("Node %s reported %s", node, none), nil)
			}
			text := strings.Join(texts(list), "\n")
			return c.failed(text, map[string]any{"node": node, "alarms": list})
		},
	}
}

func quorumCritical(c *call, _ []string) error {
	name, err := c.nodeName()
	if err != nil {
		return err
	}
	nodes, err := c.nodes()
	if err != nil {
		return err
	}
	c.banner("Checking if node %s is critical for quorum of any queues/streams ...", name)
	if len(nodes) == 1 {
		return c.passed(fmt.Sprintf("Node %s seems to be the only one in a single node cluster, the check does not apply", name), nil)
	}
	lines, err := c.critical()
	if err != nil {
		return err
	}
	if len(lines) == 0 {
		return c.passed(fmt.Sprintf("Node %s reported no queues/streams with minimum quorum", name), nil)
	}
	for i := range lines {
		lines[i] += fmt.Sprintf(" will become unavailable if node %s stops", name)
	}
	return c.failed(strings.Join(lines, "\n"), map[string]any{"queues": lines})
}
