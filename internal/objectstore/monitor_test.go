package objectstore_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

type monitored struct {
	*objectstore.Monitor
	t     *testing.T
	store *memstore.Store
	log   bytes.Buffer
}

func withMonitor(t *testing.T, test func(t *testing.T, m *monitored)) {
	synctest.Test(t, func(t *testing.T) {
		m := &monitored{t: t, store: &memstore.Store{}}
		m.Monitor = objectstore.NewMonitor(m.store, slog.New(slog.NewTextHandler(&m.log, nil)))
		if m.Status().Checked {
			t.Error("the status is known before the first request")
		}
		go func() {
			if err := m.Run(t.Context()); err != nil {
				t.Error(err)
			}
		}()
		m.after(0, "")
		test(t, m)
	})
}

func (m *monitored) put() error {
	return m.Put(m.t.Context(), "key", strings.NewReader("content"), 7, md5.Sum([]byte("content")))
}

func (m *monitored) putFails() {
	m.t.Helper()
	if m.put() == nil {
		m.t.Fatal("the put succeeded")
	}
}

func (m *monitored) after(d time.Duration, want objectstore.Cause) objectstore.Status {
	m.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	status := m.Status()
	if !status.Checked || status.Cause != want {
		m.t.Fatalf("%+v, want cause %q", status, want)
	}
	return status
}

func (m *monitored) logged(failures, recoveries int) {
	m.t.Helper()
	if log := m.log.String(); strings.Count(log, "request failed") != failures || strings.Count(log, "recovered") != recoveries {
		m.t.Errorf("want %d failures and %d recoveries:\n%s", failures, recoveries, log)
	}
}

func hang(ctx context.Context, _ objectstore.Op, _ string) (objectstore.Cause, bool) {
	<-ctx.Done()
	return "", false
}

func TestIdleMonitorNoticesAnOutageAndItsEnd(t *testing.T) {
	for cause, fault := range map[objectstore.Cause]memstore.Fault{objectstore.Denied: memstore.Failing(objectstore.Denied), objectstore.Slow: hang} {
		withMonitor(t, func(t *testing.T, m *monitored) {
			m.store.SetFault(fault)
			first := m.after(45*time.Second, cause)
			if later := m.after(time.Hour, cause); later != first {
				t.Errorf("%+v became %+v", first, later)
			}
			m.store.SetFault(nil)
			m.after(20*time.Second, "")
			m.logged(1, 1)
		})
	}
}

func TestEndOfAnOutageClearsEveryOperation(t *testing.T) {
	withMonitor(t, func(t *testing.T, m *monitored) {
		late := make(chan struct{})
		m.store.SetFault(func(_ context.Context, op objectstore.Op, _ string) (objectstore.Cause, bool) {
			if op == objectstore.OpDelete {
				<-late
			}
			return objectstore.Unreachable, false
		})
		deleted := make(chan error)
		go func() { deleted <- m.Delete(t.Context(), "key") }()
		m.putFails()
		m.after(time.Second, objectstore.Unreachable)
		m.store.SetFault(nil)
		m.after(5*time.Second, "")
		close(late)
		if <-deleted == nil {
			t.Error("the delete succeeded")
		}
		m.after(0, "")
		m.logged(1, 1)
	})
}

func TestFailingPutOutlastsOtherSuccesses(t *testing.T) {
	for _, cause := range []objectstore.Cause{objectstore.Full, objectstore.Denied} {
		withMonitor(t, func(t *testing.T, m *monitored) {
			m.store.SetFault(memstore.Failing(cause, objectstore.OpPut))
			for range 10 {
				m.putFails()
				if err := m.Delete(t.Context(), "key"); err != nil {
					t.Fatal(err)
				}
				m.after(time.Minute, cause)
			}
			m.store.SetFault(nil)
			if err := m.put(); err != nil {
				t.Fatal(err)
			}
			m.after(0, "")
			m.logged(1, 1)
			if s := m.Stats(); s.Requests[objectstore.OpPut] != 11 || s.Failures[objectstore.OpPut] != 10 || s.BytesUp != 7 {
				t.Errorf("%+v", s)
			}
		})
	}
}

