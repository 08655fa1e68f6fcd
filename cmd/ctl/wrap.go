package ctl

import (
	"fmt"
	"strings"
)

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
