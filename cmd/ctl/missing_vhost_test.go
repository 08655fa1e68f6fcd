//go:build system

package ctl

import (
	"strings"
	"testing"
)

func TestEveryListingOfAMissingVHostFails(t *testing.T) {
	t.Parallel()
	n := startNodes(t, "n1")[0]
	for _, c := range allCommands() {
		if !strings.HasPrefix(c.name(), "list_") || (!strings.Contains(c.use, "--vhost") && c.name() != "list_unresponsive_queues" &&
			c.name() != "list_policies_that_match") {
			continue
		}
		args := append([]string{c.name(), "-p", "absent"}, placeholders(c.minArgs)...)
		if strings.Contains(c.use, "--reference") {
			args = append(args, "--stream", "s", "--reference", "r")
		}
		if r := run(t, n.dir, args...); r.code == 0 || r.code == exitUsage || !strings.Contains(r.err, "'absent'") {
			t.Errorf("%s: %+v", c.name(), r)
		}
	}
}
