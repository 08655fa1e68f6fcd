package amqp10

import (
	"context"
	"flag"
	"log/slog"
	"regexp"
	"slices"
	"testing"

	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"

	"github.com/warrenmq/warren/test/compat/transcript"
)

var record = flag.String("record", "", "record the transcripts of the RabbitMQ that conda-forge installed in this `directory`")

type scenario struct {
	name string
	run  func(*script)
}

// generated matches the names that a broker chooses.
var generated = regexp.MustCompile(`(amq\.gen|amq\.dyn-|amq\.rabbitmq\.reply-to\.)[^\s"]+`)

func TestScenarios(t *testing.T) {
	rmq.SetSlogHandler(slog.DiscardHandler) // the client's Requester would flood the log while closing
	var all []transcript.Scenario
	for _, sc := range slices.Concat(addressScenarios(), deliveryScenarios(), streamScenarios(), conversionScenarios(), rabbitMQClientScenarios(), programScenarios()) {
		all = append(all, transcript.Scenario{Name: sc.name, Differences: differences[sc.name], Run: func(s *transcript.Script) {
			ctx, cancel := context.WithTimeout(s.T.Context(), transcript.Timeout)
			defer cancel()
			sc.run(&script{s, ctx})
		}})
	}
	for name := range differences {
		if !slices.ContainsFunc(all, func(sc transcript.Scenario) bool { return sc.Name == name }) {
			t.Errorf("differences are listed for the unknown scenario %q", name)
		}
	}
	transcript.Suite{
		Name: "scenario", File: "testdata/rabbitmq-4.2.txt", Command: "make amqp10-record", Record: *record != "", Placeholder: "$",
		Normalize: func(text string) string { return generated.ReplaceAllString(text, "$1*") },
	}.Run(t, startBroker(t), all)
}
