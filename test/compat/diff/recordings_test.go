package diff

import (
	"slices"
	"strings"
	"testing"
)

func parseRecordings(t *testing.T, text string) *Recordings {
	t.Helper()
	r, err := ParseRecordings(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRecordingsPreserveEveryLine(t *testing.T) {
	lines := []string{"c1 connects", "", "## heading", `"quoted"`, "two\nlines", "trailing ", "\xff\x00", "grün"}
	r := parseRecordings(t, "")
	r.set("A1/x [classic]", lines)
	if got := parseRecordings(t, r.Text()).get("A1/x [classic]"); !slices.Equal(got, lines) {
		t.Errorf("got %q, want %q", got, lines)
	}
}

func TestMalformedRecordingsAreRejected(t *testing.T) {
	for _, text := range []string{"line\n", "## a\nx\n## a\ny\n", "## a\n\"unterminated\n"} {
		if _, err := ParseRecordings(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestMissingAndUnusedRecordingsAreReported(t *testing.T) {
	scenarios := []Scenario{
		{Name: "A1/x", Kinds: []Kind{Classic, Transient, RealQuorum}},
		{Name: "A2/not run on RabbitMQ", Want: "line"},
	}
	r := parseRecordings(t, "## A1/x [classic]\nline\n## A3/removed [classic]\nline\n")
	if got, want := r.Missing(scenarios), []string{"A1/x [real quorum]"}; !slices.Equal(got, want) {
		t.Errorf("Missing() = %q, want %q", got, want)
	}
	if got, want := r.Prune(scenarios), []string{"A3/removed [classic]"}; !slices.Equal(got, want) {
		t.Errorf("Prune() = %q, want %q", got, want)
	}
}

func TestReplayComparesWithTheRecording(t *testing.T) {
	r := NewRunner(nil, &Broker{})
	r.Recordings = parseRecordings(t, "## A1/same [classic]\nline\n## A1/different [classic]\nanother line\n")
	for name, wantFailure := range map[string]bool{"A1/same": false, "A1/different": true, "A1/not recorded": true} {
		failures := r.Try(t.Context(), &Scenario{Name: name, Run: func(s *S) { s.Record("line") }})
		if (len(failures) > 0) != wantFailure || (wantFailure && !strings.Contains(failures[0].Text, RecordCommand)) {
			t.Errorf("%s: failures %+v, want a failure with the remedy: %v", name, failures, wantFailure)
		}
	}
}
