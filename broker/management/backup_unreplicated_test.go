package management

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
)

// oneUnreplicated has an empty queue, and a stream with one message and a stored offset.
type oneUnreplicated struct{ emptyQueues }

func (oneUnreplicated) Read(_ []*topology.Queue, emit func(backup.Record) error) error {
	for _, r := range []backup.Record{
		&backup.Queue{VHost: "/", Name: "empty", Kind: backup.KindQueue, NextSeq: 1},
		&backup.Queue{VHost: "/", Name: "s", Kind: backup.KindStream, NextSeq: 2, Queued: 1, DeduplicationRecords: 1},
		&backup.Message{Message: queue.Message{TTL: queue.NoTTL}, State: backup.Queued, Seq: 1},
		&backup.Tracking{Offsets: []queue.NamedValue{{Name: "c"}}},
	} {
		if err := emit(r); err != nil {
			return err
		}
	}
	return nil
}

func TestABackupOfUnreplicatedMessagesIsMarkedAndHasOnlyMessages(t *testing.T) {
	w := populatedWorld(t)
	var refusal error
	w.server.cfg.Unreplicated = func(context.Context, []*topology.Queue) (Capture, time.Time, error) {
		return oneUnreplicated{}, time.Time{}, refusal
	}
	w.rewire()
	file := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(file, httptest.NewRequest(http.MethodGet, backupPath+"?unreplicated=true", nil))
	s, err := backup.Verify(file.Body)
	if err != nil {
		t.Fatalf("status %d: %v", file.Code, err)
	}
	_, marked := standby.CutUnreplicated(s.Header.Definitions)
	if !marked || len(s.Queues) != 1 || s.Queues[0].DeduplicationRecords != 0 || s.Totals.Messages != 1 || s.Totals.Sessions != 0 {
		t.Errorf("marked: %t, queues: %+v, totals: %+v", marked, s.Queues, s.Totals)
	}
	refusal = fmt.Errorf("%w: not fenced", standby.ErrConflict)
	w.steps([]step{{"GET " + backupPath + "?unreplicated=true", 409, "not fenced"}, {"GET " + backupPath + "?unreplicated=yes", 400, "true or false"}})
}
