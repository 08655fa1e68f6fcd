package rabbitmqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/internal/cmdline"
)

const variablePrefix = "RABBITMQADMIN_"

// environmentVariables maps a global option of version 2 to its variable, without variablePrefix.
var environmentVariables = map[string]string{
	"config": "CONFIG_FILE_PATH", "node": "NODE_ALIAS", "host": "TARGET_HOST", "port": "TARGET_PORT", "base-uri": "BASE_URI",
	"path-prefix": "API_PATH_PREFIX", "vhost": "TARGET_VHOST", "username": "USERNAME", "password": "PASSWORD", "use-tls": "USE_TLS",
	"timeout": "TIMEOUT", "quiet": "QUIET_MODE", "verbose": "VERBOSE", "non-interactive": "NON_INTERACTIVE_MODE", "table-style": "TABLE_STYLE",
}

// configKeys maps a key of the configuration file to its option in version 2, where the names differ. The last line has keys of version 1.
var configKeys = map[string]string{
	"virtual_host": "vhost", "tls": "use-tls", "ca_certificate_bundle_path": "tls-ca-cert-file",
	"client_certificate_file_path": "tls-cert-file", "client_private_key_file_path": "tls-key-file",
	"ssl": "use-tls", "ssl_ca_cert_file": "tls-ca-cert-file", "ssl_cert_file": "tls-cert-file", "ssl_key_file": "tls-key-file", "request_timeout": "timeout",
}

func newVersion2FlagSet() *pflag.FlagSet {
	f := pflag.NewFlagSet(Name, pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.SortFlags = false
	aliases := map[string]string{"hostname": "host", "user": "username", "applies-to": "apply-to"}
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(aliases[name], name))
	})
	return f
}

// version2Flags returns the global options of version 2.
func (o *options) version2Flags() *pflag.FlagSet {
	f, old := newVersion2FlagSet(), o.flags()
	for name := range strings.FieldsSeq("config node host port base-uri username password quiet version help") {
		f.AddFlag(old.Lookup(name))
	}
	f.StringVarP(&o.vhost, "vhost", "V", "", "virtual `host` (default /)")
	f.StringVar(&o.pathPrefix, "path-prefix", "", "`path` of the HTTP API, which ends with /api")
	f.BoolVar(&o.ssl, "use-tls", false, "connect with TLS, by default to port 15671")
	f.StringVar(&o.tls.CA, "tls-ca-cert-file", "", "PEM `file` with the trusted CA certificates")
	f.StringVar(&o.tls.Cert, "tls-cert-file", "", "PEM `file` with the client's certificate")
	f.StringVar(&o.tls.Key, "tls-key-file", "", "PEM `file` with the client's key")
	f.BoolVarP(&o.tls.Unverified, "insecure", "k", false, "accept any certificate")
	f.Int32Var(&o.timeoutSeconds, "timeout", 60, "request timeout in `seconds`")
	f.BoolVarP(&o.verbose, "verbose", "v", false, "print each request to standard error")
	f.BoolVar(&o.nonInteractive, "non-interactive", false, "print tables without headings and borders")
	f.StringVar(&o.tableStyle, "table-style", "", "`style` of tables: "+tableStyleNames())
	return f
}

// parseVersion2 parses a command line. It returns the global options, which precede the command, and the command's own options.
func parseVersion2(c *version2Command, args []string) (o *options, global, own *pflag.FlagSet, err error) {
	o = &options{declareVHost: "/"}
	global, own = o.version2Flags(), c.flags()
	global.SetInterspersed(false)
	for _, name := range []string{"vhost", "non-interactive", "table-style", "help"} { // these may also follow the command
		own.AddFlag(global.Lookup(name))
	}
	cmdline.Watch(global)
	cmdline.Watch(own)
	if err := global.Parse(args); err != nil {
		return nil, nil, nil, unsupported(err.Error(), args)
	}
	if err := own.Parse(global.Args()); err != nil {
		return nil, nil, nil, usagef("%v\nUsage: %s [global options] %s", err, Name, c.usage())
	}
	if own.NArg() != 2 { // do not quote the argument, which may be the second word of a password
		return nil, nil, nil, usagef("unexpected argument; each value must follow its option\nUsage: %s [global options] %s", Name, c.usage())
	}
	if err := cmp.Or(cmdline.Check(global, "password"), cmdline.Check(own, mayBeEmpty...)); err != nil {
		return nil, nil, nil, usageError(err.Error())
	}
	if o.nonInteractive && o.tableStyle != "" {
		return nil, nil, nil, usageError("--non-interactive cannot be combined with --table-style")
	}
	return o, global, own, nil
}

