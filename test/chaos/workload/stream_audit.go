package workload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/streamconn"
)

// AuditStreams records the final state of the streams workload, if it is in use. It reads every stream completely through every node. Call
// it on a healthy cluster after the final checkpoint.
func (c *Clients) AuditStreams(ctx context.Context) error {
	if c.streams == nil {
		return nil
	}
	for _, stream := range allStreams {
		if err := c.streams.audit(ctx, stream); err != nil {
			return fmt.Errorf("audit the stream %s: %w", stream, err)
		}
	}
	return nil
}

// AuditStreamFiles records the segment files of the streams workload, once they are as expected or after a timeout. list returns the names in
// one node's directory of segment files.
func (c *Clients) AuditStreamFiles(ctx context.Context, list func(node int) ([]string, error)) error {
	if c.streams == nil {
		return nil
	}
	e := history.Event{Type: history.StreamFiles, Files: make([][]string, len(c.hosts))}
	errUnsettled := errors.New("the files are still changing")
	err := c.retry(ctx, func() (err error) {
		for i := range e.Files {
			if e.Files[i], err = list(i + 1); err != nil {
				return err
			}
		}
		if len(history.StreamFileViolations(e)) > 0 {
			return errUnsettled
		}
		return nil
	})
	if err != nil && !errors.Is(err, errUnsettled) {
		return fmt.Errorf("list the segment files: %w", err)
	}
	c.rec.Record(e)
	return nil
}

func (w *streamWorkload) audit(ctx context.Context, stream string) error {
	e := history.Event{Type: history.StreamAudit, Target: stream}
	err := w.retry(ctx, func() error {
		return w.withStreamConn(ctx, 1, func(conn *streamconn.Conn) error { return w.readLedger(ctx, conn, &e) })
	})
	if err != nil {
		return err
	}
	end := e.Offset + int64(e.Count)
	for node := 1; node <= len(w.hosts); node++ {
		if err := w.retry(ctx, func() error { return w.readAll(ctx, node, stream, end) }); err != nil {
			return err
		}
	}
	return w.retry(ctx, func() error {
		return w.withStreamConn(ctx, 2, func(conn *streamconn.Conn) error { return w.readTracking(ctx, conn, stream, end) })
	})
}

// readLedger records the bounds and the ledger of a stream.
func (w *streamWorkload) readLedger(ctx context.Context, conn *streamconn.Conn, e *history.Event) error {
	for deadline := time.Now().Add(w.limit(requestLimit)); ; {
		since := w.rec.Now()
		first, last, err := conn.Bounds(e.Target)
		if err != nil {
			return err
		}
		var state struct{ Ledger *history.Counts }
		if err := w.callJSON(ctx, 1, http.MethodGet, "/api/queues/%2F/"+e.Target, nil, &state); err != nil {
			return err
		}
		if state.Ledger == nil {
			return errors.New("the response has no ledger")
		}
		e.Since, e.Counts, e.Offset, e.Count = since, state.Ledger, max(first, 0), int(last+1-max(first, 0))
		if e.Counts.Held == e.Count || time.Now().After(deadline) || !sleep(ctx, auditPeriod) { // the ledger can lag behind the bounds
			w.rec.Record(*e)
			return nil
		}
	}
}

func (w *streamWorkload) readAll(ctx context.Context, node int, stream string, end int64) error {
	sub := w.newSubscription(history.Event{Target: stream, Queue: stream + "/audit", Node: node, From: history.FromFirst})
	err := w.withStreamConn(ctx, node, func(conn *streamconn.Conn) error {
		return sub.readWhile(conn, time.Now().Add(w.limit(stepLimit)), func() bool { return sub.next < end })
	})
	if err == nil && sub.next < end {
		err = fmt.Errorf("n%d delivers only the offsets below %d of %d", node, sub.next, end)
	}
	return err
}

// readTracking records a stream's publishing IDs, and its stored offsets once they have reached the end.
func (w *streamWorkload) readTracking(ctx context.Context, conn *streamconn.Conn, stream string, end int64) (err error) {
	for _, p := range w.publishers {
		if p.named && !p.restarting && p.stream == stream && err == nil {
			_, err = p.querySequence(conn, 2)
		}
	}
	if err != nil || stream == retainedStream {
		return err
	}
	for _, reader := range streamReaders(stream, "") {
		e := history.Event{Type: history.StreamQuery, Target: stream, Queue: reader, Node: 2, Final: true}
		for deadline := time.Now().Add(w.limit(stepLimit)); ; {
			e.Since = w.rec.Now()
			if e.Offset, err = conn.QueryOffset(reader, stream); err != nil {
				return err
			}
			if e.Offset >= end-1 || time.Now().After(deadline) || !sleep(ctx, 2*retryDelay) {
				break
			}
		}
		w.rec.Record(e)
	}
	return nil
}
