package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/erlang"
)

// erlangVariables are the variables with arguments for the Erlang VM, in the order in which the VM reads them.
var erlangVariables = []string{
	"ERL_AFLAGS", "RABBITMQ_SERVER_ERL_ARGS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "RABBITMQ_SERVER_START_ARGS", "ERL_FLAGS", "ERL_ZFLAGS",
}

// erlangArgumentsFlag is the hidden flag in which ServerFlags collects the Erlang arguments.
const erlangArgumentsFlag = "erlang-arguments"

func (e *erlangState) addFlag(f *pflag.FlagSet) {
	f.StringVar(&e.commandLine, erlangArgumentsFlag, "", "Arguments for RabbitMQ's Erlang VM.")
	f.Lookup(erlangArgumentsFlag).Hidden = true
}

// erlangFlag matches the name of an Erlang flag, such as -noinput or +P.
var erlangFlag = regexp.MustCompile(`^(-[a-z]\w*|\+[a-zA-Z][\w:]*)$`)

// ServerFlags converts a command line of rabbitmq-server, which can have Erlang arguments such as -detached, to flags of `warren server`.
func ServerFlags(args []string) (flags []string) {
	known := pflag.NewFlagSet("", pflag.ContinueOnError)
	New().Flags(known)
	var words []string
	inErlang := false
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case arg == "-detached":
			flags, inErlang = append(flags, "--detached"), false
		case strings.HasPrefix(arg, "--"):
			flags, inErlang = append(flags, arg), false
			if f := known.Lookup(arg[2:]); f != nil && f.NoOptDefVal == "" && i+1 < len(args) { // the value may start with a hyphen
				i++
				flags = append(flags, args[i])
			}
		case arg == "-h" || arg == "-help" || (strings.HasPrefix(arg, "-") && known.Lookup(arg[1:]) != nil): // "-data" stays an error
			flags, inErlang = append(flags, arg), false
		case inErlang || erlangFlag.MatchString(arg):
			words, inErlang = append(words, arg), true
		default:
			flags = append(flags, arg)
		}
	}
	if len(words) > 0 {
		flags = slices.Insert(flags, 0, "--"+erlangArgumentsFlag+"="+strings.Join(words, " "))
	}
	return flags
}

// runtimeApps are the applications of the Erlang runtime. Their parameters tune a VM that Warren does not have, so they need no warning.
var runtimeApps = strings.Fields("kernel stdlib sasl os_mon sysmon_handler")

// runtimeFlags are the flags of the Erlang VM that need no warning, in addition to all flags that start with "+".
var runtimeFlags = strings.Fields("noinput noshell smp heart hidden pa pz env start_epmd epmd_port connect_all mode shutdown_time")

var flagAdvice = map[string]string{
	"sname":            "use WARREN_NAME",
	"name":             "use WARREN_NAME",
	"detached":         "pass it on the command line",
	"proto_dist":       distributionAdvice,
	"ssl_dist_opt":     distributionAdvice,
	"ssl_dist_optfile": distributionAdvice,
}

const distributionAdvice = "with a cluster secret, connections between nodes use TLS; for your own certificates, set cluster_cert, cluster_key and cluster_ca"

// argumentParameters returns the parameters in the Erlang arguments. It also records the cookie, and warns about other flags.
func (s *Settings) argumentParameters(from conf.Sources) (parameters []advanced.Parameter) {
	for _, name := range erlangVariables {
		text, _ := from.Environment(name)
		parameters = append(parameters, s.parseArguments(name, text)...)
	}
	return append(parameters, s.parseArguments("command line", s.erlang.commandLine)...)
}

// parseArguments never quotes a value in a warning, because it may be secret.
func (s *Settings) parseArguments(source, text string) (parameters []advanced.Parameter) {
	for words := splitArguments(text); len(words) > 0; {
		count := slices.IndexFunc(words[1:], erlangFlag.MatchString)
		if count < 0 {
			count = len(words) - 1
		}
		flag, name, values := words[0], words[0][1:], words[1:1+count]
		words = words[1+count:]
		switch {
		case !erlangFlag.MatchString(flag):
			s.warn("%s: the text before the first flag is ignored; remove it, and any quotes around the whole value", source)
		case flag[0] == '+' || slices.Contains(runtimeFlags, name):
		case slices.Contains(runtimeApps, name) && !advanced.IsApplication(name):
		case name == "config" || name == "configfd" || name == "args_file":
			s.refusals.add(refusal{source, name, "names a file that Warren does not read, and which may restrict access",
				"move its settings to advanced.config or rabbitmq.conf, and remove the argument"})
		case name == "setcookie" && len(values) == 1:
			s.erlang.cookie, s.erlang.cookieSource = values[0], source
		case flagAdvice[name] != "":
			s.warn("%s: %s is ignored; %s", source, flag, flagAdvice[name])
			if name == "proto_dist" && strings.Contains(strings.Join(values, " "), "_tls") {
				s.distribution.tlsSource = source
			}
		case !advanced.IsApplication(name):
			s.warn("%s: %s has no effect in Warren", source, flag)
		case len(values) > 1 && len(values)%2 != 0:
			s.refusals.add(refusal{source, name, "does not have a value for each name", "check its spaces, brackets and quotes"})
		case len(values) < 2:
			s.warn("%s: %s is ignored; it needs a name and a value, with balanced brackets and quotes", source, flag)
		default:
			for pair := range slices.Chunk(values, 2) {
				parameters = append(parameters, advanced.Parameter{App: name, Name: pair[0], Value: argumentValue(pair[1]), Source: source}.Normalized())
			}
		}
	}
	return parameters
}

// argumentValue parses a value. A shell or a Compose file often removes the quotes, so other text counts as a string, as in "10.0.0.1".
func argumentValue(word string) any {
	if inner, ok := strings.CutPrefix(word, `'`); ok && strings.ContainsAny(word, `"[{`) { // shell quotes that reached the variable
		word = strings.TrimSuffix(inner, `'`)
	}
	term, err := erlang.ParseWithBinaries(word)
	switch {
	case err == nil:
		return term
	case strings.ContainsAny(word, `"'[]{}<>\`):
		return erlang.Opaque("an invalid Erlang term")
	}
	return erlang.String(word)
}

// splitArguments splits text at whitespace, except inside quotes and brackets. An unclosed quote or bracket ends at the next flag.
func splitArguments(text string) (words []string) {
	open := false
	for field := range strings.FieldsSeq(text) {
		if open && !erlangFlag.MatchString(field) {
			words[len(words)-1] += " " + field
		} else {
			words = append(words, field)
		}
		word := words[len(words)-1]
		bare := quotedText.ReplaceAllString(word, "")
		open = strings.ContainsAny(bare, `"'`) || strings.Count(bare, "[")+strings.Count(bare, "{") > strings.Count(bare, "]")+strings.Count(bare, "}")
	}
	return words
}

var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`)
