//go:build system

package promises

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

// rabbitTools lists the names of RabbitMQ's tools. When invoked by one of these names, the binary offers a subset of its commands.
var rabbitTools = []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-plugins", "rabbitmq-upgrade"}

// These are the released aliases and hidden names. They must be listed here, because shell completion omits them.
var (
	hiddenCommands = []string{"warren config reference", "warren rabbitmq-server", "warrenctl list_node_auth_attempts", "warrenctl give_up_messages"}
	hiddenFlags    = map[string][]string{"warrenctl help": {"--markdown"}, "warrenctl status": {"-l", "--longnames", "--print-stacktrace", "--erlang-cookie", "--rabbitmq-home", "--script-name", "--file", "--printer", "--data-dir", "--mnesia-dir"}, "warren server": {"--detached", "--erlang-arguments"}}
)

// The test gets command and flag names from the released binary's shell completion, and checks that the current binary accepts them. The
// current binary need not offer them for completion, so a name may have become hidden or deprecated.
func TestReleasedCommandsAndFlagsExist(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		want, got := make(names), make(names)
		var visit func(command string)
		visit = func(command string) {
			want[command] = true
			flags, name := current.complete(t, command, "-")
			if got[command] = current.isCommand(t, command, name); !got[command] {
				return
			}
			releasedFlags, _ := released.complete(t, command, "-")
			for _, flag := range slices.Concat(releasedFlags, hiddenFlags[command]) {
				want[command+" "+flag] = true
				got[command+" "+flag] = slices.Contains(flags, flag) || current.hasFlag(t, command, flag)
			}
			for _, sub := range released.subcommands(t, command) {
				visit(command + " " + sub)
			}
		}
		for _, command := range slices.Concat([]string{"warren", "warrenctl"}, hiddenCommands) {
			visit(command)
		}
		for _, tool := range slices.Concat(rabbitTools, []string{"warren ctl"}) {
			listed, _ := current.complete(t, tool, "")
			for _, sub := range released.subcommands(t, tool) {
				command := tool + " " + sub
				want[command] = true
				if got[command] = slices.Contains(listed, sub); !got[command] {
					_, name := current.complete(t, command, "-")
					got[command] = current.isCommand(t, command, name)
				}
			}
		}
		want.require(t, append(released.since(level.Fourth, "warren server --stream-listen", "warrenctl tail", "rabbitmq-streams add_super_stream"),
			"warren server --seeds", "warren log verify", "warrenctl list_queues -p", "warrenctl plugins list --enabled", "rabbitmq-queues grow")...)
		check(t, want.lacks(released.since(level.Fifth, "warren server --object-store", "warrenctl follow --max-lag", "warrenctl remove_node")))
		check(t, want.lacks(released.since(level.Sixth, "warren server --queues-per-group", "warrenctl move_queue --replicas", "warrenctl failback")))
		check(t, want.missing(got))
	})
}

// helpFlag matches the description that cobra generates for the help flag.
var helpFlag = regexp.MustCompile(`(?m)^--help\thelp for (.*)$`)

// complete returns the shell completions for prefix at the end of the given command line. For flag completion, it also returns the name of
// the resolved command.
func (b build) complete(t *testing.T, command, prefix string) (words []string, resolved string) {
	line := strings.Fields(command)
	args := slices.Concat([]string{"__complete"}, line[1:], []string{prefix})
	if command == "warren ctl" || strings.HasPrefix(command, "warren ctl ") {
		args[0], args[1] = args[1], args[0]
	}
	out := b.probeCommand(t, line[0], args...).stdout
	for entry := range strings.Lines(out) {
		if word, _, _ := strings.Cut(strings.TrimSpace(entry), "\t"); word != "" && word[0] != ':' {
			words = append(words, word)
		}
	}
	if m := helpFlag.FindStringSubmatch(out); m != nil {
		resolved = m[1]
	}
	return words, resolved
}

// commandGroups are the commands that have subcommands.
var commandGroups = regexp.MustCompile(`^(warren( ctl| config| log)?|warrenctl( plugins)?|rabbitmq[a-z-]*)$`)

func (b build) subcommands(t *testing.T, command string) []string {
	if !commandGroups.MatchString(command) {
		return nil
	}
	words, _ := b.complete(t, command, "")
	return words
}

// isCommand reports whether a command line names a command or an alias. resolved is the command that shell completion chose for that line
// (see b.complete). For an alias, it is the command's real name. For an unknown word, it is the parent command or "".
func (b build) isCommand(t *testing.T, command, resolved string) bool {
	last := strings.LastIndexByte(command, ' ')
	if last < 0 || resolved == command[last+1:] {
		return true
	}
	_, parent := b.complete(t, command[:last], "-")
	return resolved != "" && resolved != parent
}

// hasFlag reports whether a command accepts a flag. It passes --help first, so that the command itself never runs.
func (b build) hasFlag(t *testing.T, command, flag string) bool {
	line := strings.Fields(command)
	out := b.probeCommand(t, line[0], append(line[1:], "--help", flag)...)
	return out.code == 0 || strings.Contains(out.stderr, "flag needs an argument") // this pflag error also shows that the flag exists
}

// probedCommands caches the results of probeCommand, because the releases have most of their commands in common.
var probedCommands sync.Map

// probeCommand runs a command line whose output depends only on the binary.
func (b build) probeCommand(t *testing.T, program string, args ...string) output {
	key := strings.Join(append([]string{b.binary, program}, args...), "\x00")
	out, cached := probedCommands.Load(key)
	if !cached {
		// Completion may query a running node. Prevent this by passing a nonexistent data directory.
		out = b.run(t, program, []string{"WARREN_DATA=/nonexistent"}, args...)
		probedCommands.Store(key, out)
	}
	return out.(output)
}
