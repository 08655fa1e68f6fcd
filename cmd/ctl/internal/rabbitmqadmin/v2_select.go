package rabbitmqadmin

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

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
