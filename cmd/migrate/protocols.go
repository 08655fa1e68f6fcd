package migrate

import (
	"context"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/migrate/internal/dualread"
)

// sourceDeliveryLimit returns the delivery limit for messages requeued by the migration. A negative result means no limit.
func (m *Migration) sourceDeliveryLimit(j *job) int64 {
	limited := j.listed.Type == "quorum" && j.raise == nil && j.atSource.DeliveryLimit.Set
	if !limited || (m.source.isWarren() && m.source.level >= level.Fourth) {
		return -1
	}
	return j.atSource.DeliveryLimit.N
}

// conversion returns the reason why a queue's AMQP 1.0 messages must be converted to AMQP 0-9-1, or "" if they can be moved intact.
func (m *Migration) conversion(j *job) string {
	var reason string
	switch {
	case m.cfg.NoAMQP10:
		reason = "--no-amqp10 is set"
	case m.target.level < level.Fourth:
		reason = "Warren is below cluster level 4"
	case m.source.olderThan(4, 0), j.isStream():
		return ""
	case j.listed.AutoDelete:
		reason = "an AMQP 1.0 consumer would make the source delete an auto-delete queue"
	case m.sourceDeliveryLimit(j) >= 0:
		reason = "a second read could exceed the delivery limit that is set at the source"
	case j.atSource.Retry != queue.RetryAtOnce && !m.source.olderThan(4, 3):
		reason = "the source delays requeued messages"
	default:
		return ""
	}
	return "is read only over AMQP 0-9-1, because " + reason + "; any AMQP 1.0 messages in it lose fields such as subject and to"
}

// readsTwice reports whether a queue is read over both protocols.
func (m *Migration) readsTwice(j *job) bool {
	return m.conversion(j) == "" && !m.source.olderThan(4, 0) && (!m.source.isWarren() || m.source.level >= level.Third)
}

// reader reads messages from the source broker during one attempt to move a queue.
type reader struct {
	open  forward.OpenSource
	queue *dualread.Queue // nil unless a classic or quorum queue is read over both AMQP versions
}

// newReader wraps a plain AMQP 0-9-1 source so that AMQP 1.0 messages stay intact.
// The caller must save the job before opening the reader.
func (v *mover) newReader(j *job, plain forward.OpenSource) reader {
	if conversion := v.conversion(j); conversion != "" {
		j.Conversion = "it " + conversion
		return reader{open: plain}
	}
	if !v.readsTwice(j) {
		return reader{open: dualread.Legacy(plain)}
	}
	cfg := v.dualConfig(j)
	if j.isStream() {
		return reader{open: dualread.Stream(cfg, j.NextOffset)}
	}
	if cfg.Rotates {
		j.Requeues++
	}
	q := dualread.NewQueue(cfg)
	return reader{q.Open, q}
}

// busy reports whether the reader may still hold undelivered messages.
func (r reader) busy() bool { return r.queue != nil && !r.queue.Idle() }

func (v *mover) dualConfig(j *job) dualread.Config {
	quorum := j.listed.Type == "quorum"
	return dualread.Config{
		Conn: v.from, URI: v.source.uri.WithVHost(j.vhost), Client: amqpclient.Config{Name: "warrenctl migrate", TLS: v.source.TLS}, Queue: j.name,
		RabbitMQ: !v.source.isWarren(), Counted: quorum || v.source.isWarren(), Rotates: quorum && !v.source.isWarren(),
		Resumed: j.Requeues > 0,
	}
}

// lastOffset10 finds the end of a stream over AMQP 1.0. It is the fallback if RabbitMQ closes the 0-9-1 connection on an unconvertible
// message.
func (v *mover) lastOffset10(ctx context.Context, j *job) (int64, error) {
	v.disconnect()
	if err := v.connect(ctx, j.vhost); err != nil {
		return 0, err
	}
	return dualread.LastOffset(ctx, v.dualConfig(j))
}
