// Package shell evaluates the variable assignments of rabbitmq-env.conf.
package shell

import (
	"cmp"
	"errors"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
)

// File evaluates the variable assignments of a shell script, without running anything. Its errors never quote the script,
// which may contain secrets.
type File struct {
	Environment func(name string) (string, bool)
	Hostname    func(option string) (string, error) // the output of hostname, with the option "", "-s" or "-f"

	Assigned map[string]conf.Setting // the last assignment of each variable
	Unknown  map[string]bool         // variables that a skipped line may have assigned
	Lost     []conf.Setting          // the assignments in skipped lines, without values
	Includes []conf.Setting          // the skipped lines that run another file
	Expanded map[string]bool         // variables that another line refers to
	rest     string
}

const maxValue = 1 << 20 // bytes; each line can double a value

var (
	shellAssignment    = regexp.MustCompile(`^([A-Za-z_]\w*)=`)
	shellAnyAssignment = regexp.MustCompile(`^(?:"?\$\{)?([A-Za-z_]\w*):?=`) // also ${NAME:=value}
	shellInclude       = regexp.MustCompile(`(?:^|[;&|]|\b(?:then|else|do))\s*(?:\.|source)\s`)
	shellExport        = regexp.MustCompile(`^export[ \t]+((?:[A-Za-z_]\w*[ \t]*)+(?m:$))?`)
	shellVariable      = regexp.MustCompile(`^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?:(:?-)([^{}$"'\\` + "`" + `\n]*))?\})`)
	shellHostname      = regexp.MustCompile("^(?:\\$\\(|`) *(?:(?:/usr)?/bin/)?hostname(?: +(?:(-s|-f)|-(-s)hort|-(-f)qdn))? *[)`]")
	shellCommand       = regexp.MustCompile("^(?:\\$\\((?:[^()]|\\((?:[^()]|\\([^()]*\\))*\\))*\\)|`[^`]*`)")
	erlangCount        = regexp.MustCompile(`\+(?:S[A-Za-z]*|[APQet]|zdbbl) *(?:\d+:)?$`) // a flag of the VM, up to one of its numbers
	shellBlockWord     = regexp.MustCompile(`(?:^|[;&|])\s*(?:(?:then|else|do)\s+)?(?:(if|case|for|while|until)|(fi|esac|done))\b|(?:^|[\s)])(\{)(?:\s|$)|(?:^|[\s;])(\})`)

	errShellCommand   = errors.New("it is not a plain assignment, such as NAME=value or NAME=\"two words\"")
	errShellExpansion = errors.New("only $NAME, ${NAME}, ${NAME:-default} and $(hostname) can be expanded")
	errShellQuote     = errors.New("a closing quote is missing")
	errShellBlock     = errors.New("it is part of a condition, a loop or a function")
	errShellUnknown   = errors.New("it uses a variable from an ignored line or from the same line")
	errShellLength    = errors.New("the value is longer than 1 MiB")
)

// Parse evaluates the script, and returns an error for each line that it skips.
func (f *File) Parse(file string, script []byte) (skipped []*conf.Error) {
	f.Assigned, f.Unknown, f.Expanded = make(map[string]conf.Setting), make(map[string]bool), make(map[string]bool)
	f.rest = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\u00a0", " ").Replace(string(tlsfiles.DecodeText(script)))
	for line, depth := 1, 0; f.rest != ""; {
		start := f.rest
		err := f.statement(conf.Setting{File: file, Line: line}, depth > 0)
		if err != nil {
			_, f.rest, _ = strings.Cut(f.rest, "\n")
		}
		text := start[:len(start)-len(f.rest)]
		if err != nil {
			skipped = append(skipped, &conf.Error{File: file, Line: line, Err: err})
			depth = max(0, depth+f.skip(text, conf.Setting{File: file, Line: line}))
		}
		line += strings.Count(text, "\n")
	}
	return skipped
}

// skip forgets the variables that an ignored line assigns. It returns the number of blocks that the line opens, less those that it closes.
func (f *File) skip(text string, at conf.Setting) (opened int) {
	for word := range strings.FieldsSeq(text) {
		if m := shellAnyAssignment.FindStringSubmatch(word); m != nil {
			at.Key, f.Unknown[m[1]] = m[1], true
			f.Lost = append(f.Lost, at)
		}
	}
	if shellInclude.MatchString(text) {
		f.Includes = append(f.Includes, at)
	}
	for _, m := range shellBlockWord.FindAllStringSubmatch(text, -1) {
		if m[1] != "" || m[3] != "" {
			opened++
		} else {
			opened--
		}
	}
	return opened
}

