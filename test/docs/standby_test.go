//go:build system

package docs

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/ports"
)

// TestStandbyPage takes the manual's walk through a switchover, a disaster and the fail-back, and then restarts both clusters.
func TestStandbyPage(t *testing.T) {
	_, err := cluster.Binary() // build before the time limit starts
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	both := slices.Clone(usual)
	for _, port := range usual {
		both = append(both, port+100)
	}
	offset, err := ports.Offset(both...)
	check(t, err)
	folder := t.TempDir()
	bin := programs(t, folder)
	var commands strings.Builder
	for _, b := range Blocks(read(t, root+"/docs/operate/standby.md")) {
		if b.ShownBy == t.Name() {
			commands.WriteString(b.Text)
		}
	}
	stop := makeRun(ctx, t, folder, "run-standby", offset)
	output := run(ctx, t, folder, bin, moved(commands.String(), offset))
	if !regexp.MustCompile(`(?s)Recovery point used.*Backed up 1 message.*\ncopied\nafter the failover\nnever copied\n`).MatchString(output) {
		t.Errorf("the page does not bring the unreplicated message back:\n%s", output)
	}
	stop()

	stop = makeRun(ctx, t, folder, "run-standby", offset)
	if status := run(ctx, t, folder, bin, "warrenctl -n west1 standby_status"); !strings.Contains(status, "Role: primary") {
		t.Errorf("after a restart, west has the status:\n%s", status)
	}
	stop()
}
