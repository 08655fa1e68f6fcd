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
	"github.com/warrenmq/warren/internal/xslices"
)

// overview returns the tool's usage and its commands, grouped by topic.
func (t *Tool) overview() string {
	intro := "By default, commands run against the local node. To reach a remote node, use --url."
	outro := "Run '" + t.Program + " help <command>' to see a command's options and examples, or why it is not supported."
	return "\nUsage\n\n" + wrapUsage(t.Program+commonUsage+"<command> [<command options>]") + "\n" + wrap(intro, "", "") +
		"\nAvailable commands:\n" + t.list(sections(), false) + "\n" + strings.TrimSuffix(wrap(outro, "", ""), "\n")
}

// inSection returns the commands of a section, sorted by name.
func inSection(all []*command, s section) []*command {
	in := slices.DeleteFunc(slices.Clone(all), func(c *command) bool { return c.section != s })
	slices.SortFunc(in, func(a, b *command) int { return cmp.Compare(a.name(), b.name()) })
	return in
}

// list returns the commands of some sections. Those that do nothing in Warren are listed by name only, unless explainStubs is set.
func (t *Tool) list(shown []section, explainStubs bool) string {
	all := append(t.commands(), &command{use: "help", section: help, short: helpSummary}, &command{use: "completion", section: help, short: completionSummary})
	prefix := ""
	if programOf(t.Program) == 0 {
		all, prefix = append(all, pluginCommands()...), "plugins "
	}
	var b strings.Builder
	for _, s := range shown {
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

// helpOn returns the help text for cmd. For the root command, it returns the first page.
func (t *Tool) helpOn(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return t.firstPage() + "\n"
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
	b.WriteString(columnHelp(c))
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

// columnHelp lists the columns that a command accepts. It returns "" if c is nil or has no such arguments.
func columnHelp(c *command) string {
	if c == nil || !c.selectsColumns() {
		return ""
	}
	return "\nColumns\n\n" + wrap(strings.Join(c.columns, ", "), indent, indent)
}

// findCommand returns cmd's entry in the command table, or nil if there is no entry.
func findCommand(cmd *cobra.Command) *command {
	return xslices.Find(allCommands(), func(c *command) bool { return c.use == cmd.Use })
}

const (
	helpSummary       = "Shows the help for one command, or lists the commands of a topic"
	completionSummary = "Prints a completion script for bash, zsh, fish or powershell"
)

func (t *Tool) helpCommand() *cobra.Command {
	var list, markdown bool
	cmd := &cobra.Command{
		Use: "help [<command> | <topic> | all] [--list-commands]", Short: helpSummary,
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			switch {
			case markdown:
				fmt.Fprint(t.Out, t.document())
				return nil
			case list:
				fmt.Fprint(t.Out, t.list(sections(), true))
				return nil
			case len(args) == 0:
				fmt.Fprintln(t.Out, t.firstPage())
				return nil
			}
			found, rest, err := root.Find(args)
			page := t.topicPage(strings.Join(args, " "))
			if err == nil && found != root && len(rest) == 0 {
				page = t.helpOn(found)
			}
			if page == "" {
				return t.unknown(args)
			}
			fmt.Fprint(t.Out, page)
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
		return slices.Concat(t.commandNames(""), topicNames(), []string{allTopics}), cobra.ShellCompDirectiveNoFileComp
	}
	return cmd
}

func (t *Tool) commandNames(prefix string) []string {
	names := xslices.Filter(xslices.Map(t.commands(), (*command).name), func(name string) bool { return strings.HasPrefix(name, prefix) })
	slices.Sort(names)
	return names
}

// helpCommands returns the commands that need no node.
func helpCommands() []*command {
	return []*command{
		{
			use: "version", section: help, tools: inBoth | inPlugins, short: "Shows the version of this tool", offline: true,
			run: func(c *call, _ []string) error {
				version := c.tool.Version
				if IsProgram(c.tool.Program) { // when run under a RabbitMQ tool's name, print the RabbitMQ version that scripts expect
					version = management.RabbitMQVersion
				}
				return c.out.print(version, map[string]any{"version": version})
			},
		},
		{
			use: "autocomplete [prefix]", maxArgs: 1, section: help, tools: inBoth | inPlugins | inQueues, offline: true,
			short: "Lists the commands that start with a prefix",
			run: func(c *call, args []string) error {
				for _, name := range c.tool.commandNames(strings.Join(args, "")) {
					fmt.Fprintln(c.out.stdout, name)
				}
				return nil
			},
		},
	}
}

const (
	helpWidth = 100 // maximum length of a line of help
	nameWidth = 28  // width of the name column in a list of commands
	indent    = "   "
)

// wrap breaks text into lines of at most helpWidth columns. It prefixes the first line with first, and all other lines with rest.
func wrap(text, first, rest string) string { return wrapWords(strings.Fields(text), first, rest) }

func wrapWords(words []string, first, rest string) string {
	var b strings.Builder
	line := first
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case len(line)+1+len(word) > helpWidth:
			b.WriteString(line + "\n")
			line = rest + word
		default:
			line += " " + word
		}
	}
	return b.String() + line + "\n"
}

// wrapUsage wraps a usage line. It keeps bracketed text together, unless that text is longer than a line.
func wrapUsage(usage string) string {
	var words []string
	depth := 0
	for word := range strings.FieldsSeq(usage) {
		if last := len(words) - 1; depth > 0 && len(indent+words[last]+" "+word) <= helpWidth {
			words[last] += " " + word
		} else {
			words = append(words, word)
		}
		depth += strings.Count(word, "[") + strings.Count(word, "<") - strings.Count(word, "]") - strings.Count(word, ">")
	}
	return wrapWords(words, "", indent)
}

// listEntry formats a command and its description in two columns. A long name gets a line of its own.
func listEntry(name, description string) string {
	column := func(name string) string { return fmt.Sprintf("%s%-*s  ", indent, nameWidth, name) }
	if len(name) > nameWidth {
		return indent + name + "\n" + wrap(description, column(""), column(""))
	}
	return wrap(description, column(name), column(""))
}

// examples returns sample arguments for the command's help, quoted for a POSIX shell.
func (c *command) examples() []string { return exampleArguments()[c.name()] }

func exampleArguments() map[string][]string {
	return map[string][]string{
		"add_member":                   {"orders n4"},
		"add_super_stream":             {"invoices --partitions 3 --max-age P7D", "invoices --binding-keys amer,emea,apac"},
		"reset_offset":                 {"--stream events --reference billing --offset=-1"},
		"add_user":                     {"alice 's3cret'"},
		"add_vhost":                    {"shop --description 'Online shop' --default-queue-type quorum"},
		"await_online_nodes":           {"3 --timeout 120"},
		"change_password":              {"alice 'n3w-s3cret'"},
		"check_certificate_expiration": {"--within 2 --unit months"},
		"check_delivery":               {"amqp://guest:guest@localhost:5672"},
		"check_protocol_listener":      {"amqps"},
		"clear_user_limits":            {"alice max-channels"},
		"close_all_connections":        {"-p shop --per-connection-delay 100 'planned maintenance'"},
		"close_connection":             {"'10.0.0.7:51234 -> 10.0.0.1:5672' 'stuck consumer'"},
		"consume_event_stream":         {"--pattern '^queue' --duration 60"},
		"declare_binding":              {"events orders --routing-key 'order.#'"},
		"declare_exchange":             {"events --type topic"},
		"backup":                       {"warren.backup", "--vhost shop shop.backup", "--verify warren.backup", "s3://backups/warren/nightly.backup"},
		"declare_queue":                {`orders --type quorum --arguments '{"x-max-length":10000}'`},
		"delete_binding":               {"events orders --routing-key 'order.#'"},
		"delete_member":                {"orders n1"},
		"delete_messages":              {"orders --numbers 7,9", "orders --routing-key order.test --yes"},
		"delete_mqtt_session":          {"sensor-17"},
		"delete_queue":                 {"-p shop orders --if-empty"},
		"delete_retained_message":      {"sensors/17/status"},
		"encrypt_conf_value":           {"'s3cret' 'my passphrase'"},
		"export_definitions":           {"definitions.json", "--only-vhost shop shop.json"},
		"find_message":                 {"--message-id order-17", "-p shop --header customer=42 --queue orders"},
		"follow":                       {"https://standby@east:15671 --from-password-file secret.txt"},
		"forget_cluster_node":          {"n3", "n3 --replaced --force"},
		"grow":                         {`n4 all --queue-pattern '^orders\.'`},
		"grow_to_count":                {"5 all"},
		"import_definitions":           {"definitions.json"},
		"join_cluster":                 {"rabbit@n1"},
		"list_channels":                {"name prefetch_count messages_unacknowledged"},
		"list_connections":             {"name user state blocked_reason"},
		"list_messages":                {"orders --limit 10", "orders number payload --header region=eu"},
		"list_scheduled":               {"reminders --limit 10", "--exchange later message_id due"},
		"cancel_scheduled":             {"reminders --message-id order-17"},
		"reschedule":                   {"reminders --message-id order-17 --at +90m", "reminders --number 4 --at 2030-01-31T09:00:00Z"},
		"restore":                      {"warren.backup", "warren.backup --vhost shop --queue orders --overwrite", "s3://backups/warren/nightly.backup --dry-run"},
		"list_policies_that_match":     {"orders.eu"},
		"list_queues":                  {"-p shop name messages_ready messages_unacknowledged consumers", "name leader members --formatter json"},
		"log_tail":                     {"-N 50"},
		"migrate": {"--from http://admin@rabbit:15672 --from-password-file secret.txt --dry-run",
			`--from https://admin@rabbit:15671 -p shop --queues '^orders\.'`},
		"move_messages":                {"orders orders.eu --header region=eu"},
		"move_queue":                   {"orders n2", "orders n2 --separate", "scratch n1 --replicas 1", "orders --cancel"},
		"peek":                         {"orders 1"},
		"publish":                      {"orders 'hello'", `--exchange events order.created '{"id":1}'`, "orders --lines --file orders.jsonl"},
		"rebalance":                    {"all", "quorum --vhost-pattern '^shop$'"},
		"remove_node":                  {"n5", "n5 --dry-run", "n5 --cancel"},
		"requeue_messages":             {"orders.failed"},
		"set_disk_free_limit":          {"10GB", "mem_relative 1.5"},
		"set_global_parameter":         {`cluster_tags '{"region":"eu"}'`},
		"set_log_level":                {"debug"},
		"set_operator_policy":          {`cap '.*' '{"max-length":1000000}' --apply-to queues`},
		"set_permissions":              {"-p shop alice '.*' '.*' '.*'", `-p shop reporter '^$' '^$' '^orders\.'`},
		"set_permissions_globally":     {"alice '.*' '.*' '.*'"},
		"set_policy":                   {`dlx '^orders\.' '{"dead-letter-exchange":"failed"}' --apply-to queues`},
		"set_topic_permissions":        {`alice amq.topic '^orders\.' '.*'`},
		"set_user_limits":              {`alice '{"max-connections":10,"max-channels":100}'`},
		"set_user_tags":                {"alice monitoring policymaker"},
		"set_vhost_limits":             {`-p shop '{"max-connections":100,"max-queues":1000}'`, `-p shop '{"max-publish-rate":1000,"max-stored-bytes":1000000000}'`},
		"set_vm_memory_high_watermark": {"0.6", "absolute 4GiB"},
		"transfer_leadership":          {"orders n2", "--group 3 n2"},
		"switchover":                   {"--dry-run", "--timeout 120", "--abort"},
		"update_vhost_metadata":        {"shop --tags production,eu"},
		"wait":                         {"--pid 4242"},
	}
}
