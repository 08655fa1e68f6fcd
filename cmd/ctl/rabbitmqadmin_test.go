//go:build system

package ctl

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// TestRabbitmqadmin runs testdata/rabbitmqadmin. The configuration file names the node, so that the scripts can use the exact command lines
// of Testcontainers.
func TestRabbitmqadmin(t *testing.T) {
	t.Parallel()
	n, home := live.Start(t, node.Config{}, "n1")[0], t.TempDir()
	host, port, err := net.SplitHostPort(n.HTTP)
	must(t, err)
	config := filepath.Join(home, ".rabbitmqadmin.conf")
	must(t, os.WriteFile(config, []byte("[default]\nhostname = "+host+"\nport = "+port+"\n"), 0o600))
	runScripts(t, "rabbitmqadmin", n, map[string]string{"HOME": home, "USERPROFILE": home, "CONFIG": config})

	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	must(t, err)
	defer conn.Close()
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	got := runAs(t, "rabbitmqadmin", "-c", config, "close", "connection", "name="+conn.LocalAddr().String()+" -> "+n.AMQP)
	if got.out != "connection closed\n" {
		t.Fatalf("close connection: %+v", got)
	}
	refused(t, <-closed, amqp.ConnectionForced, "")
}

func TestRabbitmqadminNamesAnExistingCommandForAnUnknownOption(t *testing.T) {
	if !IsProgram("rabbitmqadmin") {
		t.Error("rabbitmqadmin is not a program name")
	}
	subcommands := regexp.MustCompile(`(?m)^  ([a-z]+(?: [a-z_]+)?)(?: |$)`).FindAllStringSubmatch(runAs(t, "rabbitmqadmin", "help").out, -1)
	if len(subcommands) < 40 {
		t.Errorf("the help lists only %d subcommands", len(subcommands))
	}
	for _, subcommand := range subcommands {
		got := runAs(t, "rabbitmqadmin", append(strings.Fields(subcommand[1]), "--unknown", "x")...)
		_, rest, _ := strings.Cut(got.err, `Use "warrenctl `)
		name, _, _ := strings.Cut(rest, `"`)
		if got.code != 1 || name == "help" || !Knows(name) {
			t.Errorf("%s --name x: %+v", subcommand[1], got)
		}
	}
}
