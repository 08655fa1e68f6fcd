package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cmd/ctl/internal/rabbitmqadmin"
	"github.com/warrenmq/warren/cmd/internal/cmdline"
)

// Tool is one invocation of the command-line tool.
type Tool struct {
	Program  string // the name under which the tool was invoked
	Version  string
	In       io.Reader
	Out, Err io.Writer

	options
	rawArgs   []string // the arguments with passwords hidden, for error messages
	typedArgs []string
}

// Run carries out one command and returns the process's exit code.
func (t *Tool) Run(ctx context.Context, args []string) int {
	if t.Program == rabbitmqadmin.Name {
		admin := rabbitmqadmin.Tool{Version: management.RabbitMQVersion, In: t.In, Out: t.Out, Err: t.Err, Escape: printable, Terminal: isTerminal(t.Err)}
		return admin.Run(ctx, args)
	}
	t.rawArgs, t.typedArgs = hidePasswords(args), args
	root := t.root()
	root.SetArgs(t.ordered(root.PersistentFlags(), args))
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	f := t.failureOf(err).wordedFor(t.Program)
	if text := f.output(t.formatter, err); text != "" {
		fmt.Fprintln(t.Err, printable(text))
	}
	if hint := f.hint(); hint != "" && t.formatter != "json" {
		fmt.Fprintln(t.Err, "Hint:", printable(hint))
	}
	return f.code
}

// root builds the command tree for the tool's program name.
func (t *Tool) root() *cobra.Command {
	root := &cobra.Command{
		Use: t.Program, Short: "Inspects and manages a running Warren node and its cluster",
		SilenceUsage: true, SilenceErrors: true,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return &failure{code: exitUsage, text: t.firstPage(), bare: true}
			}
			return t.unknown(args)
		},
	}
	root.SetIn(t.In)
	root.SetOut(t.Out)
	root.SetErr(t.Err)
	t.options.flags(root.PersistentFlags())
	cmdline.Watch(root.PersistentFlags())
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if words := cmd.Flags().Args(); !cmd.HasParent() && len(words) > 0 { // the flag may belong to the command that the user meant
			return t.unknown(words)
		}
		text := err.Error()
		if name, unknown := strings.CutPrefix(text, "unknown flag: "); unknown {
			text = name + " : " // as in rabbitmqctl
		}
		return t.misused(cmd, "Invalid options for this command:\n"+text)
	})
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(t.Out, t.helpOn(cmd)) })
	for _, c := range t.commands() {
		root.AddCommand(t.cobra(c))
	}
	if programOf(t.Program) == 0 {
		root.AddCommand(t.pluginCommand())
	}
	root.SetHelpCommand(t.helpCommand())
	t.completions(root)
	return root
}

// cobra converts a command to a cobra.Command.
func (t *Tool) cobra(c *command) *cobra.Command {
	cmd := &cobra.Command{
		Use: c.use, Short: c.short, Long: c.long, DisableFlagsInUseLine: true,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) < c.minArgs:
				return t.misused(cmd, "not enough arguments.")
			case c.maxArgs >= 0 && len(args) > c.maxArgs:
				return t.misused(cmd, "too many arguments.")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return t.execute(cmd, c, args) },
	}
	if c.alias != "" {
		cmd.Aliases = []string{c.alias}
	}
	if c.flags != nil {
		c.flags(cmd.Flags())
		cmdline.Watch(cmd.Flags())
	}
	cmd.FParseErrWhitelist.UnknownFlags = c.section.hasStubs() // a stub only stands in for a RabbitMQ command, so it ignores flags that it does not know
	cmd.ValidArgsFunction = t.completer(c)
	return cmd
}

func (t *Tool) execute(cmd *cobra.Command, c *command, args []string) (err error) {
	if !cmd.Flags().Changed("timeout") && c.defaultTimeout > 0 {
		t.timeout = float64(c.defaultTimeout)
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Duration(t.timeout*float64(time.Second)))
	defer cancel()
	run := t.newCall(ctx, c, cmd.Flags().Changed)
	run.untimed = cmd.Context()
	if t.holdsWarnings(c) {
		held := new(strings.Builder)
		run.out.stderr = held
		defer func() {
			recorded := c.section == pluginSection && (run.node.Client == nil || run.node.IsLocal()) // the node reports on its own plugin lists
			if err != nil || !(recorded || run.node.ReportWarnings(cmd.Context(), t.Program+" "+c.name(), held.String())) {
				fmt.Fprint(t.Err, held)
			}
		}()
	}
	err = cmp.Or(run.checkCommandLine(cmd.Flags(), args), c.checkUTF8(cmd.LocalNonPersistentFlags(), args))
	if err == nil && !c.offline {
		if run.node.Client, err = t.find(); err != nil {
			return err
		}
		run.node.Warn = distinct(run.out.warn)
		if t.dryRun {
			run.node.Dry = func(method, path string) { fmt.Fprintf(t.Err, "Dry run: would send %s %s\n", method, path) }
			run.node.Unchecked = distinct(func(what string) { fmt.Fprintln(t.Err, "Dry run: not checked:", printable(what)) })
		}
	}
	if err == nil && c.section == healthChecks && !c.offline && !c.whileStarting {
		err = requireStarted(run)
	}
	if err == nil {
		err = c.run(run, args)
	}
	if bad, ok := errors.AsType[badArgument](err); ok {
		f := t.misused(cmd, string(bad))
		f.code = exitData
		return f
	}
	if bad, ok := errors.AsType[misuse](err); ok {
		return t.misused(cmd, string(bad))
	}
	return err
}

