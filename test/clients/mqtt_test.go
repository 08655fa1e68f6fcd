//go:build long

package clients

import (
	"context"
	"encoding/json"
	"net"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/test/script"
)

// mqttEndpoints is passed to the MQTT scripts as a JSON argument. Each list has one entry per node.
type mqttEndpoints struct {
	MQTT, WebSocket, STOMP, AMQP []string
	TLS, CA, Cert, Key           string
}

// TestMQTTClients runs the paho libraries and the Mosquitto clients against three nodes.
func TestMQTTClients(t *testing.T) {
	scratch := t.TempDir()
	goClients := filepath.Join(scratch, "paho")
	if out, err := exec.Command("go", "build", "-C", "paho", "-o", goClients, ".").CombinedOutput(); err != nil {
		t.Fatalf("build the script of the paho libraries for Go: %v\n%s", err, out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), startLimit+featuresLimit+recoveryLimit)
	defer cancel()
	w := startProtocols(ctx, t, "mqtt")
	e := mqttEndpoints{AMQP: w.Addrs(), TLS: w.tlsAddress, CA: w.device.CA, Cert: w.device.Cert, Key: w.device.Key}
	for _, n := range w.Nodes {
		e.MQTT, e.STOMP = append(e.MQTT, n.MQTT), append(e.STOMP, n.STOMP)
	}
	e.WebSocket = []string{w.Nodes[0].WebMQTT, w.Nodes[1].WebSocket("mqtt"), w.Nodes[2].WebMQTT}
	endpoints, err := json.Marshal(e)
	check(t, err)
	for _, p := range []program{
		{name: "paho-python", argv: []string{python, "-B", "paho_py.py"}, has: python + " -c 'import paho.mqtt, stomp'"},
		{name: "paho-go", argv: []string{goClients}, has: "go version"},
		{name: "mosquitto", argv: []string{python, "-B", "mosquitto_clients.py"}, has: "command -v mosquitto_sub"},
	} {
		t.Run(p.name, func(t *testing.T) {
			check(t, w.check(p))
			cases, err := script.Run(ctx, script.Command{Env: w.environment(), Argv: append(p.argv, string(endpoints))})
			script.Report(t, cases, err)
		})
	}
	t.Run("node failure", func(t *testing.T) { survivesNodeFailure(ctx, t, w) })
}

// survivesNodeFailure creates a session, queued messages, a retained message and a Will Message through one node. It kills that node and
// checks that they all survive.
func survivesNodeFailure(ctx context.Context, t *testing.T, w protocolCluster) {
	command := func(name string, node int, args ...string) *exec.Cmd {
		host, port, err := net.SplitHostPort(w.Nodes[node].MQTT)
		check(t, err)
		return exec.CommandContext(ctx, name, append([]string{"-h", host, "-p", port, "-V", "5", "-q", "2"}, args...)...)
	}
	expect := func(want string, cmd *exec.Cmd) {
		t.Helper()
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
			t.Fatalf("%v: %v, printed %q, want %q", cmd, err, out, want)
		}
	}
	expect("", command("mosquitto_sub", 0, "-c", "-i", "survivor", "-t", "failure/+", "-E"))
	expect("", command("mosquitto_pub", 0, "-t", "failure/state", "-m", "retained", "-r"))
	expect("", command("mosquitto_pub", 0, "-t", "failure/event", "-m", "queued"))

	victim := command("mosquitto_sub", 0, "-t", "failure/state", "--will-topic", "failure/will", "--will-payload", "will", "--will-qos", "2")
	out, err := victim.StdoutPipe()
	if err == nil {
		err = victim.Start()
	}
	check(t, err)
	defer func() { _, _ = victim.Process.Kill(), victim.Wait() }()
	if _, err := out.Read(make([]byte, 1)); err != nil { // wait for the subscriber to print the retained message, which shows that it is connected
		t.Fatal(err)
	}
	check(t, w.Nodes[0].Kill())
	// Resume the session. mosquitto_sub requires a topic, so pass an unused one: the original filter would resend the retained message.
	expect("retained\nqueued\nwill\n", command("mosquitto_sub", 1, "-c", "-i", "survivor", "-t", "unused", "-C", "3", "-W", "90"))
	expect("retained\n", command("mosquitto_sub", 2, "-t", "failure/#", "--retained-only", "-C", "1", "-W", "90"))
}
