package provision

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/spec"
)

func TestOnlySeriousImportFailuresPreventStartup(t *testing.T) {
	incomplete := func(accepted int, lostRestriction bool) error {
		return &definitions.ImportError{ImportReport: definitions.ImportReport{FailedCount: 1, Accepted: accepted, LostRestriction: lostRestriction}}
	}
	for _, c := range []struct {
		name    string
		results []error
		stops   bool
	}{
		{"some entries failed", []error{incomplete(1, false)}, false},
		{"all entries failed", []error{incomplete(0, false)}, true},
		{"one of two files is unusable", []error{incomplete(0, false), nil}, false},
		{"a restriction failed in the only file", []error{incomplete(1, true)}, false},
		{"a restriction failed in one of two files", []error{nil, incomplete(1, true)}, true},
		{"a file is not a JSON object", []error{nil, spec.InvalidError("not an object")}, true},
	} {
		n := 0
		err := importFiles(slog.New(slog.DiscardHandler), make([]File, len(c.results)), func(File) error { n++; return c.results[n-1] })
		if (err != nil) != c.stops {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}

func TestDefinitionsSyntaxErrorIncludesFileAndPosition(t *testing.T) {
	_, err := Decode([]File{{Name: "empty"}, {Name: "a", Text: []byte("{}")}, {Name: "b", Text: []byte("{\n,")}})
	if err == nil || !strings.Contains(err.Error(), "b: invalid JSON: line 2, column 1") {
		t.Errorf("got %v", err)
	}
}
