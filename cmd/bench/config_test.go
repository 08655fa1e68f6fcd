package bench

import (
	"crypto/tls"
	"math"
	"strings"
	"testing"
)

func TestValidationErrorsIncludeFlagName(t *testing.T) {
	named := func(c *Config, names ...string) { c.Queues, c.QueueNames = 0, names }
	for want, change := range map[string]func(*Config){
		"--publishers -1 is out of range":  func(c *Config) { c.Publishers = -1 },
		"--consumers 10001 is out":         func(c *Config) { c.Consumers = clientsMax + 1 },
		"--size 2147483647 is out":         func(c *Config) { c.SizeBytes = math.MaxInt32 },
		"--prefetch 65536 is out":          func(c *Config) { c.Prefetch = 65536 },
		"--multi-ack-every 0 is out":       func(c *Config) { c.AckEvery = 0 },
		"--rate NaN is out":                func(c *Config) { c.Rate = math.NaN() },
		"--rate +Inf is out":               func(c *Config) { c.Rate = math.Inf(1) },
		"--duration -1ns is out":           func(c *Config) { c.Duration = -1 },
		"--timeout 0s is out":              func(c *Config) { c.Timeout = 0 },
		"--queues 0 is out":                func(c *Config) { c.Queues = 0 },
		`--queue-type "lazy" is unknown`:   func(c *Config) { c.QueueType = "lazy" },
		"cannot be combined":               func(c *Config) { c.QueueNames = []string{"a"} },
		"a name of 0 bytes":                func(c *Config) { named(c, "") },
		"a name of 256 bytes":              func(c *Config) { named(c, strings.Repeat("q", 256)) },
		`--queue "a" is repeated`:          func(c *Config) { named(c, "a", "b", "a") },
		"are both 0":                       func(c *Config) { c.Publishers, c.Consumers = 0, 0 },
		"name a queue with --queue":        func(c *Config) { c.Publishers = 0 },
		"remove --rate":                    func(c *Config) { named(c, "a"); c.Publishers, c.Rate = 0, 1 },
		"would remove more than --count":   func(c *Config) { named(c, "a"); c.Publishers, c.Count, c.AutoAck = 0, 1, true },
		"unconfirmed messages; lower":      func(c *Config) { c.Publishers, c.ConfirmWindow = 10_000, 10_000 },
		"MiB of buffers":                   func(c *Config) { c.Publishers, c.SizeBytes = 1000, 16<<20 },
		"remove --multi-ack-every":         func(c *Config) { c.AutoAck, c.AckEvery = true, 2 },
		"stream consumers need":            func(c *Config) { c.QueueType, c.Prefetch = "stream", 0 },
		"no URL uses TLS":                  func(c *Config) { c.TLS = new(tls.Config) },
		"URL 2 of 2 is invalid: no host; ": func(c *Config) { c.URLs = []string{"amqp://a", "amqp://"} },
	} {
		cfg := DefaultConfig()
		change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestParseEndpoint(t *testing.T) {
	for raw, want := range map[string]string{
		"amqp://h":                             "amqp://guest@h:5672/%2F guest",
		"amqps://h/":                           "amqps://guest@h:5671/%2F guest",
		"amqp://u:p%2F@[::1]:1/%2F":            "amqp://u@[::1]:1/%2F p/",
		"amqp://:token@h/team%40a%2Fb1":        "amqp://@h:5672/team@a%2Fb1 token",
		"amqp://u@h/a/b":                       "amqp://u@h:5672/a%2Fb ",
		"amqp://u:p^|@h:1/team@eu?heartbeat=1": "amqp://u@h:1/team@eu p^|",
		"amqp://u:4242/x@h":                    "amqp://(hidden) guest",
		"amqp://u:4242#x@h":                    "amqp://(hidden) guest",
		"amqp://u:4242?x@h":                    "amqp://(hidden) guest",
		"amqp://u:4242/x y@h":                  "amqp://(hidden) guest",
	} {
		e, err := parseEndpoint(raw)
		if got := e.String() + " " + e.uri.Login().Password; got != want || err != nil {
			t.Errorf("parseEndpoint(%q) = %q, %v; want %q", raw, got, err, want)
		}
	}
}

func TestMalformedURLsDoNotRevealThePassword(t *testing.T) {
	for _, raw := range []string{
		"u:4242@h", "http://u:4242@h", "amqp://u:4242x/x@h", "amqp://u:4242%zz@h",
		"amqp://u:4242@h:port", "amqp://u:4242@h:70000", "amqp://u:4242@h1,h2", "amqps://u:4242@h?verfy=verify_peer",
	} {
		if e, err := parseEndpoint(raw); err == nil || strings.Contains(err.Error(), "4242") {
			t.Errorf("parseEndpoint(%q) = %v, %v", raw, e, err)
		}
	}
}

func TestQueueAssignmentLeavesNoQueueOrClientUnused(t *testing.T) {
	for clients, want := range map[int]string{1: "abc", 2: "ac b", 3: "a b c", 5: "a b c a b"} {
		var got []string
		for i := range clients {
			got = append(got, strings.Join(share([]string{"a", "b", "c"}, i, clients), ""))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%d clients get %q, want %q", clients, got, want)
		}
	}
}