// completeVersion2 fills in the options that the command line omits: first from the environment, then from the configuration file.
func (o *options) completeVersion2(f *pflag.FlagSet) error {
	for name, variable := range environmentVariables {
		if value := os.Getenv(variablePrefix + variable); value != "" && !f.Changed(name) && f.Set(name, value) != nil {
			return usagef("invalid value %q for %s; expected %s", value, variablePrefix+variable, f.Lookup(name).Value.Type())
		}
	}
	if f.Changed("base-uri") && (f.Changed("host") || f.Changed("port")) {
		return usageError("--base-uri cannot be combined with --host or --port, or with their environment variables")
	}
	if rest, ok := strings.CutPrefix(o.configFile, "~/"); ok {
		o.configFile = cmp.Or(os.Getenv("USERPROFILE"), os.Getenv("HOME")) + "/" + rest
	}
	if !f.Changed("port") {
		o.port = ""
	}
	if err := o.readConfig(func(s setting) error { return o.applyVersion2(f, s) }); err != nil {
		return errors.New(err.Error()) // not a usage error in version 2
	}
	f.Lookup("base-uri").Changed = false // in version 2, --username and --password override the URI's
	if err := o.applyBaseURI(f); err != nil {
		return errors.New(err.Error())
	}
	o.baseURI = strings.TrimSuffix(strings.TrimSuffix(o.baseURI, "/"), "/api")
	o.pathPrefix = strings.TrimSuffix(strings.TrimSuffix("/"+strings.Trim(o.pathPrefix, "/"), "/api"), "/")
	o.port = cmp.Or(o.port, map[bool]string{false: "15672", true: "15671"}[o.ssl])
	if _, known := tableStyles[strings.ToLower(o.tableStyle)]; !known && o.tableStyle != "" {
		return usagef("unknown table style %q; use one of: %s", o.tableStyle, tableStyleNames())
	}
	return o.validate()
}

// applyVersion2 applies a line of the configuration file. Both versions use the same file name, so it accepts the keys of both.
func (o *options) applyVersion2(f *pflag.FlagSet, s setting) error {
	value, err := tomlValue(s)
	if err != nil {
		return err
	}
	name := cmp.Or(configKeys[s.key], strings.ReplaceAll(s.key, "_", "-"))
	if name == "scheme" {
		if value != "http" && value != "https" {
			return errors.New("scheme must be http or https")
		}
		name, value = "use-tls", strconv.FormatBool(value == "https")
	}
	flag := f.Lookup(name)
	switch {
	case flag == nil || name == "config" || name == "node" || name == "help" || name == "version":
		return o.applyVersion1Key(s)
	case flag.Changed || (value == "" && name != "password") || (name == "use-tls" && o.ssl): // no key turns TLS off again
	case flag.Value.Set(value) != nil:
		return fmt.Errorf("invalid value %q for %s; expected %s", value, s.key, flag.Value.Type())
	}
	return nil
}

// applyVersion1Key applies a key that only version 1 has.
func (o *options) applyVersion1Key(s setting) error {
	current := *o
	f := o.flags() // resets the options to their defaults
	*o = current
	return o.apply(f, s)
}

