//go:build long

package clients

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/docs"
)

// TestMQTTExample runs the example in docs/protocols/mqtt.md, with each command on a different node.
func TestMQTTExample(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), startLimit+featuresLimit)
	defer cancel()
	page, err := os.ReadFile("../../docs/protocols/mqtt.md")
	check(t, err)
	w := cluster.RunForTest(ctx, t, cluster.Options{Protocols: true})
	example := docs.Blocks(string(page))[0].Text
	for _, n := range w.Nodes {
		_, port, _ := net.SplitHostPort(n.MQTT)
		example = strings.Replace(example, "-p 1883 ", "-p "+port+" ", 1)
	}
	out, err := exec.CommandContext(ctx, "sh", "-ec", example).CombinedOutput()
	if err != nil || string(out) != "sensors/kitchen/temperature 21.5\n" {
		t.Errorf("%v (test/deps installs mosquitto-clients)\n%s", err, out)
	}
}
