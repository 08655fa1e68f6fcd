package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
)

const (
	// window is the maximum number of unacknowledged messages per queue. It also limits the duplicates caused by one interruption.
	window = 1000
	// stopTimeout limits the wait for confirms after an interruption. It also limits the wait for the source to remove a consumer left
	// behind by a killed migration process.
	stopTimeout = 30 * time.Second
	// refusalTimeout is the time after which a queue is skipped if Warren keeps nacking or returning its messages.
	refusalTimeout = 30 * time.Second

	deliveryLimitProblem = "an interruption could exceed its delivery limit at the source, which then drops or dead-letters messages; " +
		"raise the limit there, or pass --ignore-delivery-limit"
)

var (
	errActiveConsumer = errors.New("it has a single active consumer at the source, which gets all its messages; stop its consumers and migrate again")
	errFull           = errors.New("it has reached its length limit in Warren; raise the limit or consume from it, and migrate again")
	errDeduplicates   = errors.New("it deduplicates in Warren, which would drop distinct messages that share an ID; " +
		`turn that off with an operator policy that sets "message-deduplication" to false, migrate again, and then clear the policy`)
)

// job is the migration of one queue. It is not safe for concurrent use.
type job struct {
	queueName
	record
	listed             listedQueue
	atSource, atTarget queue.Settings
	expected           expectation
	acceptMissing      bool
	raise              *policy // policy for raising the source queue's delivery limit; nil if not applicable
	overAMQP           string  // reason why a stream is not read over the stream protocol

	overStreamProtocol bool                 // whether the job copies a stream with its offsets
	copyProgress       restore.CopyProgress // as of the latest response about a copy over the stream protocol
	trackingLeft       bool                 // whether that copy lacks stored offsets or publisher sequences, as of the latest count

	problem        string // reason why the queue's messages cannot be moved
	cause          error  // of the problem, if a step has failed
	counted        bool   // whether the source and target message counts are up to date
	source, target count
	deleted        bool    // whether the queue has been deleted at the source
	lastOffset     int64   // last offset of a stream, as of the latest count
	streamLength   int64   // length of a stream, according to the source's latest statistics
	targetLedger   *ledger // Warren's message counters as of the latest count; valid if record.Ledger is set
	freeBytes      *int64  // bytes left under the queue's length limit in Warren; nil until the first pass
}

// count holds a queue's ready message count and consumer count. For a stream, the message count covers only uncopied messages.
type count struct{ messages, consumers int64 }

func (j *job) isStream() bool { return j.listed.Type == "stream" }

func (j *job) isServerNamed() bool { return strings.HasPrefix(j.name, "amq.") }

// risksDeliveryLimit reports whether one more requeue could make the source drop or dead-letter a message.
func (m *Migration) risksDeliveryLimit(j *job) bool {
	limit := j.atSource.DeliveryLimit
	return j.raise == nil && limit.Set && limit.N >= 0 && j.Requeues >= limit.N && !m.cfg.IgnoreDeliveryLimit
}

// mover works on one queue at a time, with a connection to each broker.
type mover struct {
	*Migration
	vhost    string
	from, to *amqpclient.Conn

	leaderTimedOut bool // set once a wait for a leader has timed out; later queues then skip the wait
}

func (v *mover) connect(ctx context.Context, vhost string) (err error) {
	if v.to != nil && v.vhost == vhost {
		return nil
	}
	v.disconnect()
	v.vhost = vhost
	if v.from, err = v.source.dial(ctx, vhost); err != nil {
		return err
	}
	v.to, err = v.target.dial(ctx, vhost)
	return err
}

func (v *mover) disconnect() {
	for _, conn := range []*amqpclient.Conn{v.from, v.to} {
		if conn != nil {
			_ = conn.Close() // ignore the error, because each pass has already checked the close of its channels
		}
	}
	v.from, v.to = nil, nil
}