func TestStaleFailureClears(t *testing.T) {
	withMonitor(t, func(_ *testing.T, m *monitored) {
		m.store.SetFault(memstore.Failing(objectstore.Full, objectstore.OpPut))
		m.putFails()
		m.after(89*time.Second, objectstore.Full)
		m.after(6*time.Second, "")
	})
}

func TestMissingObjectAndCancellationAreNoFailures(t *testing.T) {
	withMonitor(t, func(t *testing.T, m *monitored) {
		if _, err := m.Get(t.Context(), "key", 0, 1); objectstore.CauseOf(err) != objectstore.NotFound {
			t.Error(err)
		}
		m.store.SetFault(hang)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := m.Get(ctx, "key", 0, 1); err != context.DeadlineExceeded {
			t.Error(err)
		}
		m.after(0, "")
		if s := m.Stats(); s.Requests[objectstore.OpGet] != 2 || s.Failures[objectstore.OpGet] != 0 {
			t.Errorf("%+v", s)
		}
	})
}

type breaksTransfers struct{ memstore.Store }

func (*breaksTransfers) Get(context.Context, string, int64, int64) (io.ReadCloser, error) {
	broken := iotest.ErrReader(&objectstore.Error{Op: objectstore.OpGet, Cause: objectstore.Unreachable, Detail: "reset"})
	return io.NopCloser(io.MultiReader(strings.NewReader("abc"), broken)), nil
}

func TestBrokenTransferIsAFailure(t *testing.T) {
	m := objectstore.NewMonitor(&breaksTransfers{}, slog.New(slog.DiscardHandler))
	body, err := m.Get(t.Context(), "key", 0, 9)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(body); err == nil || body.Close() != nil {
		t.Fatal("the transfer succeeded, or cannot be closed")
	}
	if status, s := m.Status(), m.Stats(); status.Detail != "get failed: reset" || s.BytesDown != 3 || s.Failures[objectstore.OpGet] != 1 {
		t.Errorf("%+v, %+v", status, s)
	}
}

func TestCheckFindsEachFailingOperation(t *testing.T) {
	for _, op := range []objectstore.Op{objectstore.OpPut, objectstore.OpGet, objectstore.OpStat, objectstore.OpList, objectstore.OpDelete} {
		var store memstore.Store
		store.SetFault(memstore.Failing(objectstore.Denied, op))
		err := objectstore.Check(t.Context(), &store)
		if objectstore.CauseOf(err) != objectstore.Denied || strings.Contains(err.Error(), "remains") != (len(store.Keys()) > 0) {
			t.Errorf("%s: %v; left %q", op, err, store.Keys())
		}
	}
}

func TestSmallObjectsDoNotHideFailingTransfers(t *testing.T) {
	for _, op := range []objectstore.Op{objectstore.OpPut, objectstore.OpGet} {
		withMonitor(t, func(t *testing.T, m *monitored) {
			m.store.SetFault(func(_ context.Context, requested objectstore.Op, key string) (objectstore.Cause, bool) {
				if requested == op && key == "key" {
					return objectstore.Failed, false
				}
				return "", false
			})
			began := time.Now()
			for range 10 {
				err := m.put()
				if err == nil {
					_, err = m.Get(t.Context(), "key", 0, 7)
				}
				writeErr := objectstore.Write(t.Context(), m, "claim", []byte("token"))
				if _, _, readErr := objectstore.Read(t.Context(), m, "claim", 5); err == nil || writeErr != nil || readErr != nil {
					t.Fatalf("the transfer returned %v, and the small requests %v and %v", err, writeErr, readErr)
				}
				if status := m.after(30*time.Second, objectstore.Failed); !status.Since.Equal(began) {
					t.Fatalf("%s has failed since %v, want %v", op, status.Since, began)
				}
			}
			m.logged(1, 0)
		})
	}
}
