package main

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/cmd/bench"
)

func TestInterruptedBenchPrintsItsResultAndCleansUp(t *testing.T) {
	broker := coretest.New(t)
	// TestMain has put this test binary on the PATH as warren.
	cmd := exec.CommandContext(t.Context(), "warren", "bench", "--url", "amqp://"+amqptest.Serve(t, amqptest.NewConfig(broker)),
		"--queue", "q", "--rate", "1", "--duration", "1h", "--timeout", "5m", "--json")
	var out strings.Builder
	cmd.Stdout = &out
	stderr, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	progress := bufio.NewReader(stderr)
	if line, err := progress.ReadString('\n'); !strings.HasPrefix(line, "Running ") {
		t.Errorf("first line %q, %v", line, err)
	}
	for range 2 { // send the signal twice, as timeout(1) does
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Error(err)
		}
	}
	rest, _ := io.ReadAll(progress) // only for the failure message
	err = cmd.Wait()
	var result bench.Result
	if cmd.ProcessState.ExitCode() != 130 || json.Unmarshal([]byte(out.String()), &result) != nil || result.Status != "interrupted" {
		t.Errorf("%v\n%s\n%s", err, &out, rest)
	}
	if broker.Queue("/", "q") != nil {
		t.Error("the queue still exists")
	}
}
