package lists

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/ctl"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/internal/wait"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/ports"
)

func runTool(ctx context.Context, tool string, args ...string) (stdout, stderr string, ok bool) {
	var out, errs strings.Builder
	code := (&ctl.Tool{Program: tool, In: strings.NewReader(""), Out: &out, Err: &errs}).Run(ctx, args)
	return out.String(), errs.String(), code == 0
}

func startWarren(t *testing.T) *broker {
	free, err := ports.Addresses(2)
	must(t, err)
	cfg := node.Config{Metrics: free[0]}
	cfg.Protocols.Stream.Listen = free[1]
	n := live.Start(t, cfg, "n1")[0]
	return &broker{n.AMQP, n.HTTP, free[1], free[0], func(tool string, args ...string) (string, string, bool) {
		return runTool(t.Context(), tool, append([]string{"--data", n.Dir}, args...)...)
	}}
}

// compare returns an error for each recorded line that Warren lacks without a reason, and for each reason that no line needs.
// In testdata/omitted-NAME.txt, a reason is followed by indented patterns, each of which must match a whole line.
func compare(t *testing.T, name string, have []string) (errs []string) {
	recorded := readLines(t, "rabbitmq-"+name+".txt")
	if len(recorded) < 10 {
		t.Fatalf("the recording of the %s has only %d lines", name, len(recorded))
	}
	missing := slices.DeleteFunc(recorded, func(line string) bool { return slices.Contains(have, line) })
	reason := ""
	for _, line := range readLines(t, "omitted-"+name+".txt") {
		text, indented := strings.CutPrefix(line, "\t")
		if !indented {
			reason = line
			continue
		}
		before := len(missing)
		if missing = slices.DeleteFunc(missing, regexp.MustCompile("^(?:"+text+")$").MatchString); reason == "" || len(missing) == before {
			errs = append(errs, fmt.Sprintf("the omission %q has no reason, or is not needed", text))
		}
	}
	for _, line := range missing {
		errs = append(errs, fmt.Sprintf("Warren lacks %q; add it, or give the reason in testdata/omitted-%s.txt", line, name))
	}
	return errs
}

func check(t *testing.T, name string, have []string) {
	for _, text := range compare(t, name, have) {
		t.Error(text)
	}
}

func TestEachToolHasRabbitMQsCommands(t *testing.T) {
	var have []string
	for _, line := range readLines(t, "rabbitmq-commands.txt") {
		tool, command, _ := strings.Cut(line, " ")
		if usage, _, ok := runTool(t.Context(), tool, "help", command); ok && strings.Contains(usage, command) {
			have = append(have, line)
		}
	}
	check(t, "commands", have)
}

func TestFeatureFlagsAreRabbitMQs(t *testing.T) {
	t.Parallel()
	b := startWarren(t)
	have := b.featureFlags(t)
	check(t, "feature-flags", have)
	for _, name := range have {
		b.output(t, "rabbitmqctl", "enable_feature_flag", name)
	}
}

func TestMetricsHaveRabbitMQsNames(t *testing.T) {
	t.Parallel()
	b := startWarren(t)
	b.createObjects(t)
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	must(t, wait.Poll(ctx, 100*time.Millisecond, func() error { // the links start in the background
		if errs := compare(t, "metrics", b.metricNames(t)); len(errs) > 0 {
			return fmt.Errorf("%s", strings.Join(errs, "\n"))
		}
		return nil
	}))
}

func TestStandardErrorIsEmptyWhereRabbitMQsIs(t *testing.T) {
	t.Parallel()
	check(t, "quiet", startWarren(t).quietCommands(t))
}
