//go:build long

package incidents

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

// patience is how long a command may take to name a cause. It is generous, because the tests must pass on a busy machine.
const patience = 90 * time.Second

// diagnosis is the output of doctor.
type diagnosis struct {
	Verdict  string
	Findings []finding
	Unknown  []string
}

type finding struct {
	Kind, Cause, Node, VHost, Queue string
	Summary, Remedy                 string
	Evidence                        []string
	Publishers, Consumers           []client
}

type client struct{ Name string }

// search is the output of find_message.
type search struct {
	Locations []location
	Removals  []struct {
		Text string
		removal
	}
}

type location struct {
	Text, State, Queue string
	Requeues           int    `json:"requeue_count"`
	Consumer           string `json:"consumer_tag"`
	Connections        []struct {
		Name string `json:"user_provided_name"`
	}
}

type removal struct{ Action, Reason, Outcome, Queue string }

// operator runs warrenctl commands on a cluster.
type operator struct {
	*cluster.Warren
}

// run runs a command with JSON output through a node, and returns its exit code.
func (o operator) run(ctx context.Context, via *cluster.Node, result any, args ...string) (int, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, o.Opts.Binary, slices.Concat([]string{"ctl", "--data", via.Dir, "--formatter", "json"}, args)...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		return 0, err
	}
	err = json.Unmarshal(stdout.Bytes(), result)
	if err != nil {
		return 0, fmt.Errorf("%v through %s printed %q and %q: %w", args, via.Name, &stdout, &stderr, err)
	}
	return cmd.ProcessState.ExitCode(), nil
}

// doctor runs the command once, and checks that its exit code matches its verdict.
func (o operator) doctor(t *testing.T, via *cluster.Node) (diagnosis, error) {
	var d diagnosis
	code, err := o.run(t.Context(), via, &d, "doctor")
	if err == nil && code != slices.Index([]string{"healthy", "findings", "unknown"}, d.Verdict) {
		t.Errorf("doctor exited with code %d for the verdict %q", code, d.Verdict)
	}
	return d, err
}

// awaitFinding runs doctor until it reports want's kind, cause, node and queue. It passes the findings of every run to inspect.
func (o operator) awaitFinding(t *testing.T, via *cluster.Node, want finding, inspect func(finding)) finding {
	t.Helper()
	var found finding
	eventually(t, func() error {
		d, err := o.doctor(t, via)
		if err != nil {
			return err
		}
		for _, f := range d.Findings {
			inspect(f)
			if f.Kind == want.Kind && f.Cause == want.Cause && f.Node == want.Node && f.Queue == want.Queue {
				found = f
			}
		}
		if found.Kind == "" {
			return fmt.Errorf("doctor reports %+v, want %+v", d, want)
		}
		return nil
	})
	t.Logf("doctor: %s %q %s", found.Summary, found.Evidence, found.Remedy)
	if len(found.Evidence) == 0 || found.Remedy == "" {
		t.Errorf("the finding lacks evidence or a remedy: %+v", found)
	}
	return found
}

// queueFinding waits for a finding about a queue, and fails the test if doctor gives any other diagnosis for that queue.
func (o operator) queueFinding(t *testing.T, queue, kind, cause string) finding {
	t.Helper()
	return o.awaitFinding(t, o.follower(t, queue), finding{Kind: kind, Cause: cause, Queue: queue}, func(f finding) {
		if f.Queue == queue && (f.Kind != kind || f.Cause != cause) {
			t.Errorf("wrong diagnosis, want only %s: %+v", kind, f)
		}
	})
}

// awaitSearch runs find_message until it finds the message and check accepts the result.
func (o operator) awaitSearch(t *testing.T, via *cluster.Node, id string, check func(search) bool) {
	t.Helper()
	eventually(t, func() error {
		var s search
		code, err := o.run(t.Context(), via, &s, "find_message", "--message-id", id)
		if err != nil {
			return err
		}
		if code != 0 || !check(s) {
			return fmt.Errorf("find_message for %s exited with code %d and reports %+v", id, code, s)
		}
		t.Logf("find_message: %+v", s)
		return nil
	})
}

// awaitRemoval waits until find_message reports exactly one removal and no stored copy.
func (o operator) awaitRemoval(t *testing.T, via *cluster.Node, id string, want removal) {
	t.Helper()
	o.awaitSearch(t, via, id, func(s search) bool {
		return len(s.Locations) == 0 && len(s.Removals) == 1 && s.Removals[0].removal == want
	})
}

// awaitLocation waits until find_message reports exactly one stored copy, which check accepts, and no removal.
func (o operator) awaitLocation(t *testing.T, queue, id string, check func(location) bool) {
	t.Helper()
	o.awaitSearch(t, o.follower(t, queue), id, func(s search) bool {
		return len(s.Removals) == 0 && len(s.Locations) == 1 && s.Locations[0].Queue == queue && check(s.Locations[0])
	})
}

// follower returns a node that does not lead the queue.
func (o operator) follower(t *testing.T, queue string) *cluster.Node {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	leader, err := o.QueueLeader(ctx, queue)
	must(t, err)
	return o.Nodes[(slices.Index(o.Nodes, leader)+1)%len(o.Nodes)]
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(t, wait.Poll(ctx, time.Second, try))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
