package stomp

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

const recordingsFile = "testdata/rabbitmq-4.2.txt"

var record = flag.String("record", "", "record the transcripts of the RabbitMQ that conda-forge installed in this `directory`")

type scenario struct {
	name        string
	run         func(*script)
	differences []difference
}

// difference is an intended one: where RabbitMQ's transcript has one text, Warren's has the other.
type difference struct{ reason, rabbitMQ, warren string }

// expected turns RabbitMQ's transcript into the one that Warren must produce.
func (sc scenario) expected(t *testing.T, transcript string) string {
	for _, d := range sc.differences {
		if !strings.Contains(transcript, d.rabbitMQ) {
			t.Errorf("the difference %q does not apply: the recording lacks %q", d.reason, d.rabbitMQ)
		}
		transcript = strings.ReplaceAll(transcript, d.rabbitMQ, d.warren)
	}
	// STOMP requires the server to close the connection after every ERROR.
	return strings.ReplaceAll(transcript, " stays open\n", " is closed\n")
}

func TestScenarios(t *testing.T) {
	all := slices.Concat(connectionScenarios(), destinationScenarios(), messageScenarios(), subscriptionScenarios())
	nodes := startBroker(t)
	transcripts := make([]string, len(all))
	var running sync.WaitGroup
	slots := make(chan struct{}, 8) // scenarios mostly wait
	for i, sc := range all {
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(sc.name, func(t *testing.T) {
				s := &script{t: t, nodes: nodes, prefix: fmt.Sprintf("scenario%d-", i), dialed: i}
				defer func() {
					if t.Failed() {
						t.Logf("transcript:\n%s", s.transcript())
					}
				}()
				sc.run(s)
				if transcripts[i] = s.transcript(); *record == "" {
					compare(t, transcripts[i], sc.expected(t, recording(t, sc.name)))
				}
			})
		})
	}
	running.Wait()
	if *record == "" || t.Failed() {
		return
	}
	var text strings.Builder
	for i, sc := range all {
		if transcripts[i] == "" { // not selected by -run
			transcripts[i] = recording(t, sc.name)
		}
		fmt.Fprintf(&text, "## %s\n%s\n", sc.name, transcripts[i])
	}
	if err := os.WriteFile(recordingsFile, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func recording(t *testing.T, name string) string {
	text, err := os.ReadFile(recordingsFile)
	if err != nil {
		t.Fatal(err)
	}
	_, transcript, ok := strings.Cut(string(text), "## "+name+"\n")
	if !ok {
		t.Fatalf("%q has no recording; run `make stomp-record` and commit %s", name, recordingsFile)
	}
	transcript, _, _ = strings.Cut(transcript, "\n\n")
	return transcript + "\n"
}

func compare(t *testing.T, got, want string) {
	gotLines, wantLines := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Errorf("line %d\n got: %s\nwant: %s", i+1, gotLines[i], wantLines[i])
		}
	}
}

func startBroker(t *testing.T) []*cluster.Node {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var set *cluster.Set
	if *record != "" {
		var err error
		options := cluster.RabbitMQOptions{Size: 1, Prefix: *record, Plugins: []string{"rabbitmq_management", "rabbitmq_stomp"}}
		if set, err = cluster.RunRabbitMQWith(ctx, options); err != nil {
			t.Fatal(err)
		}
	} else {
		w, err := cluster.Run(ctx, cluster.Options{Protocols: true})
		if err != nil {
			t.Fatal(err)
		}
		set = &w.Set
	}
	t.Cleanup(func() {
		for _, n := range set.Nodes {
			for _, line := range slices.Concat(n.Log.Matching(0, "panic"), n.Log.Matching(0, "level=ERROR")) {
				t.Errorf("%s: %s", n.Name, line)
			}
		}
		if err := set.Close(); err != nil {
			t.Error(err)
		}
	})
	return set.Nodes
}
