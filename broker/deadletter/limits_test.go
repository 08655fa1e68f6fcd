package deadletter

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func numberedHeaders(n int) wire.Table {
	headers := wire.Table{}
	for i := range n {
		headers[fmt.Sprint(i)] = int32(i)
	}
	return headers
}

func TestRepeatedDeadLetteringKeepsEveryHeader(t *testing.T) {
	for _, n := range []int{1017, 1018, 1020, wire.TableEntriesMax} {
		sent := numberedHeaders(n)
		m := queue.Message{TTL: queue.NoTTL, Properties: encodeProperties(t, wire.Properties{Headers: sent})}
		for death := range maxDeaths + 1 {
			m = write(t, queue.Settings{Name: fmt.Sprint("q", death), DeadLetters: true}, queue.Rejected, died, m).Message
		}
		got := message.Stored(m.Properties).Headers() // the headers used for routing
		if deaths, _ := got["x-death"].([]any); len(got) != n+7 || len(deaths) != maxDeaths || got["x-first-death-queue"] != "q0" {
			t.Fatalf("%d headers became %d, with %d deaths, the first in %v", n, len(got), len(deaths), got["x-first-death-queue"])
		}
		for name, want := range sent {
			if got[name] != want {
				t.Fatalf("header %s of %d is %v, want %v", name, n, got[name], want)
			}
		}
	}
}

// An x-death entry lists the routing key and all CC keys, so a full CC header exceeds the array size limit by one.
func TestMaximumSizeCCHeaderSurvivesDeadLettering(t *testing.T) {
	cc := slices.Repeat([]any{"k"}, wire.ArrayEntriesMax)
	m := queue.Message{TTL: queue.NoTTL, Properties: encodeProperties(t, wire.Properties{Headers: wire.Table{"CC": cc}})}
	for range 2 {
		l := write(t, queue.Settings{Name: "q", DeadLetters: true}, queue.Rejected, died, m)
		if m = l.Message; len(l.Keys) != len(cc) {
			t.Fatalf("%d keys, want %d", len(l.Keys), len(cc))
		}
	}
}

// A level 1 node cannot decode more than 1,024 headers, so it would drop such a message when dead-lettering it again.
func TestDeadLetterWithOver1024HeadersRequiresClusterLevel2(t *testing.T) {
	tests := []struct {
		headers int
		level   uint64
		sent    bool
	}{{1017, level.First, true}, {1018, level.First, false}, {1018, level.Second, true}}
	for _, test := range tests {
		d, p := expired, &fakePublisher{}
		d.Message.Properties = encodeProperties(t, wire.Properties{Headers: numberedHeaders(test.headers)})
		heard := routed(t, &fakeRoutes{queues: []queue.ID{2}}, p, letters, d, 0, func(c *Config) {
			c.Level = func() uint64 { return test.level }
		})
		if len(heard) != 1 || (heard[0] == nil) != test.sent || (len(p.got) == 1) != test.sent {
			t.Errorf("%+v: %d published, done heard %v", test, len(p.got), heard)
		}
	}
}

// publisherHeaders returns the encoded headers that must survive dead-lettering. For a repeated name, it returns the first value.
func publisherHeaders(t *testing.T, properties []byte, dropsCC bool) map[string]string {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		t.Fatalf("% x: %v", properties, err)
	}
	headers := map[string]string{}
	for _, e := range slices.Backward(p.Headers) {
		owned := e.Key == xDeath || strings.HasPrefix(e.Key, "x-first-death-") || strings.HasPrefix(e.Key, "x-last-death-")
		if !owned && !(dropsCC && e.Key == "CC") {
			headers[e.Key] = string(e.Value)
		}
	}
	return headers
}
