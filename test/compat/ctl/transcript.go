// Package ctl compares Warren's command-line tools with RabbitMQ's.
//
// The record command runs testdata/steps with Debian's rabbitmqctl and related tools, and saves the output in
// testdata/rabbitmq-3.10. The test runs the same steps on a Warren node. testdata/differences lists the deliberate
// differences, each preceded by its reason.
package ctl

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Step is a command line and its result.
type Step struct {
	Line     string // command line; "_" stands for an empty argument; if it starts with `keys`, only the output's field names are compared
	Out, Err string
	Code     int
	Why      string // why the output differs from RabbitMQ's
}

// Args returns the program name and its arguments.
func (s *Step) Args() []string {
	args := strings.Fields(strings.TrimPrefix(s.Line, "keys "))
	for i := range args {
		if args[i] == "_" {
			args[i] = ""
		}
	}
	return args
}

// varying matches output that changes from run to run.
var varying = []struct {
	like *regexp.Regexp
	as   string
}{
	{regexp.MustCompile("\x1b\\[[0-9;]*m"), ""},
	{regexp.MustCompile(`<[^<> ]*\.\d+\.\d+\.\d+>`), "<PID>"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "ADDRESS"},
	{regexp.MustCompile(`(127\.0\.0\.1\t)\d+`), "${1}PORT"},
	{regexp.MustCompile(`rabbitmqctl-\w+`), "CLI"},
	{regexp.MustCompile(`(internal_cluster_id\t)".*"`), `${1}"ID"`},
	{regexp.MustCompile(`(│ leader +│ voter +)(│ \d+ *)+│`), "${1}│ …"}, // masks the columns that show a replica's progress
}

// drawn matches VT100 line-drawing sequences.
var drawn = regexp.MustCompile("\x1b\\(0([a-z]*)\x1b\\(B")

var lineDrawing = strings.NewReplacer("j", "┘", "k", "┐", "l", "┌", "m", "└", "n", "┼", "q", "─", "t", "├", "u", "┤", "v", "┴", "w", "┬", "x", "│")

// Settle normalizes output that changes between runs: addresses, process IDs and the node name. It also drops the usage
// text that follows an error.
func (s *Step) Settle(node string) {
	for _, text := range []*string{&s.Out, &s.Err} {
		*text = strings.ReplaceAll(*text, node, "NODE")
		*text = drawn.ReplaceAllStringFunc(*text, func(m string) string { return lineDrawing.Replace(m[3 : len(m)-3]) })
		for _, v := range varying {
			*text = v.like.ReplaceAllString(*text, v.as)
		}
	}
	s.Err, _, _ = strings.Cut(s.Err, "\nUsage\n")
	if strings.HasPrefix(s.Line, "keys ") {
		s.Out = keys(s.Out)
	}
}

// keys extracts the field names from a command's output. JSON field names are sorted. Text output keeps its original order.
func keys(out string) string {
	var document any
	if json.Unmarshal([]byte(out), &document) == nil {
		if list, ok := document.([]any); ok && len(list) > 0 {
			document = list[0]
		}
		object, _ := document.(map[string]any)
		return strings.Join(slices.Sorted(maps.Keys(object)), "\n") + "\n"
	}
	out, _, _ = strings.Cut(out, "\nReplication\n") // only Warren has this section
	var names []string
	for line := range strings.SplitSeq(out, "\n") {
		name, _, _ := strings.Cut(line, ":")
		if name != "" && !strings.HasPrefix(name, " ") && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, "\n") + "\n"
}

// Write writes the step as a terminal would show it.
func (s *Step) Write(w io.Writer) error {
	var b strings.Builder
	if s.Why != "" {
		fmt.Fprintf(&b, "# %s\n", s.Why)
	}
	fmt.Fprintf(&b, "$ %s\n", s.Line)
	lines(&b, "> ", s.Out)
	lines(&b, "! ", s.Err)
	if s.Code != 0 {
		fmt.Fprintf(&b, "= %d\n", s.Code)
	}
	_, err := io.WriteString(w, b.String()+"\n")
	return err
}

func lines(b *strings.Builder, mark, text string) {
	if text == "" {
		return
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		b.WriteString(strings.TrimRight(mark+line, " ") + "\n")
	}
}

// Read reads steps that Write has written.
func Read(r io.Reader) (steps []Step, err error) {
	in := bufio.NewScanner(r)
	in.Buffer(nil, 1<<20)
	why := ""
	for in.Scan() {
		mark, rest, _ := strings.Cut(in.Text(), " ")
		switch mark {
		case "$":
			steps = append(steps, Step{Line: rest, Why: why})
			why = ""
			continue
		case "#":
			why = rest
			continue
		case "":
			continue
		}
		if len(steps) == 0 {
			return nil, errors.New("a transcript begins with a command")
		}
		s := &steps[len(steps)-1]
		switch mark {
		case ">":
			s.Out += rest + "\n"
		case "!":
			s.Err += rest + "\n"
		case "=":
			if s.Code, err = strconv.Atoi(rest); err != nil {
				return nil, fmt.Errorf("exit code of %s: %w", s.Line, err)
			}
		default:
			return nil, fmt.Errorf("a transcript has no line like %q", in.Text())
		}
	}
	return steps, in.Err()
}
