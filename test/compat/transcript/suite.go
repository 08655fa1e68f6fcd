// Package transcript compares Warren with a reference broker by replaying scenarios.
//
// A scenario writes a transcript of its traffic. The reference broker's transcripts are stored in a file, and Warren must produce the same
// transcripts. A scenario lists and explains any expected differences.
package transcript

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// concurrency is the number of concurrent scenarios. Scenarios spend most of their time waiting.
const concurrency = 12

// Scenario is a named sequence of interactions with a broker.
type Scenario struct {
	Name        string
	Run         func(*Script)
	Differences []Difference
	// Exclusive scenarios affect the whole broker. They run one at a time, after all others.
	Exclusive bool
}

// Difference is a deliberate deviation from the reference broker. It pairs text from the reference transcript with the text expected from
// Warren.
type Difference struct{ Reason, Reference, Warren string }

// Suite holds the settings shared by a set of scenarios.
type Suite struct {
	Name        string // first part of each Script.Prefix; must be unique among suites that share a broker
	File        string // the recorded transcripts
	Command     string // command that regenerates File
	Record      bool   // write File instead of comparing with it
	Placeholder string // stands for Script.Prefix

	Normalize func(transcript string) string // optional: masks text that varies between test runs
	Adjust    func(recording string) string  // optional: applies the differences common to all scenarios
}

// Run runs each scenario as a subtest.
func (su Suite) Run(t *testing.T, nodes []*cluster.Node, all []Scenario) {
	transcripts := make([]string, len(all))
	run := func(i int) {
		t.Run(all[i].Name, func(t *testing.T) {
			s := &Script{T: t, Prefix: fmt.Sprintf("%s%d-", su.Name, i), placeholder: su.Placeholder, nodes: nodes, dialed: i}
			transcripts[i] = su.run(s, all[i])
		})
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for i, sc := range all {
		if !sc.Exclusive {
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				run(i)
			})
		}
	}
	running.Wait()
	for i, sc := range all {
		if sc.Exclusive {
			run(i)
		}
	}
	if su.Record {
		su.save(t, all, transcripts)
	}
}

func (su Suite) run(s *Script, sc Scenario) string {
	defer func() {
		if s.T.Failed() {
			s.T.Logf("transcript:\n%s", s.lines.String())
		}
	}()
	sc.Run(s)
	got := s.lines.String()
	if su.Normalize != nil {
		got = su.Normalize(got)
	}
	if !su.Record {
		compare(s.T, got, su.expected(s.T, sc))
	}
	return got
}

// expected derives Warren's expected transcript from the reference transcript.
func (su Suite) expected(t *testing.T, sc Scenario) string {
	want := su.recording(t, sc.Name)
	if want == "" {
		t.Fatalf("%q has no recording; run `%s` and commit %s", sc.Name, su.Command, su.File)
	}
	for _, d := range sc.Differences {
		if !strings.Contains(want, d.Reference) {
			t.Errorf("the difference %q does not apply: the recording lacks %q", d.Reason, d.Reference)
		}
		want = strings.ReplaceAll(want, d.Reference, d.Warren)
	}
	if su.Adjust != nil {
		want = su.Adjust(want)
	}
	return want
}

// recording returns the recorded transcript of a scenario, or "" if there is none.
func (su Suite) recording(t *testing.T, name string) string {
	text, err := os.ReadFile(su.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	_, transcript, _ := strings.Cut(string(text), "## "+name+"\n")
	if transcript, _, _ = strings.Cut(transcript, "\n\n"); transcript == "" {
		return ""
	}
	return transcript + "\n"
}

// save writes the transcripts to su.File. A scenario keeps its old recording if it failed or was excluded by -run.
func (su Suite) save(t *testing.T, all []Scenario, transcripts []string) {
	var text strings.Builder
	for i, sc := range all {
		if transcripts[i] == "" {
			transcripts[i] = su.recording(t, sc.Name)
		}
		if transcripts[i] != "" {
			fmt.Fprintf(&text, "## %s\n%s\n", sc.Name, transcripts[i])
		}
	}
	if err := os.WriteFile(su.File, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// compare reports the lines that differ between two transcripts.
func compare(t *testing.T, got, want string) {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	common := make([][]int, len(g)+1) // the length of the longest common subsequence of g[i:] and w[j:]
	for i := len(g); i >= 0; i-- {
		common[i] = make([]int, len(w)+1)
		for j := len(w) - 1; j >= 0 && i < len(g); j-- {
			if common[i][j] = max(common[i+1][j], common[i][j+1]); g[i] == w[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	for i, j := 0, 0; i < len(g) || j < len(w); {
		switch {
		case i < len(g) && j < len(w) && g[i] == w[j]:
			i, j = i+1, j+1
		case j < len(w) && (i == len(g) || common[i][j+1] >= common[i+1][j]):
			t.Errorf("line %d want: %s", i+1, w[j])
			j++
		default:
			t.Errorf("line %d  got: %s", i+1, g[i])
			i++
		}
	}
}

// CloseAfter closes a broker when the test ends, and fails the test if a node has logged an error.
func CloseAfter(t *testing.T, set *cluster.Set) {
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
}
