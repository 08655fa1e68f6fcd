package scenarios

import (
	"flag"
	"os"
	"testing"

	"github.com/warrenmq/warren/test/compat/diff"
)

const recordingsFile = "testdata/rabbitmq-3.10.txt"

var record = flag.Bool("record", false, "run the scenarios on a live RabbitMQ and write its transcripts to "+recordingsFile)

func loadRecordings(t *testing.T) *diff.Recordings {
	t.Helper()
	text, err := os.ReadFile(recordingsFile)
	if err != nil {
		t.Fatal(err)
	}
	recordings, err := diff.ParseRecordings(string(text))
	if err != nil {
		t.Fatalf("%s: %v; restore the file from git and run `%s`", recordingsFile, err, diff.RecordCommand)
	}
	return recordings
}

func saveRecordings(t *testing.T, recordings *diff.Recordings) {
	t.Helper()
	recordings.Prune(All())
	if err := os.WriteFile(recordingsFile, []byte(recordings.Text()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestRecordingsMatchScenarios(t *testing.T) {
	recordings := loadRecordings(t)
	for _, name := range recordings.Missing(All()) {
		t.Errorf("scenario %q has no recording; run `%s` and commit %s", name, diff.RecordCommand, recordingsFile)
	}
	for _, name := range recordings.Prune(All()) {
		t.Errorf("recording %q has no scenario; run `%s` and commit %s", name, diff.RecordCommand, recordingsFile)
	}
}