// lost returns an error if a broker connection broke or was closed with CONNECTION_FORCED. Other AMQP errors affect only one queue.
func (v *mover) lost() error {
	for title, conn := range map[string]*amqpclient.Conn{v.source.title: v.from, v.target.title: v.to} {
		if conn == nil || conn.Err() == nil {
			continue
		}
		if refusal, refused := errors.AsType[*amqpclient.Error](conn.Err()); !refused || refusal.Code == wire.ConnectionForced {
			return fmt.Errorf("lost the connection to %s: %v", title, conn.Err())
		}
	}
	return nil
}

// checkDistinct checks that the two AMQP addresses lead to different clusters, so that messages are not moved in a loop. A source in a
// container or behind a proxy reports its internal AMQP port, and connecting to that port from this machine may reach Warren instead.
func (v *mover) checkDistinct(ctx context.Context, _ *job) error {
	probe := v.temporaryName() + ".probe"
	_, err := forward.Call[*wire.QueueDeclareOk](ctx, v.to, &wire.QueueDeclare{Queue: probe, Exclusive: true})
	if err == nil { // no cleanup needed: the exclusive probe queue is deleted with its connection
		_, err = forward.Call[*wire.QueueDeclareOk](ctx, v.from, &wire.QueueDeclare{Queue: probe, Passive: true})
	}
	if err == nil || amqpclient.HasCode(err, wire.ResourceLocked) {
		return fatal{fmt.Errorf("%s and %s are the same cluster; set the AMQP addresses with --from-amqp and --to-amqp", v.source.uri, v.target.uri)}
	}
	if _, refused := errors.AsType[*amqpclient.Error](err); refused {
		return nil // an AMQP error is acceptable: either the clusters differ (probe not found), or a limit or permission prevented the check
	}
	return err
}

// count reads a queue's counts on both sides.
func (v *mover) count(ctx context.Context, j *job) (err error) {
	j.counted = false
	if err := v.awaitLeader(ctx, j); err != nil {
		return err
	}
	if j.source, err = recountIfSlow(func() (count, error) { return countQueue(ctx, v.from, j.name) }); err != nil {
		return fmt.Errorf("cannot count it at the source: %w", err)
	}
	if j.isStream() {
		if err := v.countStream(ctx, j); err != nil {
			return err
		}
	}
	if j.target, err = countQueue(ctx, v.to, j.name); err != nil {
		return fmt.Errorf("cannot count it in Warren: %w", err)
	}
	if j.Ledger != nil {
		if j.targetLedger, err = v.target.ledger(ctx, j.queueName); err != nil {
			return err
		}
	}
	j.expected.shared = j.expected.shared || j.source.consumers > 0
	j.counted, j.Consumed = true, (j.Consumed && j.Unchecked) || j.target.consumers > 0
	return nil
}

func countQueue(ctx context.Context, conn *amqpclient.Conn, name string) (count, error) {
	ok, err := forward.Call[*wire.QueueDeclareOk](ctx, conn, &wire.QueueDeclare{Queue: name, Passive: true})
	if err != nil {
		return count{}, err
	}
	return count{int64(ok.MessageCount), int64(ok.ConsumerCount)}, nil
}

// survey counts a queue's messages. If the last pass was interrupted, it also records that pass's outcome.
func (v *mover) survey(ctx context.Context, j *job) error {
	if err := v.count(ctx, j); err != nil {
		return err
	}
	if p := j.Pass; p != nil {
		// Wait for the source to drop the consumer of the interrupted run. Only then does the source requeue the in-flight messages.
		for deadline := time.Now().Add(stopTimeout); !j.isStream() && j.source.consumers > p.SourceConsumers && time.Now().Before(deadline); {
			if err := cmp.Or(pause(ctx, pollInterval), v.count(ctx, j)); err != nil {
				return err
			}
		}
		j.closeInterruptedPass()
		if err := v.state.save(j); err != nil {
			return err
		}
	}
	if j.trackingLeft && j.source.messages == 0 { // no later step copies a stream that has no new messages
		if err := v.copyStream(ctx, j); err != nil {
			return err
		}
	}
	if e := &j.expected; !e.surveyed {
		e.messages, e.surveyed = max(e.messages, j.Moved+j.source.messages), true
	}
	return cmp.Or(v.deleteExchange(ctx, j), v.restoreLimit(ctx, j))
}

