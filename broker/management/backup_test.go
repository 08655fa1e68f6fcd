package management

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
)

// emptyQueues stands in for queue groups that hold no messages.
type emptyQueues struct{}

func (emptyQueues) Size() (messages, bytes uint64) { return 0, 0 }
func (emptyQueues) Close()                         {}

func (emptyQueues) Blocked([]queue.ID) (string, <-chan struct{}, bool) { return "", nil, false }

func (emptyQueues) Read(queues []*topology.Queue, emit func(backup.Record) error) error {
	for _, q := range queues {
		if err := emit(&backup.Queue{VHost: q.VHost, Name: q.Name, Kind: backup.KindQueue, NextSeq: 1, Captured: time.Now()}); err != nil {
			return err
		}
	}
	return nil
}

func (emptyQueues) RestoreStatus(context.Context, queue.ID) (leader.RestoreStatus, error) {
	return leader.RestoreStatus{}, nil
}

func (emptyQueues) Restore(_ context.Context, _ queue.ID, next func() ([]byte, error)) error {
	for {
		if _, err := next(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (w *world) enableBackups() {
	w.server.cfg.Capture = func(context.Context, []*topology.Queue) (Capture, error) { return emptyQueues{}, nil }
	w.server.cfg.Restore = &restore.Service{Definitions: w, Queues: w, Groups: emptyQueues{}, Alarms: emptyQueues{}}
	w.rewire()
}

// The backup and restore routes need their own test, because they transfer a binary file and the other route tests compare JSON.
func TestBackupAndRestoreRoutesRoundTrip(t *testing.T) {
	w := populatedWorld(t)
	file := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(file, httptest.NewRequest(http.MethodGet, backupPath+"?vhost=%2F&queue=led", nil))
	if got := file.Header().Get("Content-Type"); file.Code != http.StatusOK || got != backup.ContentType {
		t.Fatalf("backup: %d %s %s", file.Code, got, file.Body)
	}
	whole := file.Body.String()
	if summary, err := backup.Verify(strings.NewReader(whole)); err != nil || len(summary.Queues) != 1 || summary.Queues[0].Name != "led" {
		t.Fatalf("verify: %+v, %v", summary, err)
	}
	before := len(w.server.audit.Lines())
	if c := w.ask(http.MethodPost, transfer.RestoreMessagesPath, whole); c.Code != http.StatusOK || !strings.Contains(lines([]change{{Body: c.Body}}), "name:led") {
		t.Errorf("restore: %d %v", c.Code, c.Body)
	}
	if len(w.server.audit.Lines()) == before {
		t.Error("the restore is not in the audit log")
	}
	if c := w.ask(http.MethodPost, transfer.RestoreMessagesPath, whole[:len(whole)-1]); c.Code != http.StatusBadRequest {
		t.Errorf("restore of a truncated file: %d %v", c.Code, c.Body)
	}
	w.steps([]step{{"GET " + backupPath + "?queue=led", 400, "requires the vhost"}, {"GET " + backupPath + "?vhost=nowhere", 404, "does not exist"}})
}

func TestEachRunOfAStreamCopyIsAuditedOnce(t *testing.T) {
	w := populatedWorld(t)
	var file strings.Builder
	writer, err := backup.NewWriterVersion(&file, backup.Header{ID: [16]byte{1}, Level: level.Fourth}, backup.Version2)
	if err == nil {
		err = errors.Join(writer.Write(&backup.Queue{VHost: "/", Name: "s", Kind: backup.KindStream, NextSeq: 10}), writer.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]int{"?copy_from=0": 1, "?copy_from=5": 1, "?copy_from=5&continued=true": 0} {
		before := len(w.server.audit.Lines())
		c := w.ask(http.MethodPost, transfer.RestoreMessagesPath+query, file.String())
		if got := len(w.server.audit.Lines()) - before; got != want || c.Code != http.StatusOK {
			t.Errorf("%s: %d audit events, want %d; response %d %v", query, got, want, c.Code, c.Body)
		}
	}
}
