package ctl

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
)

// deprecationCommands returns the commands that report RabbitMQ's deprecated features. Warren still supports those features.
func deprecationCommands() []*command {
	return []*command{
		{
			use: "check_if_any_deprecated_features_are_used", section: healthChecks, tools: inBoth,
			short: "Checks that the cluster uses no features that RabbitMQ has deprecated or removed",
			run: func(c *call, _ []string) error {
				used, err := c.deprecated()
				if err != nil {
					return err
				}
				c.banner("Checking if any deprecated features are used ...")
				if len(used) > 0 {
					return c.failed(strings.Join(used, "\n"), map[string]any{"deprecated_features": used})
				}
				return c.passed("Cluster reported no deprecated features in use", nil)
			},
		},
		{
			use: "check_if_cluster_has_classic_queue_mirroring_policy", section: healthChecks, tools: inDiagnostics,
			short: "Checks that no policy enables classic queue mirroring (Warren ignores the mirroring keys)",
			run: func(c *call, _ []string) error {
				used, err := c.deprecated()
				if err != nil {
					return err
				}
				c.banner("Checking if cluster has any classic queue mirroring policy ...")
				if slices.Contains(used, "classic_queue_mirroring") {
					return c.failed("Cluster reported policies enabling classic queue mirroring", map[string]any{})
				}
				return c.passed("Cluster reported no policies that enable classic queue mirroring", nil)
			},
		},
	}
}

// deprecated returns the sorted names of the deprecated features in use.
func (c *call) deprecated() (names []string, err error) {
	var used []struct{ Name string }
	err = c.node.Get(c.ctx, control.Path("deprecated-features", "used"), &used)
	for _, f := range used {
		names = append(names, f.Name)
	}
	slices.Sort(names)
	return names, err
}
