//go:build system

package stomp

import (
	"context"
	"flag"
	"regexp"
	"slices"
	"strings"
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

// accepted is the transcript of a successful SUBSCRIBE, after which both brokers keep the connection open. This text must be exempt from
// Suite.Adjust, which otherwise rewrites "stays open" to "is closed" because Warren closes the connection after an ERROR frame.
const accepted = "x-stream-match-unfiltered:true\na < RECEIPT|receipt-id:r||\na stays open\n"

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
		// RabbitMQ keeps the connection open after some ERROR frames. Warren closes the connection after every ERROR, as STOMP requires.
		Adjust: strings.NewReplacer(accepted, accepted, " stays open\n", " is closed\n").Replace,
	}.Run(t, startBroker(t), all)
}

func startBroker(t *testing.T) []*cluster.Node {
	ctx, cancel := context.WithTimeout(t.Context(), transcript.ScenarioTimeout)
	defer cancel()
	return transcript.StartBroker(ctx, t, *record, "rabbitmq_management", "rabbitmq_stomp")
}
