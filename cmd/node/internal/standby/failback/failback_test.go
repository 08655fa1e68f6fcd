package failback

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const recoveryPoint = 100 // in Unix seconds

// scene is a fenced cluster with one unreplicated message, and its new primary.
type scene struct {
	*loopback
	fenced   loopback
	mark     func([]byte) []byte
	own      *mqttstate.Retained // the fenced cluster's retained message
	memory   *budget.Budget
	reserved uint64 // when the new primary's definitions were read

	state      restore.State // of the new primary's queue
	afterLoad  func()
	rejoined   bool
	hasChanged bool
}

func newScene() *scene {
	r, l := newRemote()
	s := &scene{loopback: l, fenced: loopback{primary: *r.fenced}, mark: standby.MarkUnreplicated, state: restore.Empty, afterLoad: func() {}}
	l.primary.Promotion = pair.Promotion{Forced: true, FromStandby: true, RecoveryPoint: time.Unix(recoveryPoint, 0)}
	l.api, l.retained, s.memory = s.servePrimary, make(map[string]*mqttstate.Retained), budget.New(1<<30)
	return s
}

func retained(payload string, at int64) *mqttstate.Retained {
	return &mqttstate.Retained{Message: mqttstate.Message{Topic: "t", Payload: []byte(payload)}, Stored: time.Unix(at, 0)}
}

func (s *scene) servePrimary(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	report := restore.Report{Format: backup.Version2}
	switch r.URL.RequestURI() {
	case exportPath:
		s.reserved = s.memory.Traffic()
		fallthrough
	case "/api/standby":
		_, _ = io.WriteString(w, "{}")
		return
	case checkPath:
	case beginPath:
		s.state, s.hasChanged = restore.Partial, true
	case messagesPath:
		s.state, report.Retained.Kept = restore.Complete, uint64(len(s.retained))
		defer s.afterLoad()
	default:
		_, _ = io.WriteString(w, "[]")
		return
	}
	report.Queues = []restore.Status{{Name: restore.Name{VHost: "/", Name: "q"}, State: s.state}}
	_ = json.NewEncoder(w).Encode(report)
}

func (s *scene) serveBackup(out http.ResponseWriter, _ *http.Request) {
	w, err := backup.NewWriterVersion(out, backup.Header{Definitions: s.mark([]byte("{}"))}, backup.Version2)
	if err != nil {
		return
	}
	// The fail-back notices any error.
	_ = w.Write(&backup.Queue{VHost: "/", Name: "q", Kind: backup.KindQueue, NextSeq: 2, Queued: 1})
	_ = w.Write(&backup.Message{Message: queue.Message{TTL: queue.NoTTL}, State: backup.Queued, Seq: 1})
	if s.own != nil {
		_ = w.Write(&backup.Retained{VHost: "/", Retained: *s.own})
	}
	_ = w.Close()
}

func (*scene) Status(context.Context) (standby.Status, error) { return standby.Status{}, nil }

func (s *scene) Rejoin(context.Context, pair.State, string, string) (standby.Status, error) {
	s.rejoined = true
	return standby.Status{}, nil
}

func (s *scene) failBack(t *testing.T, request standby.FailbackRequest) (standby.Failback, error) {
	c := Command{
		Store: &s.fenced, Roles: s, Caller: s.loopback, API: http.HandlerFunc(s.serveBackup), Memory: s.memory,
		NonDurable: func(context.Context) uint64 { return 0 }, Logger: slog.New(slog.DiscardHandler),
	}
	return c.Failback(t.Context(), request, "")
}

// expectRefusal checks that the fail-back keeps the fenced cluster's data without consent, and replaces it with consent.
func (s *scene) expectRefusal(t *testing.T, without standby.FailbackRequest, want string, with standby.FailbackRequest) {
	t.Helper()
	if _, err := s.failBack(t, without); !errors.Is(err, standby.ErrConflict) || !strings.Contains(err.Error(), want) || s.rejoined {
		t.Errorf("got %v, want %q; rejoined: %t", err, want, s.rejoined)
	}
	if _, err := s.failBack(t, with); err != nil || !s.rejoined {
		t.Errorf("with consent: %v", err)
	}
}

