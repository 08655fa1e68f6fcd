package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/config"
)

// helpText runs a command line that prints help, and checks the width of the output.
func helpText(t *testing.T, args ...string) string {
	t.Helper()
	if _, _, ok := asTool(append([]string{"warren"}, args...)); ok {
		t.Fatalf("warren %v is passed to warrenctl", args)
	}
	out, err := run(args...)
	if err != nil {
		t.Fatalf("warren %v: %v", args, err)
	}
	for line := range strings.SplitSeq(out, "\n") {
		if len(line) > config.HelpWidth {
			t.Errorf("warren %v: line of %d columns: %s", args, len(line), line)
		}
	}
	return out
}

func TestServerHelpIsShortAndAccurate(t *testing.T) {
	out, flags := helpText(t, "server", "--help"), serverCommand().Flags()
	if lines := strings.Count(out, "\n"); lines > 60 {
		t.Errorf("%d lines, want at most 60", lines)
	}
	for _, m := range regexp.MustCompile(`--([a-z0-9-]+)`).FindAllStringSubmatch(out, -1) {
		if flags.Lookup(m[1]) == nil {
			t.Errorf("unknown flag %s", m[0])
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^  --(\S+) .*\(default: (\S+)\)$`).FindAllStringSubmatch(out, -1) {
		if f := flags.Lookup(m[1]); f != nil && f.DefValue != "" && f.DefValue != m[2] {
			t.Errorf("--%s: the help says %s, but the default is %s", m[1], m[2], f.DefValue)
		}
	}
}

func TestEveryFlagIsInExactlyOneHelpTopic(t *testing.T) {
	lists := helpText(t, "help") + helpText(t, "server", "--help")
	topics := make(map[string][]string)
	for _, topic := range config.Topics() {
		if n := strings.Count(lists, topic.Summary+"\n"); n != 2 {
			t.Errorf("topic %s is listed %d times, want once each in the main help and the server help", topic.Name, n)
		}
		if cmd, _, err := command().Find([]string{topic.Name}); err == nil && cmd.HasParent() {
			t.Errorf("topic %s hides the help of a command", topic.Name)
		}
		for _, m := range regexp.MustCompile(`(?m)^  --(\S+)`).FindAllStringSubmatch(helpText(t, "help", topic.Name), -1) {
			topics[m[1]] = append(topics[m[1]], topic.Name)
		}
	}
	serverCommand().Flags().VisitAll(func(f *pflag.Flag) {
		want := 1
		if f.Hidden { // help topics omit deprecated flags
			want = 0
		}
		if len(topics[f.Name]) != want {
			t.Errorf("--%s is in the topics %v, want %d", f.Name, topics[f.Name], want)
		}
	})
}

func TestHelpForWarrenctlCommandsIsDelegatedToWarrenctl(t *testing.T) {
	if _, args, ok := asTool([]string{"warren", "help", "drain"}); !ok || strings.Join(args, " ") != "help drain" {
		t.Errorf("passed on: %v, with arguments %q", ok, args)
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	var visit func(parent *cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			path := strings.Fields(cmd.CommandPath())[1:]
			if cmd.Name() == "help" {
				continue
			}
			out := helpText(t, append([]string{"help"}, path...)...)
			if !strings.Contains(out, "Usage:\n  "+cmd.CommandPath()) || out != helpText(t, append(path, "--help")...) {
				t.Errorf("warren help %v:\n%s", path, out)
			}
			visit(cmd)
		}
	}
	visit(command())
}
