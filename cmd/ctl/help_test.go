package ctl

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func programNames() []string {
	names := []string{"warrenctl", "warren ctl"}
	for _, r := range rabbitMQTools {
		names = append(names, r.name)
	}
	return names
}

func TestHelpFitsIn100Columns(t *testing.T) {
	t.Parallel()
	for _, program := range programNames() {
		calls := [][]string{{"help"}, {"--help"}, {"help", "--list-commands"}, {"help", "all"}, {"help", "help"}, {"help", "completion"}}
		for _, c := range (&Tool{Program: program}).commands() {
			calls = append(calls, []string{"help", c.name()})
		}
		if !IsProgram(program) {
			for _, c := range pluginCommands() {
				calls = append(calls, []string{"help", "plugins", c.name()})
			}
		}
		for _, args := range calls {
			got := runAs(t, program, args...)
			if got.code != 0 || got.out == "" {
				t.Errorf("%s %q: %+v", program, args, got)
			}
			for line := range strings.SplitSeq(got.out, "\n") {
				if len(line) > 100 {
					t.Errorf("%s %q: line of %d columns: %s", program, args, len(line), line)
				}
			}
		}
	}
}

func TestHelpListsEveryCommandUnderItsTopic(t *testing.T) {
	for _, program := range programNames() {
		lists := [][]string{{"help", "all"}, {"help", "--list-commands"}}
		if IsProgram(program) {
			lists = append(lists, []string{"help"}, []string{"--help"})
		}
		for _, args := range lists {
			out := runAs(t, program, args...).out
			for _, c := range (&Tool{Program: program}).commands() {
				_, rest, _ := strings.Cut(out, "\n"+string(c.section)+":\n\n")
				entries, _, _ := strings.Cut(rest, "\n\n")
				if !regexp.MustCompile(`(?m)(^   |, )` + c.name() + `\b`).MatchString(entries) {
					t.Errorf("%s %q does not list %s under %q", program, args, c.name(), c.section)
				}
			}
		}
	}
}

func TestFirstPageOfHelpFitsOnOneScreen(t *testing.T) {
	for _, program := range []string{"warrenctl", "warren ctl"} {
		page := runAs(t, program, "help").out
		if lines := strings.Count(page, "\n"); lines > 30 || !strings.Contains(page, "commands:\n   doctor ") || !strings.Contains(page, program+" help all") {
			t.Errorf("%s: %d lines:\n%s", program, lines, page)
		}
		if got := runAs(t, program, "--help"); got.out != page {
			t.Errorf("%s --help: %+v", program, got)
		}
		if got := runAs(t, program, "--quiet"); got.err != page || got.code != exitUsage {
			t.Errorf("%s without a command: %+v", program, got)
		}
	}
	for _, c := range everydayCommands {
		if !Knows(c.name) {
			t.Errorf("the first page lists %s, which is not a command", c.name)
		}
	}
}

func TestHelpTopicsCoverEveryCommand(t *testing.T) {
	var pages string
	for _, name := range topicNames() {
		got := runAs(t, "warrenctl", "help", name)
		if got.code != 0 || Knows(name) {
			t.Errorf("the topic %s is hidden by a command, or has failed: %+v", name, got)
		}
		pages += got.out
	}
	for _, c := range allCommands() {
		if c.section != help && !regexp.MustCompile(`(?m)^   `+c.name()+`\b`).MatchString(pages) {
			t.Errorf("no topic lists %s", c.name())
		}
	}
	expectExit(t, runAs(t, "warrenctl", "help", "nonsense"), exitUsage, "'nonsense' not found")
}

func TestNoOpAndUnsupportedCommandsExitAsDocumentedInHelp(t *testing.T) {
	dir := new(fake).serve(t)
	for _, c := range allCommands() {
		if !c.section.hasStubs() {
			continue
		}
		want := map[section]int{partial: exitUsage, noEffect: 0, notSupported: exitUsage}[c.section]
		if got := run(t, dir, c.name()); got.code != want {
			t.Errorf("%s is listed under %q, but exits with %d", c.name(), c.section, got.code)
		}
	}
}

func TestEveryFlagIsDescribed(t *testing.T) {
	for _, c := range allCommands() {
		if c.flags == nil {
			continue
		}
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		c.flags(flags)
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" {
				t.Errorf("%s --%s has no description", c.name(), f.Name)
			}
		})
	}
}

func TestExamplesAreValidAndShown(t *testing.T) {
	shellWord := regexp.MustCompile(`'[^']*'|\S+`)
	for name, examples := range exampleArguments() {
		for _, example := range examples {
			var args []string
			for _, word := range shellWord.FindAllString(example, -1) {
				args = append(args, strings.Trim(word, "'"))
			}
			cmd, _, err := (&Tool{Program: "warrenctl"}).root().Find([]string{name})
			if err == nil {
				err = cmd.ParseFlags(args)
			}
			if err == nil {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil || cmd.Name() != name {
				t.Fatalf("%s %s: %v", name, example, err)
			}
			if c := findCommand(cmd); c.selectsColumns() {
				for _, column := range cmd.Flags().Args()[c.minArgs:] {
					if !slices.Contains(c.columns, column) {
						t.Errorf("%s has no column %s", name, column)
					}
				}
			}
			if out := runAs(t, "warrenctl", "help", name).out; !strings.Contains(out, "warrenctl "+name+" "+example+"\n") {
				t.Errorf("the help of %s lacks the example %s", name, example)
			}
		}
	}
}

func TestHelpDoesNotShowThePasswordInTheEnvironment(t *testing.T) {
	t.Setenv("WARREN_URL", "http://admin:hunter2@localhost:15672")
	if out := runAs(t, "warrenctl", "help", "status").out; strings.Contains(out, "hunter2") {
		t.Error(out)
	}
}

func TestOSName(t *testing.T) {
	for goos, want := range map[string]string{"linux": "Linux", "darwin": "macOS", "openbsd": "openbsd", "": "unknown"} {
		if got := osName(goos); got != want {
			t.Errorf("osName(%q) = %q, want %q", goos, got, want)
		}
	}
}