// tomlValue reads the TOML values that the file of version 2 contains: one-line strings, numbers and booleans. Other unquoted text is a value
// of version 1.
func tomlValue(s setting) (string, error) {
	var value, rest string
	closed := true
	switch {
	case strings.HasPrefix(s.raw, `"`):
		quoted, err := strconv.QuotedPrefix(s.raw)
		if err == nil {
			value, err = strconv.Unquote(quoted)
		}
		rest, closed = s.raw[len(quoted):], err == nil
	case strings.HasPrefix(s.raw, "'"):
		value, rest, closed = strings.Cut(s.raw[1:], "'")
	case s.key == "password":
		return s.value, nil
	default:
		value, _, _ = strings.Cut(strings.ReplaceAll(s.value, "\t#", " #"), " #")
		return strings.TrimSpace(value), nil
	}
	if rest = strings.TrimSpace(rest); !closed || (rest != "" && rest[0] != '#') {
		return "", fmt.Errorf(`the value of %s is not a TOML string on one line; inside double quotes, write \\ for a backslash`, s.key)
	}
	return value, nil
}

// needsVersion2 reports whether a command line is written for version 2, and returns the words that name the command. A command line that
// is valid in version 1 never needs version 2.
func needsVersion2(args []string) (words []string, needed bool) {
	words, parsed := positionalArguments(args)
	if len(words) == 0 || words[0] == "help" {
		return nil, false
	}
	_, _, err := findCommand(words)
	inVersion1, c := err == nil, findVersion2(words)
	switch {
	case c == nil:
		isVerb := slices.ContainsFunc(commands(), func(c command) bool { return c.verb == words[0] })
		return words, !inVersion1 && (!parsed || (!isVerb && version2Commands(words[0]) != ""))
	case !inVersion1 || words[0] == "publish" || words[0] == "get": // in version 1, name=value arguments follow these two verbs
		return words, true
	case parsed:
		return nil, false
	}
	old, global, own := new(options).flags(), new(options).version2Flags(), c.flags()
	return words, slices.ContainsFunc(args, func(arg string) bool {
		name, _, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		return arg == "-v" || (strings.HasPrefix(arg, "--") && old.Lookup(name) == nil && (global.Lookup(name) != nil || own.Lookup(name) != nil))
	})
}

// positionalArguments returns the arguments that are not options, and reports whether version 1 knows all options. If it does not, only the
// first two arguments are reliable.
func positionalArguments(args []string) (words []string, parsed bool) {
	f := new(options).flags()
	allowAbbreviations(f)
	if f.Parse(args) == nil {
		return f.Args(), true
	}
	f = new(options).flags()
	new(options).version2Flags().VisitAll(func(flag *pflag.Flag) {
		if f.ShorthandLookup(flag.Shorthand) != nil {
			flag.Shorthand = ""
		}
		if f.Lookup(flag.Name) == nil {
			f.AddFlag(flag)
		}
	})
	f.ParseErrorsAllowlist.UnknownFlags = true
	_ = f.ParseAll(args, func(*pflag.Flag, string) error { return nil }) // the selected version parses again and reports the error
	return f.Args(), false
}

// sharedOptions handles a command line that is valid in both versions, such as "list queues". It must reach the same node as the other
// commands of its script. So it returns the options of version 2 if one of that version's environment variables is set, or if only that
// version can read the configuration file. Otherwise all results are nil.
func sharedOptions(args []string, version1Err error) (*options, []string, error) {
	words, parsed := positionalArguments(args)
	c := findVersion2(words)
	if !parsed || c == nil || len(words) != 2 || (words[0] != "list" && words[0] != "show") {
		return nil, nil, nil
	}
	hasVariable := false
	for _, variable := range environmentVariables {
		hasVariable = hasVariable || os.Getenv(variablePrefix+variable) != ""
	}
	if !hasVariable && version1Err == nil {
		return nil, nil, nil
	}
	o, global, _, err := parseVersion2(c, args)
	if err != nil || o.help || o.version {
		return nil, nil, nil
	}
	err = o.completeVersion2(global)
	if err != nil && !hasVariable {
		return nil, nil, nil
	}
	return o, words, err
}