// closeInterruptedPass estimates the progress of an interrupted pass. It assumes that all messages gone from the source were moved. The
// final comparison then reports extra messages in Warren as duplicates, and missing messages as a mismatch.
func (j *job) closeInterruptedPass() {
	taken := j.Pass.Source - j.source.messages
	switch {
	case j.isStream():
		taken = 0 // the stream is copied again from its last saved offset
	case j.hasLedgers() && (j.Pass.SourceConsumers > 0 || j.drainsItself()):
		taken = min(taken, j.surplus()) // count only the messages that reached Warren; the others were consumed or have expired
	case j.Pass.SourceConsumers > 0:
		taken = min(taken, j.target.messages-j.Pass.Target) // the other consumers took the rest
	}
	j.Moved += max(taken, 0)
	j.Requeues++
	j.Pass, j.Interrupted = nil, true
}

// exchange returns the name of the job's temporary fanout exchange, which routes to the target queue without a change of routing key.
func (v *mover) exchange(j *job) string { return v.temporaryNameFor(j.queueName) }

func (v *mover) declareExchange(ctx context.Context, j *job) error {
	j.Exchange = true
	if err := v.state.save(j); err != nil {
		return err
	}
	_, err := forward.Call[*wire.ExchangeDeclareOk](ctx, v.to, &wire.ExchangeDeclare{Exchange: v.exchange(j), Type: "fanout", Durable: true})
	if err == nil {
		_, err = forward.Call[*wire.QueueBindOk](ctx, v.to, &wire.QueueBind{Queue: j.name, Exchange: v.exchange(j)})
	}
	if err != nil {
		return fmt.Errorf("cannot bind it to a temporary exchange in Warren: %w", err)
	}
	return nil
}

