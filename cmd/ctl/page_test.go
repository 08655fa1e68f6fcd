package ctl

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// Beside each button, the management UI shows the equivalent warrenctl command. The UI's source writes these commands as ctl("name", ...).
// The tool must accept each command with its flags and arguments.
func TestCommandsShownInTheUIExist(t *testing.T) {
	files, err := filepath.Glob("../../broker/management/ui/static/*/*.js")
	must(t, err)
	commands := map[string]*command{}
	for _, c := range (&Tool{}).commands() {
		commands[c.name()] = c
	}
	shown := 0
	for _, file := range files {
		b, err := os.ReadFile(file)
		must(t, err)
		for _, call := range callsOf("ctl", string(b)) {
			names := namesIn(call[0], string(b))
			if len(names) == 0 {
				t.Errorf("%s: which command is %s?", file, call[0])
			}
			for _, name := range names {
				shown++
				if c := commands[name]; c == nil {
					t.Errorf("%s shows unknown command %s", file, name)
				} else if wrong := c.refuses(call[1:]); wrong != "" {
					t.Errorf("%s shows %s(%s): %s", file, name, strings.Join(call[1:], ", "), wrong)
				}
			}
		}
	}
	if shown < 25 {
		t.Errorf("only %d commands were found", shown)
	}
}

// callsOf returns the argument expressions of every call to a JavaScript function. It expands array variables into their elements.
func callsOf(function, source string) (calls [][]string) {
	for _, at := range regexp.MustCompile(`\b`+function+`\(`).FindAllStringIndex(source, -1) {
		var arguments []string
		for _, word := range listAt(source, at[1]) {
			name, spread := strings.CutPrefix(word, "...")
			if list := regexp.MustCompile(`const ` + regexp.QuoteMeta(name) + ` = \[`).FindStringIndex(source); spread && list != nil {
				arguments = append(arguments, listAt(source, list[1])...)
				continue
			}
			arguments = append(arguments, word)
		}
		calls = append(calls, arguments)
	}
	return calls
}

// listAt splits a comma-separated JavaScript list into its elements. The argument begin is the offset just after the opening bracket.
func listAt(source string, begin int) (list []string) {
	depth, quote := 0, byte(0)
	for i := begin; depth >= 0; i++ {
		switch c := source[i]; {
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case strings.IndexByte("\"'`", c) >= 0:
			quote = c
		case strings.IndexByte("([{", c) >= 0:
			depth++
		case strings.IndexByte(")]}", c) >= 0:
			depth--
		}
		if depth < 0 || (depth == 0 && quote == 0 && source[i] == ',') {
			list = append(list, strings.TrimSpace(source[begin:i]))
			begin = i + 1
		}
	}
	return list
}

var (
	quoted   = regexp.MustCompile(`"([^"]*)"`)
	optional = regexp.MustCompile(`"--?([a-z-]+)"`)
	// givesOptions matches calls of UI helpers that generate flags.
	givesOptions = regexp.MustCompile(`^\.\.\.(inVHost|living)\(`)
)

// namesIn returns the string literals in a JavaScript expression. If the expression is just a variable x, namesIn instead returns the
// string from every `x: "..."` in source.
func namesIn(expression, source string) (names []string) {
	if regexp.MustCompile(`^\w+$`).MatchString(expression) {
		expression = strings.Join(regexp.MustCompile(`\b`+expression+`: "\w+"`).FindAllString(source, -1), " ")
	}
	for _, m := range quoted.FindAllStringSubmatch(expression, -1) {
		names = append(names, m[1])
	}
	return names
}

// refuses returns the command's reason for rejecting the UI's arguments, or "" if the arguments are valid.
func (c *command) refuses(words []string) string {
	own, shared := pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)
	if c.flags != nil {
		c.flags(own)
	}
	(&options{}).flags(shared)
	arguments, many := 0, false
	for i := 0; i < len(words); i++ {
		option, valued := "", false
		if m := optional.FindStringSubmatch(words[i]); m != nil {
			option = m[1]
			flag := cmp.Or(own.Lookup(option), shared.Lookup(option))
			if flag == nil {
				return "no option --" + option
			}
			valued = flag.NoOptDefVal == ""
		}
		switch spread := strings.HasPrefix(words[i], "..."); {
		case valued && !spread:
			i++
		case option != "" || givesOptions.MatchString(words[i]):
		case spread:
			many = true
		default:
			arguments++
		}
	}
	if (arguments < c.minArgs && !many) || (c.maxArgs >= 0 && (arguments > c.maxArgs || many)) {
		return "wrong number of arguments"
	}
	return ""
}

func TestInvalidUICommandsAreDetected(t *testing.T) {
	const source = `kinds = { a: { set: "purge_queue" } }; ctl(set, ...inVHost(v), name); const two = [name, more]; ctl(x ? "delete_queue" : "none", "--nonsense", f(1, "a,b"), ...two)`
	calls := callsOf("ctl", source)
	if len(calls) != 2 || !slices.Equal(calls[1], []string{`x ? "delete_queue" : "none"`, `"--nonsense"`, `f(1, "a,b")`, "name", "more"}) {
		t.Fatalf("calls: %q", calls)
	}
	if got := append(namesIn(calls[0][0], source), namesIn(calls[1][0], source)...); !slices.Equal(got, []string{"purge_queue", "delete_queue", "none"}) {
		t.Errorf("names: %q", got)
	}
	c := &command{use: "x", minArgs: 1, maxArgs: 1}
	for words, want := range map[string]string{
		`...inVHost(v)|name`: "", `name|more`: "wrong number of arguments", `"--nonsense"|1|name`: "no option --nonsense",
		`...given("--dry-run", x)|name`: "", `"--dry-run"|name`: "", `"--timeout"|9|name`: "", `...list`: "wrong number of arguments",
	} {
		if got := c.refuses(strings.Split(words, "|")); got != want {
			t.Errorf("%s: %q, want %q", words, got, want)
		}
	}
}
