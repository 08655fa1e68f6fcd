package ctl

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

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
	if c.command.section.hasStubs() {
		return nil
	}
	if err := cmdline.Check(flags, c.command.flagsThatMayBeEmpty()...); err != nil {
		return misuse(err.Error())
	}
	if err := checkMissingValues(flags, c.tool.typedArgs); err != nil {
		return err
	}
	for i, arg := range args {
		if arg == "" && !c.command.mayBeEmpty(i) {
			return badArgument(fmt.Sprintf("argument %d must not be empty", i+1))
		}
	}
	if strings.HasSuffix(c.command.name(), "_policy") && slices.Contains(args, "") {
		c.out.warn("an empty policy pattern matches every name; write '.*' if that is intended")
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
		c.out.warn(text + " unless you pass --vhost-pattern")
	case "export_definitions", "import_definitions":
		c.out.warn(text + " unless you pass --only-vhost")
	}
	return nil
}

// storingVerbs lists the name prefixes of the commands that send their arguments in a JSON body.
var storingVerbs = []string{"add", "authenticate", "change", "declare", "move", "publish", "set", "update"}

// checkUTF8 rejects invalid UTF-8 in arguments that are sent as JSON, because encoding would silently alter them. Commands that send no
// such arguments accept any bytes, since file names and object names stored by Warren 0.1.0 can be invalid UTF-8.
func (c *command) checkUTF8(flags *pflag.FlagSet, args []string) (err error) {
	verb, _, _ := strings.Cut(c.name(), "_")
	if !slices.Contains(storingVerbs, verb) {
		return nil
	}
	if c.name() == "publish" {
		args = args[:min(len(args), 1)] // do not check the message payload, which may be binary
	}
	const remedy = "is not valid UTF-8; check the encoding of your terminal or script"
	for i, arg := range args {
		if !utf8.ValidString(arg) {
			return badArgument(fmt.Sprintf("argument %d %s", i+1, remedy))
		}
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if !utf8.ValidString(f.Value.String()) {
			err = badArgument("--" + f.Name + " " + remedy)
		}
	})
	return err
}

const hidden = "(hidden)"

// jsonURI matches a URI inside a JSON string, and captures the scheme and the rest separately. Slashes may be escaped.
var jsonURI = regexp.MustCompile(`(\w+:\\?/\\?/)((?:[^"\\]|\\.)*)`)

// hideURISecrets removes credentials and query strings from the URIs in a JSON value. In invalid JSON, the end of a URI cannot be found
// reliably, so the whole value is hidden.
func hideURISecrets(value string) string {
	if jsonURI.MatchString(value) && strings.ContainsAny(value, "@?") && !json.Valid([]byte(value)) {
		return hidden
	}
	return jsonURI.ReplaceAllStringFunc(value, func(uri string) string {
		parts := jsonURI.FindStringSubmatch(uri)
		scheme := parts[1]
		address, query, hasQuery := strings.Cut(parts[2], "?")
		if strings.Contains(query, "@") { // an "@" after the "?" suggests a password that contains "?", so hide everything after the scheme
			return scheme + hidden
		}
		if at := strings.LastIndex(address, "@"); at >= 0 {
			address = hidden + address[at:]
		}
		if hasQuery {
			address += "?" + hidden
		}
		return scheme + address
	})
}

// hidePasswords redacts the arguments for use in an error message. It hides the value of --password and any address that may contain a
// password. It hides the whole address, because the password cannot be located in a malformed address.
func hidePasswords(args []string) []string {
	shown := slices.Clone(args)
	for i, arg := range args {
		flag, value, inline := strings.Cut(arg, "=")
		prefix := flag + "="
		if !inline || !strings.HasPrefix(arg, "--") {
			flag, value, prefix = "", arg, ""
			if i > 0 {
				flag = args[i-1]
			}
		}
		scheme, _, _ := strings.Cut(value, "://")
		isAddress := slices.Contains([]string{"--url", "--from", "--from-amqp", "--from-stream", "--to-amqp", "--" + endpointFlag}, flag) ||
			slices.Contains([]string{"http", "https", "amqp", "amqps"}, scheme)
		if flag == "--password" || (isAddress && strings.ContainsAny(value, "@?")) {
			shown[i] = prefix + hidden
		} else {
			shown[i] = hideURISecrets(arg)
		}
	}
	return shown
}
