package definitions

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// Package management tests export/import round trips and the import of real RabbitMQ files.

// store is a fake cluster with the default virtual host. It discards imported users.
type store struct {
	Users // nil, so an unexpected method call panics

	mu  sync.Mutex
	top *topology.Topology
	err error // makes Apply fail
}

func (s *store) View(view func(*topology.Topology)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	view(s.top)
}

func (s *store) Apply(_ context.Context, c topology.Command) (topology.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return topology.Result{}, s.err
	}
	return s.top.Apply(c)
}

func (s *store) User(name string) (auth.User, bool)       { return auth.User{Name: name}, true }
func (s *store) PutUser(context.Context, auth.User) error { return nil }
func (s *store) UserLimits(string) map[string]int64       { return nil }

func config(s *store, vhost string) Config {
	return Config{Topology: s, Users: s, VHost: vhost, Logger: slog.New(slog.DiscardHandler), Audit: func(string, ...any) {}}
}

// importInto imports a file into a new cluster, and returns the report.
func importInto(t *testing.T, vhost, file string) ImportReport {
	t.Helper()
	report, err := Import(t.Context(), config(&store{top: topology.New()}, vhost), []byte(file))
	if _, incomplete := errors.AsType[*ImportError](err); incomplete != (report.FailedCount > 0) || (!incomplete && err != nil) {
		t.Fatalf("%d entries failed, and the error is %v", report.FailedCount, err)
	}
	return report
}

// wantNotes checks that notes[i] contains want[i] for each i.
func wantNotes(t *testing.T, notes []ImportNote, want ...string) {
	t.Helper()
	if !slices.EqualFunc(notes, want, func(n ImportNote, text string) bool { return strings.Contains(n.String(), text) }) {
		t.Errorf("got notes %q, want %q", notes, want)
	}
}

func TestUnknownFieldsAreReported(t *testing.T) {
	report := importInto(t, "", `{"queues":[{"vhost":"/","name":"a","argumnets":{"x-max-length":5}},{"vhost":"/","name":"b","arguments":{}}]}`)
	wantNotes(t, report.Failed)
	wantNotes(t, report.Warnings, `queue "a" in vhost "/": unknown field "argumnets" is ignored; the known fields are name, `)
}

func TestImportErrorsNameTheMissingField(t *testing.T) {
	report := importInto(t, "", `{"users":[{"name":"u","tags":""}],"permissions":[{"user":"u","vhost":"/","configure":"","write":""}],
		"policies":[{"vhost":"/","name":"p","definition":{"max-length":1}}]}`)
	wantNotes(t, report.Failed, `the required field "read" is missing`, `the required field "pattern" is missing`)
}

func TestUnusablePasswordHashIsReported(t *testing.T) {
	report := importInto(t, "", `{"users":[{"name":"u","tags":"","password_hash":"c2FsdPZ74g4rxkiIODsozJoil3c="}]}`)
	wantNotes(t, report.Warnings, `user "u": no password matches this hash: it has 20 bytes`)
}

func TestIgnoredSectionsAreReported(t *testing.T) {
	report := importInto(t, "/", `{"users":[{"name":"u","tags":""}],"queue":[{"name":"q"}]}`)
	wantNotes(t, report.Warnings, "queue: ignored", "users: ignored")
	report = importInto(t, "", `{"error":"not_authorized"}`)
	wantNotes(t, report.Warnings, "contains no definitions")
}

func TestImportReportListsALimitedNumberOfFailures(t *testing.T) {
	report := importInto(t, "", `{"queues":[1`+strings.Repeat(",1", maxImportNotes)+`]}`)
	if len(report.Failed) != maxImportNotes || report.FailedCount != maxImportNotes+1 {
		t.Errorf("%d of %d failures are listed", len(report.Failed), report.FailedCount)
	}
}

func TestClusterErrorStopsTheImport(t *testing.T) {
	s := &store{top: topology.New(), err: errors.New("no leader")}
	report, err := Import(t.Context(), config(s, "/"), []byte(`{"exchanges":[{"name":"x"}],"queues":[{"name":"q"}]}`))
	if !errors.Is(err, s.err) || !strings.Contains(err.Error(), `exchange "x"`) || report.Entries["queues"] != 0 {
		t.Errorf("got error %v after reading %v", err, report.Entries)
	}
}
