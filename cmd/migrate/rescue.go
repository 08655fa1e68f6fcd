package migrate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// rescuer saves a copy of each message that has reached the source's delivery limit, because one more requeue would drop the message. The
// copy is a file, which is kept until Warren confirms the message.
type rescuer struct {
	forward.Source
	dir   string
	limit int64
	files sync.Map // delivery tag to path
}

func (m *Migration) rescueDir(j *job) string {
	sum := sha256.Sum256(j.key())
	return fmt.Sprintf("%s.rescued-%x", m.cfg.StateFile, sum[:8])
}

// withRescue wraps the source in a rescuer if the queue has a delivery limit that cannot be raised.
func (m *Migration) withRescue(j *job, open forward.OpenSource) forward.OpenSource {
	r := &rescuer{dir: m.rescueDir(j), limit: m.sourceDeliveryLimit(j)}
	if r.limit < 0 {
		return open
	}
	return func(ctx context.Context, prefetch int, noAck bool) (_ forward.Source, err error) {
		r.Source, err = open(ctx, prefetch, noAck)
		if err != nil {
			return nil, err
		}
		return r, nil
	}
}

func (r *rescuer) Receive(ctx context.Context) ([]forward.Message, error) {
	messages, err := r.Source.Receive(ctx)
	for _, m := range messages {
		if !r.atLimit(m) {
			continue
		}
		if err := r.save(m); err != nil {
			return messages, fmt.Errorf("cannot save a message that is at its delivery limit: %w", err)
		}
	}
	return messages, err
}

func (r *rescuer) atLimit(m forward.Message) bool {
	if !m.Redelivered {
		return r.limit == 0
	}
	view, err := wire.ViewProperties(m.Properties)
	if err != nil {
		return true // the delivery count is unknown, so assume the worst
	}
	header, _ := view.Header("x-delivery-count")
	n, _ := topology.Integer(header)
	return n >= r.limit
}

func (r *rescuer) save(m forward.Message) error {
	if err := os.MkdirAll(r.dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(r.dir, fmt.Sprintf("%09d-*.json", m.Tag))
	if err != nil {
		return err
	}
	r.files.Store(m.Tag, f.Name())
	content := map[string]any{"exchange": m.Exchange, "routing_key": m.RoutingKey, "properties": m.Properties, "body": m.Body}
	return errors.Join(json.NewEncoder(f).Encode(content), f.Sync(), f.Close())
}

func (r *rescuer) Ack(tags []uint64) error {
	err := r.Source.Ack(tags)
	for _, tag := range tags {
		path, saved := r.files.LoadAndDelete(tag)
		if saved {
			err = errors.Join(err, os.Remove(path.(string)))
		}
	}
	return err
}

// reportRescued marks a queue as incomplete while any of its messages remain in rescue files.
func (m *Migration) reportRescued(j *job, q *QueueResult) error {
	dir := m.rescueDir(j)
	files, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case len(files) == 0:
		return os.Remove(dir)
	}
	q.add(Incomplete, fmt.Sprintf("%d unconfirmed messages reached the delivery limit at the source and are saved in %s; "+
		"publish them again, and delete the files", len(files), dir))
	return nil
}
