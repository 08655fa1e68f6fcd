// Package janitor publishes the will messages of MQTT clients.
//
// A will message becomes due after the client's connection closes or the client's node fails. The replicated state (broker/mqttstate) then
// marks the message as pending. Every node runs a Janitor, but only the meta leader's Janitor publishes. A message is removed from the
// state only after its queues have confirmed it. If the leader fails before the removal, the next leader republishes the message with the
// same deduplication stamp, so queues ignore the duplicate.
package janitor

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// retryInterval is the interval for retrying failed will messages. A new leader also takes over pending messages within this interval.
	retryInterval = time.Second
	// pieceSize is the number of will messages read each time the store is locked.
	pieceSize = 256
	// maxRejections is the number of rejections after which a will message is dropped. A rejection is worth retrying, because a publish to
	// several queues reports only one error, so one queue's rejection can hide another queue's temporary failure.
	maxRejections = 10
)

// ErrUnpublishable means that a will message can never be published, for example because its exchange is missing.
var ErrUnpublishable = errors.New("the will cannot be published")

// Store is the part of the replicated state that a Janitor uses.
type Store interface {
	Submit(c mqttstate.Command, done func(mqttstate.Result, error))
	Read(read func(*mqttstate.State))
	// Await blocks until this node's copy of the state meets the condition.
	Await(ctx context.Context, condition func(*mqttstate.State) bool) error
}

// Will is a will message that is due to be published, together with the stamp that lets queues discard duplicates of it.
type Will struct {
	*mqttstate.PendingWill
	Stamp queue.Stamp
}

// Config holds a Janitor's dependencies. All are required.
type Config struct {
	Store Store
	// Leads reports whether this node should publish will messages. It is harmless if two nodes publish concurrently.
	Leads func() bool
	// Publish publishes one virtual host's will messages in order, without waiting for confirms. It reports each message's ID to the
	// confirm.Listener exactly once. A nil error means that all target queues stored the message.
	Publish func(ctx context.Context, vhost string, wills []Will, outcomes confirm.Listener)
	Logger  *slog.Logger
}

// Janitor publishes pending wills.
type Janitor struct {
	cfg  Config
	next uint64 // lowest will ID not yet seen; used only by Run

	mu       sync.Mutex
	attempts map[uint64]*attempt // by will ID; bounded by the state's limit on pending wills
	failed   int                 // number of failed publishes since the last log line
	cause    error               // the last failure
}

// attempt tracks this node's publishes of one will.
type attempt struct {
	will       *mqttstate.PendingWill
	inFlight   bool
	rejections int
}

// New returns a Janitor that does nothing until Run is called.
func New(cfg Config) *Janitor { return &Janitor{cfg: cfg, attempts: make(map[uint64]*attempt)} }

// Run publishes will messages until ctx is done. Its timer runs only while messages are pending.
func (j *Janitor) Run(ctx context.Context) error {
	for j.cfg.Store.Await(ctx, pendingFrom(0)) == nil && ctx.Err() == nil {
		j.publishFrom(ctx, 0)
		interval, cancel := context.WithTimeout(ctx, retryInterval)
		for j.cfg.Store.Await(interval, pendingFrom(j.next)) == nil && interval.Err() == nil {
			j.publishFrom(ctx, j.next)
		}
		cancel()
		j.endInterval()
	}
	return nil
}

func pendingFrom(id uint64) func(*mqttstate.State) bool {
	return func(s *mqttstate.State) bool {
		for range s.PendingWills(id) {
			return true
		}
		return false
	}
}

// publishFrom publishes the pending wills, starting at the given ID. It skips those that are already in flight.
func (j *Janitor) publishFrom(ctx context.Context, from uint64) {
	for ctx.Err() == nil {
		piece := j.read(from)
		if len(piece) == 0 {
			return
		}
		from = piece[len(piece)-1].ID + 1
		j.next = max(j.next, from)
		if !j.cfg.Leads() {
			continue
		}
		for vhost, wills := range j.begin(piece) {
			j.cfg.Publish(ctx, vhost, wills, j)
		}
	}
}

func (j *Janitor) read(from uint64) (piece []Will) {
	j.cfg.Store.Read(func(s *mqttstate.State) {
		for w := range s.PendingWills(from) {
			piece = append(piece, Will{w, s.WillStamp(w)})
			if len(piece) == pieceSize {
				return
			}
		}
	})
	return piece
}

// begin marks wills as in flight, and returns the newly marked ones grouped by virtual host.
func (j *Janitor) begin(piece []Will) map[string][]Will {
	j.mu.Lock()
	defer j.mu.Unlock()
	byVHost := make(map[string][]Will)
	for _, w := range piece {
		a := j.attempts[w.ID]
		if a == nil {
			a = &attempt{will: w.PendingWill}
			j.attempts[w.ID] = a
		}
		if !a.inFlight {
			a.inFlight = true
			byVHost[w.VHost] = append(byVHost[w.VHost], w)
		}
	}
	return byVHost
}

// Confirmed implements confirm.Listener. The tags are will IDs.
func (j *Janitor) Confirmed(ids []uint64, err error) {
	var finished []uint64
	for _, id := range ids {
		if j.record(id, err) {
			finished = append(finished, id)
		}
	}
	if len(finished) == 0 {
		return
	}
	// Remove the finished wills from the replicated state. If that fails, they are republished and the queues drop the duplicates.
	j.cfg.Store.Submit(mqttstate.WillsPublished{IDs: finished}, func(mqttstate.Result, error) {
		j.mu.Lock()
		defer j.mu.Unlock()
		for _, id := range finished {
			delete(j.attempts, id)
		}
	})
}

// record stores the outcome of a publish. It returns false if the will message must be retried.
func (j *Janitor) record(id uint64, err error) (finished bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	a := j.attempts[id]
	if errors.Is(err, confirm.ErrRefused) {
		a.rejections++
	}
	switch w := a.will; {
	case err == nil, errors.Is(err, confirm.ErrLost): // ErrLost needs no retry: the transient queue's node failed, so its subscribers are gone
		if w.NotRetained {
			j.cfg.Logger.Warn("MQTT will was published but not retained; delete retained messages or raise the limits in mqtt.retained_message_store",
				"vhost", w.VHost, "client_id", w.ClientID, "topic", w.Will.Topic)
		}
	case errors.Is(err, ErrUnpublishable), a.rejections >= maxRejections:
		j.cfg.Logger.Warn("MQTT will dropped", "vhost", w.VHost, "client_id", w.ClientID, "topic", w.Will.Topic, "error", err)
	default:
		a.inFlight, j.cause = false, err
		j.failed++
		return false
	}
	return true
}

// endInterval logs the failures of the last interval. It also stops tracking failed will messages that another node has since published.
func (j *Janitor) endInterval() {
	oldest := j.read(0)
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.attempts, func(id uint64, a *attempt) bool { return !a.inFlight && (len(oldest) == 0 || id < oldest[0].ID) })
	if j.failed > 0 {
		j.cfg.Logger.Warn("failed to publish MQTT wills; will retry", "wills", j.failed, "error", j.cause)
		j.failed = 0
	}
}
