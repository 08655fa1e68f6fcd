package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
)

// Warren makes a stream's clients wait for its end, stored offsets and publishing IDs from the beginning of a copy until a run ends with
// nothing left to copy. A later run begins again only if the source has more, so that it does not disturb clients that have moved.

func (m *Migration) marksCopy(j *job) bool {
	return j.overStreamProtocol && m.target.level >= level.Fifth
}

// beginFirstCopies begins the copies of all streams that were never copied completely, because their turn may come much later.
func (m *Migration) beginFirstCopies(ctx context.Context) error {
	for _, j := range m.jobs {
		if j.problem != "" || j.CopiedLength != nil {
			continue
		}
		if err := m.beginCopy(ctx, j); errors.As(err, new(fatal)) {
			return err
		} else if err != nil {
			j.problem = err.Error()
		}
	}
	return context.Cause(ctx)
}

func (m *Migration) beginCopy(ctx context.Context, j *job) error {
	if !m.marksCopy(j) {
		return nil
	}
	status, err := m.markCopy(ctx, j, "begin-copy")
	if status.State == restore.Missing {
		return errors.New("it does not exist in Warren")
	}
	return err
}

// finishCopy finishes the copy of a stream that has nothing left to copy, and otherwise notes that clients keep waiting.
func (m *Migration) finishCopy(ctx context.Context, j *job, q *QueueResult) {
	if !m.marksCopy(j) {
		return
	}
	if caughtUp := j.counted && j.problem == "" && j.source.messages == 0; caughtUp || q.Status == Complete {
		if _, err := m.markCopy(ctx, j, "finish-copy"); err != nil {
			q.add(Incomplete, err.Error())
		}
	} else if !j.copyProgress.Renumbered {
		q.add(Incomplete, "its consumers and named publishers in Warren may wait until a run completes it, or you run finish_stream_copy")
	}
}

func (m *Migration) markCopy(ctx context.Context, j *job, operation string) (restore.Status, error) {
	request := restore.Request{
		Backup: restore.IDOf(new(copier{m, j}.backupHeader())),
		Queues: []restore.Queue{{Name: restore.Name{VHost: j.vhost, Name: j.name}}},
	}
	var response json.RawMessage
	var report restore.Report
	switch err := m.target.API.Post(ctx, control.Path("warren", "restore", operation), request, &response); {
	case errors.Is(err, control.ErrUnreachable):
		return restore.Status{}, fatal{err}
	case err != nil:
		return restore.Status{}, fmt.Errorf("cannot record the state of its copy in Warren; migrate again: %w", err)
	case json.Unmarshal(response, &report) != nil || len(report.Queues) != 1:
		return restore.Status{}, fmt.Errorf("invalid response from Warren: %.200q", response)
	case report.Queues[0].State == restore.Failed:
		return restore.Status{}, fmt.Errorf("its copy was refused by Warren: %s", report.Queues[0].Reason)
	}
	return report.Queues[0], nil
}
