package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/testbed"
)

func TestProofsAreListed(t *testing.T) {
	var out strings.Builder
	if err := command(t.Context(), nil, &out); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"tutorial", "failover", "restart", "minority", "bench", "idle", "garbage", "flood", "elastic", "stranger", "connections"} {
		if !strings.Contains(out.String(), "\n"+name+" ") && !strings.HasPrefix(out.String(), name+" ") {
			t.Errorf("%s is not in the list:\n%s", name, out.String())
		}
	}
}

func TestAnUnknownProofIsAnError(t *testing.T) {
	var out strings.Builder
	if err := command(t.Context(), []string{"nope", "-short"}, &out); err == nil || !strings.Contains(err.Error(), "nope") {
		t.Errorf("command: %v", err)
	}
}

func TestAllProofsRunDespiteFailuresAndSkips(t *testing.T) {
	ending := func(name string, err error) proof {
		return proof{name: name, limit: time.Hour, run: func(context.Context, *run) error { return err }}
	}
	broken := errors.New("broken")
	var out strings.Builder
	err := runAll(t.Context(), []proof{ending("a", broken), ending("b", testbed.ErrUnsupported), ending("bench", broken), ending("c", nil)}, &run{out: &out})
	if err == nil || err.Error() != "failed proofs: a" {
		t.Errorf("runAll returned %v, want only the failure of a", err)
	}
	for _, line := range []string{"proof a: FAIL broken", "proof b: SKIP " + testbed.ErrUnsupported.Error(), "proof c: ok"} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("the output lacks %q:\n%s", line, out.String())
		}
	}
}

func TestRepeatedLogLinesAreDetectedDespiteTimestamps(t *testing.T) {
	line := func(at, text string) string {
		return "time=" + at + ` level=WARN msg="refused: ` + text + `" node=x error="port ` + at + `"`
	}
	if !repeats([]string{line("1", "a"), line("2", "a")}) {
		t.Error("the same line at two times is not seen")
	}
	if repeats([]string{line("1", "a"), line("1", "b")}) {
		t.Error("two different lines are taken for one")
	}
}
