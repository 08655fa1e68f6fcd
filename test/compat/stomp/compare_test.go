//go:build system

package stomp

import (
	"context"
	"flag"
	"regexp"
	"slices"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/transcript"
)

var record = flag.String("record", "", "record the transcripts of the RabbitMQ that conda-forge installed in this `directory`")

type scenario struct {
	name        string
	run         func(*script)
	differences []difference
}

type difference transcript.Difference

var variable = regexp.MustCompile(`(session-|amq\.gen-|subscription-)[\w-]{22}|(RabbitMQ/)[\d.]+|("time"\\c)\d+`)

// closes matches the responses after which RabbitMQ keeps the connection open, or has not closed it yet, and Warren closes it.
var closes = regexp.MustCompile(`(\|message:(?:Bad CONNECT|Version mismatch|Illegal command|Duplicated subscription|Server cancelled|[a-z]).*\n\w+) stays open\n`)

func TestScenarios(t *testing.T) {
	var all []transcript.Scenario
	for _, sc := range slices.Concat(connectionScenarios(), destinationScenarios(), messageScenarios(), subscriptionScenarios()) {
		next := transcript.Scenario{Name: sc.name, Run: func(s *transcript.Script) { sc.run(&script{s}) }}
		for _, d := range sc.differences {
			next.Differences = append(next.Differences, transcript.Difference(d))
		}
		all = append(all, next)
	}
	transcript.Suite{
		Name: "scenario", File: "testdata/rabbitmq-4.2.txt", Command: "make stomp-record", Record: *record != "", Placeholder: "$",
		Normalize: func(text string) string { return variable.ReplaceAllString(text, "$1$2$3*") },
		Adjust:    func(text string) string { return closes.ReplaceAllString(text, "$1 is closed\n") },
	}.Run(t, startBroker(t), all)
}

func startBroker(t *testing.T) []*cluster.Node {
	ctx, cancel := context.WithTimeout(t.Context(), transcript.ScenarioTimeout)
	defer cancel()
	return transcript.StartBroker(ctx, t, *record, "rabbitmq_management", "rabbitmq_stomp")
}