// holdsWarnings reports whether a command must leave standard error empty on success, as in RabbitMQ. The exceptions are the commands
// that RabbitMQ lacks and that show prompts or progress.
func (t *Tool) holdsWarnings(c *command) bool {
	own := []string{"backup", "restore", "restore_streams", "move_queue", "recover_queues", "give_up_stream_messages"}
	return programOf(t.Program) != 0 && !t.dryRun && !isTerminal(t.Err) && c.section != standbySection && !slices.Contains(own, c.name())
}

// misused returns a usage error, which ends with the usage line and the valid columns.
func (t *Tool) misused(cmd *cobra.Command, why string) *failure {
	text := fmt.Sprintf("Error (argument validation): %s\nArguments given:\n\t%s\n\nUsage\n\n%s\n%s",
		why, strings.Join(t.rawArgs, " "), t.usage(cmd), columnHelp(findCommand(cmd)))
	return &failure{code: exitUsage, bare: true, text: strings.TrimSuffix(text, "\n")}
}

// commonUsage appears in every usage line, between the program name and the command name.
const commonUsage = " [--node <node>] [--timeout <timeout>] [--quiet] "

func (t *Tool) usage(cmd *cobra.Command) string {
	return t.Program + commonUsage + parentPrefix(cmd) + cmd.Use
}

// invocation returns the full command line for cmd, such as "warrenctl plugins list".
func (t *Tool) invocation(cmd *cobra.Command) string {
	return t.Program + " " + parentPrefix(cmd) + cmd.Name()
}

// parentPrefix returns "plugins " or "completion " if cmd is a subcommand of one of those commands. Otherwise it returns "".
func parentPrefix(cmd *cobra.Command) string {
	if cmd.HasParent() && cmd.Parent().HasParent() {
		return cmd.Parent().Name() + " "
	}
	return ""
}

// ordered moves the command name to the front of args, so that users can put a command's flags before its name.
func (t *Tool) ordered(global *pflag.FlagSet, args []string) []string {
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case arg == "--":
			return args
		case arg == "--version":
			return []string{"version"}
		case arg == "--auto-complete":
			return append([]string{"autocomplete"}, args[i+1:]...)
		case arg == "-?":
			args[i] = "--help"
		case !strings.HasPrefix(arg, "-") || arg == "-":
			ordered := append([]string{arg}, args[:i]...)
			return append(ordered, args[i+1:]...)
		case takesNext(global, arg):
			i++
		}
	}
	return args
}

// takesNext reports whether a global flag takes its value from the next argument.
func takesNext(global *pflag.FlagSet, arg string) bool {
	var f *pflag.Flag
	if name, long := strings.CutPrefix(arg, "--"); long {
		f = global.Lookup(name) // nil for --flag=value, as intended: that form does not consume the next argument
	} else {
		letters := arg[1:]
		for i := range letters {
			if f = global.ShorthandLookup(letters[i : i+1]); f == nil || f.NoOptDefVal == "" {
				if f != nil && i < len(letters)-1 {
					return false // the value is attached, as in -p/
				}
				break
			}
		}
	}
	return f != nil && f.NoOptDefVal == ""
}

// pluginCommand returns the parent of the rabbitmq-plugins subcommands.
func (t *Tool) pluginCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "plugins <command>", Short: "Runs a rabbitmq-plugins command", Args: cobra.NoArgs}
	for _, c := range pluginCommands() {
		cmd.AddCommand(t.cobra(c))
	}
	return cmd
}

// programs is a bit set of RabbitMQ's command-line tools. Each tool offers its own set of commands.
type programs uint8

const (
	inCtl programs = 1 << iota
	inDiagnostics
	inQueues
	inStreams
	inPlugins
	inUpgrade

	inBoth = inCtl | inDiagnostics
)

// rabbitMQTools lists the RabbitMQ tools that share warrenctl's commands. rabbitmqadmin has a syntax and a package of its own.
var rabbitMQTools = []struct {
	name string
	is   programs
}{
	{"rabbitmqctl", inCtl}, {"rabbitmq-diagnostics", inDiagnostics}, {"rabbitmq-queues", inQueues},
	{"rabbitmq-streams", inStreams}, {"rabbitmq-plugins", inPlugins}, {"rabbitmq-upgrade", inUpgrade},
}

// IsProgram reports whether name is one of RabbitMQ's tools.
func IsProgram(name string) bool { return programOf(name) != 0 || name == rabbitmqadmin.Name }

func programOf(name string) programs {
	for _, r := range rabbitMQTools {
		if name == r.name {
			return r.is
		}
	}
	return 0
}

// has reports whether the program offers a command. Warren's own programs offer every command. They nest the rabbitmq-plugins commands
// under `plugins`, because a name such as "list" would be ambiguous at the top level.
func (t *Tool) has(c *command) bool {
	if is := programOf(t.Program); is != 0 {
		return c.tools&is != 0
	}
	return c.tools != inPlugins
}

// Knows reports whether name is a warrenctl command.
func Knows(name string) bool {
	return slices.ContainsFunc((&Tool{}).commands(), func(c *command) bool { return c.name() == name })
}

// names returns the names of the programs in the set.
func (p programs) names() string {
	var names []string
	for _, r := range rabbitMQTools {
		if p&r.is != 0 {
			names = append(names, r.name)
		}
	}
	return strings.Join(names, ", ")
}
