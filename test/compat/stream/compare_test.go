//go:build system

package stream

import (
	"context"
	"flag"
	"slices"
	"testing"

	"github.com/warrenmq/warren/test/compat/transcript"
)

var record = flag.String("record", "", "record the transcripts of the RabbitMQ that conda-forge installed in this `directory`")

type scenario struct {
	name string
	run  func(*script)
}

func TestScenarios(t *testing.T) {
	var all []transcript.Scenario
	for _, sc := range slices.Concat(connectionScenarios, streamScenarios, publisherScenarios, subscriptionScenarios, groupScenarios, conversionScenarios) {
		all = append(all, transcript.Scenario{Name: sc.name, Run: func(s *transcript.Script) { sc.run(&script{s}) }, Differences: differences[sc.name]})
	}
	for name := range differences {
		if !slices.ContainsFunc(all, func(sc transcript.Scenario) bool { return sc.Name == name }) {
			t.Errorf("differences are listed for the unknown scenario %q", name)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), transcript.ScenarioTimeout)
	defer cancel()
	nodes := transcript.StartBroker(ctx, t, *record, "rabbitmq_management", "rabbitmq_stream")
	transcript.Suite{
		Name: "scenario", File: "testdata/rabbitmq-4.2.txt", Command: "make stream-record", Record: *record != "", Placeholder: "$",
	}.Run(t, nodes, all)
}
