package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
)

// overview returns the tool's usage and its commands, grouped by topic.
func (t *Tool) overview() string {
	intro := "By default, commands run against the local node. To reach a remote node, use --url."
	outro := "Run '" + t.Program + " help <command>' to see a command's options and examples, or why it is not supported."
	return "\nUsage\n\n" + wrapUsage(t.Program+commonUsage+"<command> [<command options>]") + "\n" + wrap(intro, "", "") +
		"\nAvailable commands:\n" + t.list(false) + "\n" + strings.TrimSuffix(wrap(outro, "", ""), "\n")
}

// inSection returns the commands of a section, sorted by name.
func inSection(all []*command, s section) []*command {
	in := slices.DeleteFunc(slices.Clone(all), func(c *command) bool { return c.section != s })
	slices.SortFunc(in, func(a, b *command) int { return cmp.Compare(a.name(), b.name()) })
	return in
}

// list returns the commands by section. Those that do nothing in Warren are listed by name only, unless explainStubs is set.
func (t *Tool) list(explainStubs bool) string {
	all := append(t.commands(), &command{use: "help", section: help, short: helpSummary}, &command{use: "completion", section: help, short: completionSummary})
	prefix := ""
	if programOf(t.Program) == 0 {
		all, prefix = append(all, pluginCommands()...), "plugins "
	}
	var b strings.Builder
	for _, s := range sections() {
		in := inSection(all, s)
		if len(in) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\n%s:\n\n", s)
		var names []string
		for _, c := range in {
			switch {
			case s.hasStubs() && !explainStubs:
				names = append(names, c.name())
			case s == pluginSection:
				b.WriteString(listEntry(prefix+c.name(), c.short))
			default:
				b.WriteString(listEntry(c.name(), c.short))
			}
		}
		if names != nil {
			b.WriteString(wrap(strings.Join(names, ", "), indent, indent))
		}
	}
	return b.String()
}

// helpOn returns the help text for cmd. For the root command, it returns the overview.
func (t *Tool) helpOn(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return t.overview() + "\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\nUsage\n\n%s\n%s", wrapUsage(t.usage(cmd)), wrap(cmd.Short+".", "", ""))
	c := findCommand(cmd)
	switch {
	case c == nil && cmd.Long != "": // cobra's own help, which is already formatted
		fmt.Fprintf(&b, "\n%s\n", cmd.Long)
	case cmd.Long != "":
		for paragraph := range strings.SplitSeq(cmd.Long, "\n\n") {
			b.WriteString("\n" + wrap(paragraph, "", ""))
		}
	}
	if cmd.HasAvailableSubCommands() {
		b.WriteString("\nCommands\n\n")
		for _, sub := range cmd.Commands() {
			b.WriteString(listEntry(sub.Name(), sub.Short))
		}
	}
	if c != nil && c.selectsColumns() {
		b.WriteString("\nColumns\n\n" + wrap(strings.Join(c.columns, ", "), indent, indent))
	}
	own := cmd.LocalNonPersistentFlags()
	own.VisitAll(func(f *pflag.Flag) { f.Hidden = f.Hidden || f.Name == "help" })
	if own.HasAvailableFlags() {
		b.WriteString("\nOptions\n\n" + own.FlagUsagesWrapped(helpWidth))
	}
	if c != nil && len(c.examples()) > 0 {
		b.WriteString("\nExamples\n\n")
		for _, example := range c.examples() {
			b.WriteString(indent + t.invocation(cmd) + " " + example + "\n")
		}
	}
	if c != nil && c.defaultTimeout > 0 {
		cmd.Flag("timeout").DefValue = strconv.Itoa(c.defaultTimeout)
	}
	if c != nil && c.allVHosts {
		vhost := cmd.Flag("vhost")
		vhost.DefValue, vhost.Usage = "", vhost.Usage+" (default all)"
	}
	b.WriteString("\nGeneral options\n\n" + cmd.InheritedFlags().FlagUsagesWrapped(helpWidth))
	return b.String()
}

// findCommand returns cmd's entry in the command table, or nil if there is no entry.
func findCommand(cmd *cobra.Command) *command {
	for _, c := range allCommands() {
		if c.use == cmd.Use {
			return c
		}
	}
	return nil
}

const (
	helpSummary       = "Shows the list of commands, or the help for one command"
	completionSummary = "Prints a completion script for bash, zsh, fish or powershell"
)

func (t *Tool) helpCommand() *cobra.Command {
	var list, markdown bool
	cmd := &cobra.Command{
		Use: "help [<command>] [--list-commands]", Short: helpSummary,
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			switch {
			case markdown:
				fmt.Fprint(t.Out, t.document())
				return nil
			case list:
				fmt.Fprint(t.Out, t.list(true))
				return nil
			case len(args) == 0:
				fmt.Fprintln(t.Out, t.overview())
				return nil
			}
			found, rest, err := root.Find(args)
			if err != nil || found == root || len(rest) > 0 {
				return t.unknown(args)
			}
			fmt.Fprint(t.Out, t.helpOn(found))
			return nil
		},
	}
	cmd.Flags().BoolVar(&list, "list-commands", false, "list every command with its description, including unsupported commands")
	cmd.Flags().BoolVar(&markdown, "markdown", false, "print the full reference as Markdown (docs/reference/cli.md)")
	cmd.Flags().Lookup("markdown").Hidden = true
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return t.commandNames(""), cobra.ShellCompDirectiveNoFileComp
	}
	return cmd
}

func (t *Tool) commandNames(prefix string) []string {
	var names []string
	for _, c := range t.commands() {
		if strings.HasPrefix(c.name(), prefix) {
			names = append(names, c.name())
		}
	}
	slices.Sort(names)
	return names
}

// helpCommands returns the commands that need no node.
func helpCommands() []*command {
	return []*command{
		{
			use: "version", section: help, tools: inBoth | inPlugins, short: "Shows the version of this tool", offline: true,
			run: func(c *call, _ []string) error {
				version := c.Version
				if IsProgram(c.Program) { // when run under a RabbitMQ tool's name, print the RabbitMQ version that scripts expect
					version = management.RabbitMQVersion
				}
				return c.printResult(version, map[string]any{"version": version})
			},
		},
		{
			use: "autocomplete [prefix]", maxArgs: 1, section: help, tools: inBoth | inPlugins | inQueues, offline: true,
			short: "Lists the commands that start with a prefix",
			run: func(c *call, args []string) error {
				for _, name := range c.commandNames(strings.Join(args, "")) {
					fmt.Fprintln(c.Out, name)
				}
				return nil
			},
		},
	}
}
