package bench

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/node/nodetest"
)

func TestStreamProtocolPublishesConsumesAndReplays(t *testing.T) {
	cluster := nodetest.Start(t, nodetest.WithNodes(1), nodetest.WithStreamProtocol())
	cfg := DefaultConfig()
	cfg.URLs = []string{"rabbitmq-stream://" + cluster.Nodes[0].StreamAddr}
	cfg.Queues, cfg.QueueNames, cfg.KeepQueues = 0, []string{"events"}, true
	cfg.Consumers, cfg.Count, cfg.Duration, cfg.BatchSize = 2, 1000, 0, 7
	result, err := Run(t.Context(), cfg, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if want := (Messages{Sent: 1000, Confirmed: 1000, Consumed: 2000}); result.Messages != want || result.EndToEndLatency.Samples != 2000 {
		t.Errorf("got %+v with %d latencies, want %+v", result.Messages, result.EndToEndLatency.Samples, want)
	}
	cfg.Publishers, cfg.Consumers, cfg.Count, cfg.Replay = 0, 1, 999, true
	if result, err = Run(t.Context(), cfg, io.Discard); err != nil || result.Messages.Consumed != 999 {
		t.Errorf("replay: %+v, %v", result, err)
	}
	cfg.QueueNames, cfg.Duration = []string{"evnets"}, time.Second
	if _, err = Run(t.Context(), cfg, io.Discard); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("replay of a missing stream: %v", err)
	}
	cfg.URLs = []string{"rabbitmq-stream://" + cluster.Nodes[0].AMQPAddr}
	if _, err = Run(t.Context(), cfg, io.Discard); err == nil || !strings.Contains(err.Error(), "check the port") {
		t.Errorf("AMQP port: %v", err)
	}
	cfg.URLs = []string{"rabbitmq-stream://guest:secret@" + cluster.Nodes[0].StreamAddr}
	if _, err = Run(t.Context(), cfg, io.Discard); err == nil || strings.Contains(err.Error(), "secret") || !strings.Contains(err.Error(), "check the user") {
		t.Errorf("wrong password: %v", err)
	}
}

func TestStreamProtocolRefusesSettingsThatItCannotUse(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"mix":             func(c *Config) { c.URLs = append(c.URLs, "amqp://n2") },
		"--confirm 0":     func(c *Config) { c.ConfirmWindow = 0 },
		"--autoack":       func(c *Config) { c.AutoAck = true },
		"--publishers 0":  func(c *Config) { c.Replay = true },
		"multiples of 2":  func(c *Config) { c.Queues = 2 },
		"--batch-size -1": func(c *Config) { c.BatchSize = -1 },
		"need the stream": func(c *Config) { c.URLs, c.BatchSize = []string{"amqp://n1"}, 5 },
	} {
		cfg := DefaultConfig()
		cfg.URLs = []string{"rabbitmq-stream://n1"}
		change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