func (v *mover) deleteExchange(ctx context.Context, j *job) error {
	if !j.Exchange {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if _, err := forward.Call[*wire.ExchangeDeleteOk](ctx, v.to, &wire.ExchangeDelete{Exchange: v.exchange(j)}); err != nil {
		return fmt.Errorf("cannot delete the temporary exchange %s in Warren: %w", v.exchange(j), err)
	}
	j.Exchange = false
	return v.state.save(j)
}

// move moves a queue's current messages. It copies a stream in several passes and saves the offset after each pass.
func (v *mover) move(ctx context.Context, j *job) (err error) {
	if err := v.count(ctx, j); err != nil || j.source.messages == 0 {
		return err
	}
	switch {
	case j.overStreamProtocol:
		return v.copyStream(ctx, j)
	case j.isStream():
	case j.atSource.SingleActive && j.source.consumers > 0:
		return errActiveConsumer
	case v.risksDeliveryLimit(j):
		return errors.New(deliveryLimitProblem)
	}
	defer func() { err = cmp.Or(err, v.deleteExchange(ctx, j)) }()
	if err := v.declareExchange(ctx, j); err != nil {
		return err
	}
	if err := v.raiseLimit(ctx, j); err != nil {
		return err
	}
	for {
		offset := j.NextOffset
		if err := v.runPass(ctx, j); err != nil || j.NextOffset == offset || j.NextOffset > j.lastOffset || ctx.Err() != nil {
			return err
		}
	}
}

// room returns how many messages the next pass may move, or 0 for no limit. The result keeps the Warren queue within its length limit,
// beyond which the queue would drop its oldest messages. For a stream, the result is streamPass.
func (v *mover) room(ctx context.Context, j *job) (messages int64, err error) {
	s := &j.atTarget
	if j.freeBytes == nil {
		free := int64(math.MaxInt64)
		if s.MaxLengthBytes.Set && !s.Stream {
			var q listedQueue
			if err := v.target.get(ctx, control.Path("queues", j.vhost, j.name), &q); err != nil {
				return 0, err
			}
			free = s.MaxLengthBytes.N - q.ReadyBytes
		}
		j.freeBytes = &free
	}
	if s.MaxLength.Set && !s.Stream {
		if messages = s.MaxLength.N - j.target.messages; messages <= 0 {
			return 0, errFull
		}
	}
	if j.isStream() {
		messages = min(cmp.Or(messages, streamPass), streamPass)
	}
	return messages, nil
}

// targetDropsDuplicates reports whether a node of the target may apply deduplication to migrated messages.
func (m *Migration) targetDropsDuplicates() bool { return m.target.level < level.Fourth }

// checkDeduplication rejects a target queue with deduplication enabled, because such a queue can drop a message and still confirm it. The
// check queries Warren, because a policy may have changed since the plan was made.
func (v *mover) checkDeduplication(ctx context.Context, j *job) error {
	if !v.targetDropsDuplicates() {
		return nil
	}
	var q struct{ Deduplication struct{ State string } }
	if err := v.target.get(ctx, control.Path("queues", j.vhost, j.name), &q); err != nil {
		return err
	}
	if q.Deduplication.State == "on" {
		return errDeduplicates
	}
	return nil
}

// admit returns an error if Warren would reject or drop the message.
func (v *mover) admit(j *job, m *forward.Message) error {
	size := int64(len(m.Body))
	switch {
	case uint64(size) > v.maxMessageSize:
		return fmt.Errorf("its next message has %d bytes, and Warren's max_message_size is %d; raise the limit or remove the message, and migrate again",
			size, v.maxMessageSize)
	case size > *j.freeBytes:
		return errFull
	}
	if err := v.checkProperties(m); err != nil {
		return refusedMessage(err)
	}
	*j.freeBytes -= size
	return nil
}

// checkProperties rejects message properties that cannot be decoded. Further validation is normally left to Warren. However, an older
// Warren release may reject a message without confirming the preceding ones, which would then be moved twice. For such a release,
// checkProperties also validates the due time and the delivery mode.
func (v *mover) checkProperties(m *forward.Message) error {
	view, err := message.Parse(m.Properties)
	if err != nil || v.target.level >= level.Fourth {
		return err
	}
	if name, value, ok := view.RequestedDueTime(); ok {
		err = checkDueTimeBelowLevel4(name, value, time.Now())
	}
	return cmp.Or(err, view.CheckDeliveryMode())
}

func refusedMessage(cause error) error {
	return fmt.Errorf("its next message is refused by Warren (%w); remove the cause or the message, and migrate again", cause)
}

// refusalIn extracts Warren's refusal of a publish from err. It returns nil if the pass failed for another reason.
func refusalIn(err error, source *gate) error {
	e, closed := errors.AsType[*amqpclient.Error](err)
	if !closed || e.Code == wire.ConnectionForced || source.failed.Load() {
		return nil
	}
	return refusedMessage(e)
}

// runPass makes one attempt (a pass) to forward a queue's messages from the source to Warren. The state file marks the pass as in progress
// until its outcome is certain.
func (v *mover) runPass(ctx context.Context, j *job) error {
	if err := v.checkDeduplication(ctx, j); err != nil {
		return err
	}
	limit, err := v.room(ctx, j)
	if err != nil {
		return err
	}
	if err := v.setBaseline(ctx, j); err != nil {
		return err
	}
	reader := v.newReader(j, v.withRescue(j, v.open(j)))
	j.Pass = &pass{Source: j.source.messages, SourceConsumers: j.source.consumers, Target: j.target.messages}
	if err := v.state.save(j); err != nil {
		return err
	}

	passCtx, stop := context.WithCancel(ctx)
	defer stop()
	defer v.blocked.Delete(j)
	rewriter := rewriter{queue: j.name, exchange: v.exchange(j), stream: j.isStream()}
	source := &gate{stop: stop}
	if j.isStream() {
		source.stream = &streamProgress{progress: j.record, confirmed: make(map[uint64]bool)}
	}
	source.admit = func(m *forward.Message) error {
		if err := v.admit(j, m); err != nil {
			return err
		}
		if err := rewriter.rewrite(m); err != nil {
			return refusedMessage(err)
		}
		if j.isStream() {
			source.stream.send(m.Tag, rewriter.offset)
		}
		return nil
	}
	var reported forward.Stats
	var refusal error
	var progressed atomic.Pointer[time.Time]
	progressed.Store(new(time.Now()))
	stats, err := forward.Run(passCtx, source.before(reader.open), forward.ToConnection(v.to), forward.Config{
		Prefetch: window, Limit: limit, KeepUnroutable: true, StopTimeout: stopTimeout,
		Finished: func(ctx context.Context) (bool, error) { // ends the pass if the remaining messages expired or were consumed
			if j.isStream() {
				return time.Since(*progressed.Load()) > stopTimeout, nil
			}
			now, err := countQueue(ctx, v.from, j.name)
			return now.messages == 0 && !reader.busy(), err
		},
		Report: func(s forward.Stats) {
			v.moved.Add(s.Forwarded - reported.Forwarded)
			if s.State == forward.Blocked {
				v.blocked.Store(j, v.to.BlockedReason())
			} else {
				v.blocked.Delete(j)
			}
			if s.Forwarded > reported.Forwarded || s.State == forward.Blocked {
				progressed.Store(new(time.Now()))
			}
			reported = s
			switch {
			case s.State == forward.Retrying && time.Since(*progressed.Load()) > refusalTimeout:
				refusal = fmt.Errorf("Warren does not accept its messages: %s", s.Reason) //lint:ignore ST1005 Warren is a name
				stop()
			case j.isStream() && source.stream.progress.NextOffset > j.lastOffset, !j.isStream() && s.Forwarded >= j.source.messages:
				stop() // all counted messages are moved; stop here, because relying on the forwarder's Limit option could requeue messages
			}
		},
	})
	if source.Source == nil { // nothing was delivered
		j.Pass = nil
		return cmp.Or(v.state.save(j), err)
	}
	refused := refusalIn(err, source)
	if err != nil && refused == nil {
		return err
	}
	j.closePass(stats, source)
	return cmp.Or(v.state.save(j), refused, refusal, source.refusal)
}

// closePass records a completed pass. All acknowledgements must have reached the source.
func (j *job) closePass(stats forward.Stats, source *gate) {
	if j.isStream() {
		p := source.stream.progress
		j.Moved, j.NextOffset, j.Skipped = p.Moved, p.NextOffset, p.Skipped
	} else {
		j.Moved += stats.Acked
	}
	j.Pass, j.target.messages = nil, j.target.messages+stats.Forwarded
	j.Interrupted = j.Interrupted || stats.Retries > 0 || stats.Pending > 0 // Warren may have stored a message without confirming it, so allow for duplicates as after an interruption
	switch {
	case j.isStream():
	case stats.Acked < source.received:
		j.Requeues++
	case stats.Acked >= min(window, j.source.messages):
		j.Requeues = 0
	}
}

func (v *mover) open(j *job) forward.OpenSource {
	switch {
	case j.isStream():
		return forward.FromQueue(v.from, forward.Subscription{Queue: j.name, Arguments: wire.Table{streamOffset: j.NextOffset}})
	case j.listed.AutoDelete:
		return fromGets(v.from, j.name)
	}
	return forward.FromQueue(v.from, forward.Subscription{Queue: j.name, AwaitAcks: true})
}
