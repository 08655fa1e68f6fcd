package transcript

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

// These limits expire only in failing scenarios.
const (
	// Timeout limits one wait. It must not be longer, because some scenarios tell a short expiry from one of a minute.
	Timeout = time.Minute
	// ScenarioTimeout limits all reads and writes of a connection together, and the start of a broker.
	ScenarioTimeout = 5 * time.Minute
)

// Script is one run of a scenario.
type Script struct {
	T *testing.T
	// Prefix makes this scenario's object names unique. In arguments and in the transcript, it is written as
	// Suite.Placeholder.
	Prefix string

	placeholder string
	nodes       []*cluster.Node
	dialed      int
	lines       strings.Builder
}

// Check ends the scenario if err is not nil.
func (s *Script) Check(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// Expand replaces each Suite.Placeholder in text with this scenario's unique name prefix.
func (s *Script) Expand(text string) string { return strings.ReplaceAll(text, s.placeholder, s.Prefix) }

// Node returns the next node in round-robin order, so that consecutive connections use different nodes.
func (s *Script) Node() *cluster.Node {
	s.dialed++
	return s.nodes[s.dialed%len(s.nodes)]
}

// Notef adds a line to the transcript, with unprintable characters escaped.
func (s *Script) Notef(format string, args ...any) {
	line := strconv.Quote(strings.ReplaceAll(fmt.Sprintf(format, args...), s.Prefix, s.placeholder))
	s.lines.WriteString(strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(line[1:len(line)-1]) + "\n")
}