// statement evaluates the assignments up to the end of a line or a semicolon. On error, it assigns nothing.
func (f *File) statement(at conf.Setting, inBlock bool) error {
	var found []conf.Setting
	var failed error
	for {
		f.rest = strings.TrimLeft(f.rest, " \t")
		if strings.HasPrefix(f.rest, "#") {
			f.rest = f.rest[strings.IndexByte(f.rest+"\n", '\n'):]
		}
		if f.rest == "" || f.rest[0] == '\n' || f.rest[0] == ';' {
			break
		}
		f.rest = f.rest[len(shellExport.FindString(f.rest)):]
		m := shellAssignment.FindStringSubmatch(f.rest)
		if m == nil && f.rest != "" && f.rest[0] != '\n' {
			return cmp.Or(failed, errShellCommand)
		}
		if m != nil {
			f.rest = f.rest[len(m[0]):]
			value, err := f.word(m[1])
			at.Key, at.Value = m[1], value
			f.Unknown[at.Key] = true // shells disagree on whether the rest of the statement sees this value
			found, failed = append(found, at), cmp.Or(failed, err)
		}
	}
	if inBlock && len(found) > 0 {
		failed = errShellBlock
	}
	if failed != nil {
		return failed
	}
	for _, a := range found {
		f.Assigned[a.Key], f.Unknown[a.Key] = a, false
	}
	f.rest = f.rest[min(1, len(f.rest)):]
	return nil
}

// word evaluates a variable's value. After an error it still reads to the end of the value, so that quoted lines are not taken for statements.
func (f *File) word(name string) (_ string, failed error) {
	var value strings.Builder
	if home, _ := f.Environment("HOME"); home != "" && strings.HasPrefix(f.rest, "~/") {
		value.WriteString(home)
		f.rest = f.rest[1:]
	}
	var quote byte
	for f.rest != "" && (quote != 0 || !strings.Contains(" \t\n;", f.rest[:1])) {
		c, text, size := f.rest[0], f.rest[:1], 1
		switch {
		case quote != 0 && c == quote:
			quote, text = 0, ""
		case quote == '\'':
		case quote == 0 && (c == '\'' || c == '"'):
			quote, text = c, ""
		case c == '\\' && len(f.rest) > 1 && (quote == 0 || strings.Contains("$`\"\\\n", f.rest[1:2])):
			text, size = strings.TrimPrefix(f.rest[1:2], "\n"), 2
		case c == '$' || c == '`':
			var err error
			text, size, err = f.expansion()
			if err != nil && size > 1 && strings.HasSuffix(name, "_ARGS") && erlangCount.MatchString(value.String()[max(0, value.Len()-16):]) {
				text, err = "0", nil // Warren ignores such a flag, whatever its value
			}
			failed = cmp.Or(failed, err)
		case quote == 0 && strings.Contains("&|<>()", text):
			failed = cmp.Or(failed, errShellCommand)
		}
		if f.rest = f.rest[size:]; value.Len()+len(text) > maxValue {
			failed, text = errShellLength, ""
		}
		value.WriteString(text)
	}
	if quote != 0 {
		failed = errShellQuote
	}
	return value.String(), failed
}

// expansion evaluates the variable or command substitution at the start of the remaining script, and returns its length.
func (f *File) expansion() (value string, size int, err error) {
	if m := shellHostname.FindStringSubmatch(f.rest); m != nil {
		value, err = f.Hostname(m[1] + m[2] + m[3])
		return value, len(m[0]), err
	}
	m := shellVariable.FindStringSubmatch(f.rest)
	if m == nil {
		return "", max(1, len(shellCommand.FindString(f.rest))), errShellExpansion
	}
	name := m[1] + m[2]
	f.Expanded[name] = true
	a, set := f.Assigned[name]
	if value = a.Value; !set {
		value, set = f.Environment(name)
	}
	switch {
	case f.Unknown[name]:
		err = errShellUnknown
	case !set && name == "HOSTNAME": // Bash sets it without exporting it
		value, err = f.Hostname("")
	case m[3] == ":-" && value == "", m[3] == "-" && !set:
		value = m[4]
	}
	return value, len(m[0]), err
}
