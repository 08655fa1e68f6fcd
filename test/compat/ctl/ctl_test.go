//go:build system

package ctl

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/ctl"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

var update = flag.Bool("update", false, "write what Warren says now to testdata/differences")

func TestCommandOutputMatchesRabbitMQ(t *testing.T) {
	recorded, expected := read(t, "rabbitmq-3.10"), read(t, "differences")
	n := live.Start(t, node.Config{}, "NODE")[0]
	conn, err := Prepare(t.Context(), n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var differences strings.Builder
	for _, theirs := range recorded {
		ours := run(t, n.Dir, theirs.Line)
		i := slices.IndexFunc(expected, func(s Step) bool { return s.Line == theirs.Line })
		switch {
		case same(&ours, &theirs):
			if i >= 0 && !*update {
				t.Errorf("%s: no longer differs; take it out of testdata/differences", theirs.Line)
			}
			continue
		case i >= 0:
			ours.Why = expected[i].Why
		}
		if err := ours.Write(&differences); err != nil {
			t.Fatal(err)
		}
		if !*update && (i < 0 || !same(&ours, &expected[i]) || ours.Why == "") {
			t.Errorf("%s\n%s\nwhere RabbitMQ says\n%s", theirs.Line, show(t, ours), show(t, theirs))
		}
	}
	if *update {
		if err := os.WriteFile(filepath.Join("testdata", "differences"), []byte(differences.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func read(t *testing.T, name string) []Step {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	steps, err := Read(f)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return steps
}

// run runs a step against the node with data directory dir.
func run(t *testing.T, dir, line string) Step {
	t.Helper()
	s := Step{Line: line}
	args := s.Args()
	var out, errs strings.Builder
	t.Setenv("WARREN_DATA", dir)
	tool := ctl.Tool{Program: args[0], Version: "test", In: strings.NewReader(""), Out: &out, Err: &errs}
	s.Code = tool.Run(t.Context(), args[1:])
	s.Out, s.Err = out.String(), errs.String()
	s.Settle("NODE")
	return s
}

// same compares the output of two steps. It ignores line order, because RabbitMQ's lists are unsorted.
func same(a, b *Step) bool {
	return a.Code == b.Code && slices.Equal(sorted(a.Out), sorted(b.Out)) && slices.Equal(sorted(a.Err), sorted(b.Err))
}

func sorted(text string) []string {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		if line = strings.TrimRight(strings.TrimPrefix(line, ","), " \t"); line != "" {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

func show(t *testing.T, s Step) string {
	t.Helper()
	var b strings.Builder
	if err := s.Write(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}
