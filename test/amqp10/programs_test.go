package amqp10

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/transcript"
)

// python is Debian's Python interpreter, which has Qpid Proton.
const python = "/usr/bin/python3"

// run runs a client program and returns its output.
func run(ctx context.Context, t *testing.T, argv ...string) string {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "NODE_PATH="+filepath.Join(root, "bin/test/node/node_modules")), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v (test/deps amqp10 installs the clients)\n%s%s", argv, err, out, &stderr)
	}
	return string(out)
}

// program returns a scenario that records the output of a client program. The program's arguments are a case name,
// the scenario's prefix, and three URLs. The quorum queues $q and $dead and the stream $s are declared first.
func program(title, name string, url func(*cluster.Node) string, argv ...string) scenario {
	return scenario{title + ": " + name, func(s *script) {
		s.declareWithDeadLetters()
		s.declare("$s", "stream")
		for line := range strings.Lines(run(s.ctx, s.T, append(argv, name, s.Prefix, url(s.Node()), url(s.Node()), url(s.Node()))...)) {
			s.Notef("%s", strings.TrimSuffix(line, "\n"))
		}
	}}
}

func tcpURL(n *cluster.Node) string { return "amqp://" + n.AMQP }

// webSocketURL returns a node's WebSocket URL. When recording transcripts, it returns a TCP URL, because open-source RabbitMQ does not
// support AMQP 1.0 over WebSocket.
func webSocketURL(n *cluster.Node) string {
	if *record != "" {
		return tcpURL(n)
	}
	return n.WebSocket("amqp")
}

func programScenarios() (all []scenario) {
	for _, name := range []string{"capabilities", "types", "bytes", "drain", "errors", "request"} {
		all = append(all, program("Proton", name, tcpURL, python, "-B", "proton_compared.py"))
	}
	for _, name := range []string{"outcomes", "drain", "large", "errors"} {
		all = append(all, program("rhea", name, tcpURL, "node", "rhea.js"), program("rhea over WebSocket", name, webSocketURL, "node", "rhea.js"))
	}
	return all
}

// TestJMSFeaturesThatRabbitMQLacks imitates Qpid JMS. For each feature, it uses Proton to send the frames that Qpid JMS would send.
func TestJMSFeaturesThatRabbitMQLacks(t *testing.T) {
	if *record != "" {
		t.Skip("RabbitMQ lacks these features")
	}
	nodes := startBroker(t)
	for _, name := range strings.Fields(run(t.Context(), t, python, "-B", "proton_jms.py")) {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), transcript.Timeout)
			defer cancel()
			run(ctx, t, python, "-B", "proton_jms.py", name, name+"-", tcpURL(nodes[0]), tcpURL(nodes[1]), tcpURL(nodes[2]))
		})
	}
}
