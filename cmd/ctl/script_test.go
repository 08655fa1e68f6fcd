//go:build system

package ctl

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

var update = flag.Bool("update", false, "write what the tool says now into testdata/script")

// TestMain lets the test scripts invoke the test binary as a command-line tool, such as rabbitmqctl.
func TestMain(m *testing.M) {
	programs := map[string]func(){"warrenctl": runTool, "rabbitmqadmin": runTool}
	for _, r := range rabbitMQTools {
		programs[r.name] = runTool
	}
	testscript.Main(m, programs)
}

func runTool() {
	tool := Tool{Program: filepath.Base(os.Args[0]), Version: "1.2.3", In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
	os.Exit(tool.Run(context.Background(), os.Args[1:]))
}

// TestScripts runs testdata/script against one node.
func TestScripts(t *testing.T) {
	t.Parallel()
	pid := filepath.Join(t.TempDir(), "pid")
	runScripts(t, "script", live.Start(t, node.Config{PIDFile: pid}, "n1")[0], map[string]string{"PIDFILE": pid})
}

// TestScriptsOfACluster runs testdata/cluster against the first of three nodes.
func TestScriptsOfACluster(t *testing.T) {
	t.Parallel()
	nodes := live.Start(t, node.Config{}, "a", "b", "rabbit@c")
	for _, n := range nodes {
		(realNode{n.Dir, n.AMQP}).shows(t, "groups at home", atHome)
	}
	runScripts(t, "cluster", nodes[0], map[string]string{"B": nodes[1].Dir})
}

// runScripts runs the scripts in a testdata directory. They run one at a time, because they share one node.
func runScripts(t *testing.T, suite string, n live.Node, more map[string]string) {
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	must(t, err)
	defer conn.Close()
	files, err := filepath.Glob("testdata/" + suite + "/*.txt")
	must(t, err)
	if len(files) == 0 {
		t.Fatalf("testdata/%s has no scripts", suite)
	}
	for _, file := range files {
		testscript.RunT(serial{t}, testscript.Params{
			Files: []string{file}, UpdateScripts: *update, RequireExplicitExec: true,
			Setup: func(env *testscript.Env) error {
				env.Setenv("WARREN_DATA", n.Dir)
				env.Setenv("HTTP", n.HTTP)
				env.Setenv("PORT", n.AMQP[strings.LastIndexByte(n.AMQP, ':')+1:])
				for name, value := range more {
					env.Setenv(name, value)
				}
				return nil
			},
			Cmds: map[string]func(*testscript.TestScript, bool, []string){
				"capture":  capture,
				"exits":    exits,
				"explains": explains,
				"truncate": truncate,
				"until":    until,
				"queue":    func(ts *testscript.TestScript, _ bool, args []string) { ts.Check(fill(conn, args)) },
			},
		})
	}
}

// serial stops testscript from running scripts in parallel.
type serial struct{ *testing.T }

func (serial) Parallel()     {}
func (serial) Verbose() bool { return testing.Verbose() }
func (s serial) Run(name string, f func(testscript.T)) {
	s.T.Run(name, func(t *testing.T) { f(serial{t}) })
}

// exits runs a command and checks its exit code, as in "exits 64 rabbitmqctl frobnicate".
func exits(ts *testscript.TestScript, _ bool, args []string) {
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		code = failed.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if strconv.Itoa(code) != args[0] {
		ts.Fatalf("%q exits with %d, want %s", args[1:], code, args[0])
	}
}

// capture stores the output of the last command in an environment variable, as in "capture NAME".
func capture(ts *testscript.TestScript, _ bool, args []string) {
	ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile("stdout")))
}

// truncate copies a file without its last byte, as in "truncate FROM TO".
func truncate(ts *testscript.TestScript, _ bool, args []string) {
	content := ts.ReadFile(args[0])
	ts.Check(os.WriteFile(ts.MkAbs(args[1]), []byte(content[:len(content)-1]), 0o600))
}

// until repeats a command until it succeeds with matching output, as in "until REGEXP rabbitmqctl status".
func until(ts *testscript.TestScript, _ bool, args []string) {
	wanted := regexp.MustCompile("(?m)" + args[0])
	end := time.Now().Add(live.Patience)
	for {
		err := ts.Exec(args[1], args[2:]...)
		if err == nil && wanted.MatchString(ts.ReadFile("stdout")) {
			return
		}
		if time.Now().After(end) {
			ts.Fatalf("%q says nothing that %s finds: %v", args[1:], args[0], err)
		}
		time.Sleep(100 * time.Millisecond) // leave CPU time for the nodes
	}
}

// explains runs a command in this process and checks its exit code. The command must print exactly one line.
func explains(ts *testscript.TestScript, _ bool, args []string) {
	var out, errs strings.Builder
	tool := Tool{Program: args[1], In: strings.NewReader(""), Out: &out, Err: &errs}
	code := tool.Run(context.Background(), append([]string{"--data", ts.Getenv("WARREN_DATA")}, args[2:]...))
	said := strings.TrimSpace(out.String() + strings.TrimPrefix(errs.String(), "Error:\n"))
	if strconv.Itoa(code) != args[0] || said == "" || strings.Contains(said, "\n") {
		ts.Fatalf("%q exits with %d and says %q, want %s and a line", args[1:], code, said, args[0])
	}
}

// fill implements the script command "queue NAME N", which declares a durable queue and publishes N messages to it.
func fill(conn *amqp.Connection, args []string) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	if _, err := ch.QueueDeclare(args[0], true, false, false, false, nil); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	messages, err := strconv.Atoi(args[1])
	for i := 0; i < messages && err == nil; i++ {
		var confirm *amqp.DeferredConfirmation
		confirm, err = ch.PublishWithDeferredConfirm("", args[0], false, false, amqp.Publishing{
			MessageId: strconv.Itoa(i), Headers: amqp.Table{"number": int32(i)}, Body: fmt.Appendf(nil, "message %d", i),
		})
		if err == nil {
			confirm.Wait()
		}
	}
	return err
}

func TestEveryCommandIsInAScript(t *testing.T) {
	files, err := filepath.Glob("testdata/script/*.txt")
	must(t, err)
	var names []string
	for _, c := range allCommands() {
		names = append(names, c.name())
	}
	run := make(map[string]bool)
	for _, file := range files {
		b, err := os.ReadFile(file)
		must(t, err)
		for line := range strings.Lines(string(b)) {
			run[ranBy(line, names)] = true
		}
	}
	for _, name := range names {
		if !run[name] {
			t.Errorf("no script runs %s", name)
		}
	}
}

// ranBy returns the command invoked by a script line, or "" if there is none. A command name used as an argument does not count.
func ranBy(line string, names []string) string {
	words := strings.Fields(strings.TrimPrefix(line, "! "))
	if len(words) == 0 || !slices.Contains([]string{"exec", "exits", "explains"}, words[0]) {
		return ""
	}
	for _, word := range words[1:] {
		if slices.Contains(names, word) {
			return word
		}
	}
	return ""
}
