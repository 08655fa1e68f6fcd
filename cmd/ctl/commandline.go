package ctl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/internal/cmdline"
)

// flagsThatMayBeEmpty returns the flags that accept "", because it is either a valid value or cannot make the command act on the wrong
// object.
func (c *command) flagsThatMayBeEmpty() []string {
	names := append([]string{
		"routing-key", "exchange", "description", "tags", "default-queue-type", "type", "formatter", "temp-dir",
		"username", "password", "password-file", "cacert", "cert", "key",
		"from-password-file", "from-cacert", "from-cert", "from-key",
	}, ignored()...)
	if c.name() == "backup" {
		names = append(names, "queue") // an empty --queue is invalid, but let the node reject it, so that the exit code stays 69 as in earlier releases
	}
	return names
}

// mayBeEmpty reports whether the argument at index i may be an empty string.
func (c *command) mayBeEmpty(i int) bool {
	switch c.name() {
	case "add_user", "delete_queue", "encrypt_conf_value", "decrypt_conf_value", "hash_password":
		return true // these commands validate their own arguments, with RabbitMQ's error messages
	case "publish", "explain_route", "close_all_connections", "list_policies_that_match", "autocomplete":
		return true // a routing key, payload, explanation, exchange name or prefix may be empty
	case "authenticate_user", "change_password", "close_connection", "close_all_user_connections", "set_user_tags", "set_vhost_tags",
		"set_permissions", "set_permissions_globally", "set_topic_permissions":
		return i > 0 // only the first argument, which names the target, must be non-empty
	case "set_policy", "set_operator_policy":
		return i == 1 // scripts often pass "" as the policy's pattern, to match every name
	}
	return c.selectsColumns() && i >= c.minArgs
}

// checkCommandLine rejects input that could make a command act on the wrong target. It runs for every command, before any request to a
// node.
func (c *call) checkCommandLine(flags *pflag.FlagSet, args []string) error {
	if c.section.hasStubs() {
		return nil
	}
	if err := cmdline.Check(flags, c.flagsThatMayBeEmpty()...); err != nil {
		return misuse(err.Error())
	}
	if err := checkMissingValues(flags, c.typedArgs); err != nil {
		return err
	}
	for i, arg := range args {
		if arg == "" && !c.mayBeEmpty(i) {
			return badArgument(fmt.Sprintf("argument %d must not be empty", i+1))
		}
	}
	if strings.HasSuffix(c.command.name(), "_policy") && slices.Contains(args, "") {
		c.warn("an empty policy pattern matches every name; write '.*' if that is intended")
	}
	return c.checkVHostApplies()
}

// checkMissingValues detects a flag that consumed the next flag as its value. For example,
// `--password $UNSET --dry-run` would use "--dry-run" as the password and make real changes.
func checkMissingValues(flags *pflag.FlagSet, typed []string) (err error) {
	flags.Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		option, isLong := strings.CutPrefix(value, "--")
		name, _, _ := strings.Cut(option, "=")
		if isLong && flags.Lookup(name) != nil && !slices.Contains(typed, "--"+f.Name+"="+value) {
			err = misuse(fmt.Sprintf("--%s needs a value, but is followed by --%s; if that is the value, join the two with =", f.Name, name))
		}
	})
	return err
}

// checkVHostApplies handles --vhost on commands that ignore it and apply to all virtual hosts. Most of them accept the flag, because
// wrapper scripts pass it to every command. A few that remove or grant something reject it, because the user may wrongly expect it to
// protect the other virtual hosts.
func (c *call) checkVHostApplies() error {
	if !c.changed("vhost") {
		return nil
	}
	text := "--vhost does not limit " + c.command.name() + ", which applies to all virtual hosts"
	switch c.command.name() {
	case "close_all_user_connections", "set_permissions_globally", "shrink", "recover_queues":
		return misuse(text + "; omit the option")
	case "grow", "grow_to_count", "rebalance":
		c.warn(text + " unless you pass --vhost-pattern")
	case "export_definitions", "import_definitions":
		c.warn(text + " unless you pass --only-vhost")
	}
	return nil
}