func TestWholeQueuesNeedConsent(t *testing.T) {
	s := newScene()
	s.mark = standby.MarkWholeQueues
	if preview, err := s.failBack(t, standby.FailbackRequest{DryRun: true}); err != nil || !preview.WholeQueues {
		t.Errorf("the preview is %+v, %v", preview, err)
	}
	if _, err := s.failBack(t, standby.FailbackRequest{}); err == nil || s.hasChanged {
		t.Errorf("got %v; changed: %t", err, s.hasChanged)
	}
	s.expectRefusal(t, standby.FailbackRequest{AcceptLoss: true}, "--accept-duplicates", standby.FailbackRequest{AcceptDuplicates: true})
}

func TestARetainedMessageThatNeverCrossesIsALoss(t *testing.T) {
	const before, after = recoveryPoint - 5, recoveryPoint + 5
	for name, c := range map[string]struct {
		own, primarys *mqttstate.Retained
		want          string
	}{
		"missing":                    {retained("a", after), nil, ""},
		"equal":                      {retained("a", after), retained("a", before), ""},
		"changed by the new primary": {retained("a", before), retained("b", after), ""},
		"changed by the old primary": {retained("b", after), retained("a", before), "an older one"},
		"changed with a slow clock":  {retained("b", before), retained("a", before-1), "an older one"},
		"changed by both":            {retained("b", after), retained("c", after+1), "a newer one"},
	} {
		s := newScene()
		s.own, s.retained["t"] = c.own, c.primarys
		preview, err := s.failBack(t, standby.FailbackRequest{DryRun: true})
		if err != nil || (len(preview.Losses) == 0) != (c.want == "") {
			t.Errorf("%s: the preview is %+v, %v", name, preview, err)
		}
		if c.want != "" {
			s.expectRefusal(t, standby.FailbackRequest{}, c.want, standby.FailbackRequest{AcceptLoss: true})
		} else if _, err := s.failBack(t, standby.FailbackRequest{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALossDuringTheLoadStopsTheFailback(t *testing.T) {
	for want, during := range map[string]func(*scene){
		"was deleted":   func(s *scene) { s.state = restore.Missing },
		"has lost some": func(s *scene) { s.state = restore.Empty },
		"a newer one":   func(s *scene) { s.retained["t"] = retained("b", recoveryPoint+2) },
		"cannot read":   func(s *scene) { s.problems = []health.Problem{{Kind: health.EntriesUnavailable}} },
	} {
		s := newScene()
		s.own, s.afterLoad = retained("a", recoveryPoint+1), func() { during(s) }
		s.expectRefusal(t, standby.FailbackRequest{}, want, standby.FailbackRequest{AcceptLoss: true})
	}
}

func TestTheDefinitionsAreComparedWithinTheMemoryBudget(t *testing.T) {
	s := newScene()
	if _, err := s.failBack(t, standby.FailbackRequest{}); err != nil || s.reserved == 0 || s.memory.Traffic() != 0 {
		t.Errorf("got %v, with %d bytes reserved and %d left", err, s.reserved, s.memory.Traffic())
	}
}

func TestMessagesThatTheNewPrimaryCannotReadAreALoss(t *testing.T) {
	for _, kind := range []string{health.MessagesUnavailable, health.EntriesUnavailable} {
		s := newScene()
		s.problems = []health.Problem{{Kind: health.NodeDown, Summary: "down"}, {Kind: kind, Summary: "queue 'q'"}}
		if preview, err := s.failBack(t, standby.FailbackRequest{DryRun: true}); err != nil || len(preview.Losses) != 1 {
			t.Errorf("%s: the preview is %+v, %v", kind, preview, err)
		}
		s.expectRefusal(t, standby.FailbackRequest{}, "queue 'q'", standby.FailbackRequest{AcceptLoss: true})
	}
}

func TestAFailbackThatAnotherOneOvertakesSaysSo(t *testing.T) {
	s := newScene()
	s.afterLoad = func() {
		s.fenced.primary.Role, s.primary.Peer.Role, s.primary.Peer.Generation = pair.Standby, pair.Standby, s.primary.Generation
	}
	if _, err := s.failBack(t, standby.FailbackRequest{}); err == nil || !strings.HasPrefix(err.Error(), "another command") {
		t.Errorf("got %v", err)
	}
}
