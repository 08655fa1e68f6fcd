package main

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/cmd/bench"
)

// parseBench parses and validates a command line without connecting to anything.
func parseBench(args string) (benchOptions, error) {
	o, flags := benchOptions{Config: bench.DefaultConfig()}, pflag.NewFlagSet("bench", pflag.ContinueOnError)
	o.register(flags)
	if err := flags.Parse(strings.Fields(args)); err != nil {
		return o, err
	}
	if err := o.resolve(flags); err != nil {
		return o, err
	}
	return o, o.Validate()
}

func TestBenchFlags(t *testing.T) {
	t.Setenv(benchURLVariable, "amqp://e1,amqp://e2")
	for args, ok := range map[string]func(benchOptions) bool{
		"": func(o benchOptions) bool { return slices.Equal(o.URLs, []string{"amqp://e1", "amqp://e2"}) },
		"-H amqp://u:a,b@n1,amqp://n2 -H amqp://n3": func(o benchOptions) bool {
			return slices.Equal(o.URLs, []string{"amqp://u:a,b@n1", "amqp://n2", "amqp://n3"})
		},
		"-z 1.5 --warmup 2m": func(o benchOptions) bool { return o.Duration == 1500*time.Millisecond && o.Warmup == 2*time.Minute },
		"-C 5":               func(o benchOptions) bool { return o.Count == 5 && o.Duration == 0 },
		"-C 5 -z 3":          func(o benchOptions) bool { return o.Duration == 3*time.Second },
		"-u a,b -u c":        func(o benchOptions) bool { return slices.Equal(o.QueueNames, []string{"a,b", "c"}) },
	} {
		if o, err := parseBench(args); err != nil || !ok(o) {
			t.Errorf("bench %s: %+v, %v", args, o, err)
		}
	}
	for args, want := range map[string]string{
		"-z soon": "use a number of seconds", "-z 1e99": "use a number of seconds", "-a -q 1": "no effect",
		"-u a --queues 2": "cannot be combined", "--cert c.pem": "both --cert and --key", "--cacert bench.go": "contains no certificate",
	} {
		if _, err := parseBench(args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("bench %s: got %v, want %q", args, err, want)
		}
	}
}

func TestBenchHelpHasEveryFlagAndItsDefault(t *testing.T) {
	help := helpText(t, "bench", "--help")
	benchCommand().Flags().VisitAll(func(f *pflag.Flag) {
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		entry := regexp.MustCompile(`(?m)^ +(--cert, )?` + name + `[ ,].*(\n {20}.*)?`).FindString(help)
		if hasDefault := !slices.Contains([]string{"", "0", "false"}, f.DefValue) && f.DefValue[0] != '['; entry == "" ||
			(hasDefault && !strings.Contains(entry, "(default: "+f.DefValue)) {
			t.Errorf("%s with the default %q is described as %q", name, f.DefValue, entry)
		}
	})
}

func TestBenchPrintsOnlyJSONToStandardOutput(t *testing.T) {
	url := "amqp://" + amqptest.Serve(t, amqptest.NewConfig(coretest.New(t)))
	var out, progress strings.Builder
	cmd := command()
	cmd.SetArgs([]string{"bench", "--url", url, "--count", "3", "--timeout", "5m", "--json"})
	cmd.SetOut(&out)
	cmd.SetErr(&progress)
	var result bench.Result
	if err := cmd.Execute(); err != nil || json.Unmarshal([]byte(out.String()), &result) != nil || result.Messages.Consumed != 3 || progress.Len() == 0 {
		t.Errorf("%v\n%s\n%s", err, &out, &progress)
	}
	if _, err := run("bench", "--url", url, "amqp://user:s3cret@host"); err == nil || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("with a URL as an argument: %v", err)
	}
}

func TestBenchFlagErrorsPointToTheHelp(t *testing.T) {
	for flag, want := range map[string]string{"--size=1k": `invalid argument "1k" for "-s, --size"`, "--qos=1": "unknown flag: --qos"} {
		_, err := run("bench", flag)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "warren bench --help") || strings.Contains(err.Error(), "strconv") {
			t.Errorf("bench %s: %v", flag, err)
		}
	}
}
