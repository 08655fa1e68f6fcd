package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/standby"
)

// keepAliveInterval is the interval between empty keepalive records. An upload sends them while skipping a large part of the file, because
// the node closes an upload after one idle minute.
const keepAliveInterval = 10 * time.Second

// loadQueues uploads the queues whose restore has begun but is not complete.
func (r *run) loadQueues(ctx context.Context, passes [][]restore.Queue) error {
	for _, queues := range passes {
		if err := r.loadPass(ctx, queues); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) loadPass(ctx context.Context, queues []restore.Queue) error {
	wanted, records := make(map[restore.Name]bool), uint64(0)
	for _, q := range queues {
		if r.status[q.Name].State == restore.Partial {
			wanted[q.Name] = true
			records += 1 + q.Records()
		}
	}
	if records == 0 {
		return nil
	}
	sending := false
	report, err := r.upload(ctx, "restoring", func(record backup.Record) (send, last bool) {
		n := uint64(1)
		switch record := record.(type) {
		case *backup.Queue:
			sending = wanted[restore.NameOf(record)]
		case *backup.Message:
			n = uint64(record.Ordinals())
		case *backup.Window, *backup.Stamps, *backup.Tracking:
		default:
			return false, false
		}
		if sending {
			records -= n
		}
		return sending, records == 0
	})
	for _, q := range report.Queues {
		if q.State == restore.Complete && q.Reason != "" {
			r.Warn(fmt.Sprintf("%v: %s", q.Name, q.Reason))
		}
	}
	return err
}

// loadMQTT uploads the selected MQTT sessions and retained messages.
func (r *run) loadMQTT(ctx context.Context) error {
	records := r.summary.Totals.Retained + r.summary.Totals.Sessions
	if records == 0 {
		return nil
	}
	since, skipped := standby.RetainedSince(r.summary.Header.Definitions), 0
	report, err := r.upload(ctx, "", func(record backup.Record) (send, last bool) {
		switch record := record.(type) {
		case *backup.Retained:
			if send = r.scope.queue == "" && r.scope.has(restore.Name{VHost: record.VHost}); send && record.Stored.Before(since) {
				send, skipped = false, skipped+1
			}
		case *backup.Session:
			send = r.scope.has(restore.Name{VHost: record.VHost, Name: mqttstate.QueueName(record.ClientID)})
		default:
			return false, false
		}
		records--
		return send, records == 0
	})
	if skipped > 0 {
		r.Warn(fmt.Sprintf("skipped %d retained MQTT message(s) from before the recovery point, which the new primary has probably received", skipped))
	}
	r.result.Retained, r.result.Sessions = report.Retained, report.Sessions
	r.reportMQTT("retained message(s)", report.Retained)
	r.reportMQTT("session(s)", report.Sessions)
	return err
}

func (r *run) reportMQTT(what string, c restore.Counts) {
	if c.Kept > 0 {
		text := fmt.Sprintf("%d existing MQTT %s differ from the backup and were kept", c.Kept, what)
		if !r.result.Appended {
			text += "; --overwrite replaces them"
		}
		r.Warn(text)
	}
	if c.Failed > 0 {
		r.result.Failures = append(r.result.Failures, fmt.Sprintf("%d MQTT %s: %s", c.Failed, what, c.Reason))
	}
}

// filter decides whether to upload a backup record. It sets last if no later record in the file is needed.
type filter func(backup.Record) (send, last bool)

// upload rereads the file and filters its records. It encodes the chosen records as a new backup and sends that to the node.
func (r *run) upload(ctx context.Context, phase string, choose filter) (restore.Report, error) {
	copying, cancel := context.WithCancel(ctx)
	defer cancel()
	body, pipe := io.Pipe()
	copied := make(chan error, 1)
	go func() {
		err := r.copyRecords(&progressReader{ctx: copying, file: r.file, phase: phase, report: r.Progress}, pipe, choose)
		pipe.CloseWithError(err)
		copied <- err
	}()
	path := fmt.Sprintf("%s?overwrite=%t", control.Path("warren", "restore", "messages"), r.Overwrite)
	report, err := r.post(ctx, path, backup.ContentType, body)
	cancel()
	body.Close()
	if copyErr := <-copied; copyErr != nil && !errors.Is(copyErr, io.ErrClosedPipe) && !errors.Is(copyErr, context.Canceled) && ctx.Err() == nil {
		return report, fmt.Errorf("read the backup again: %w", copyErr)
	}
	return report, err
}

func (r *run) copyRecords(from io.Reader, to io.Writer, choose filter) error {
	if _, err := r.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	reader, err := backup.NewReader(from)
	if err != nil {
		return err
	}
	header := reader.Header()
	if header.ID != r.summary.Header.ID {
		return errors.New("the file has changed since it was verified")
	}
	header.Definitions = nil
	if r.result.Appended {
		header.Definitions = standby.MarkUnreplicated([]byte("{}"))
	}
	writer, err := backup.NewWriterVersion(to, header, reader.Version())
	if err != nil {
		return err
	}
	flushed := time.Now()
	for send, last := false, false; !last; {
		record, err := reader.Next()
		if err != nil {
			return err
		}
		if send, last = choose(record); send {
			err = writer.Write(record)
		} else if time.Since(flushed) >= keepAliveInterval {
			err, flushed = errors.Join(writer.Write(&backup.Omitted{}), writer.Flush()), time.Now()
		}
		if err != nil {
			return err
		}
	}
	return writer.Close()
}

// progressReader reports the read offset in a file, unless phase is empty. Reads fail once ctx ends.
type progressReader struct {
	ctx    context.Context
	file   io.Reader
	phase  string
	report func(phase string, offset int64)
	offset int64
}

func (p *progressReader) Read(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := p.file.Read(b)
	p.offset += int64(n)
	if p.phase != "" {
		p.report(p.phase, p.offset)
	}
	return n, err
}
