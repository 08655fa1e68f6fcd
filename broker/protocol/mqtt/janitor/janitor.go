// Package janitor publishes the wills of MQTT clients.
//
// The replicated state (broker/mqttstate) releases a will when it becomes due, whether its connection closed or its
// node failed. Every node runs a Janitor, but only the one on the meta leader publishes. A will is removed from the
// state only after its queues have confirmed it. If the leader fails in between, the next leader publishes the will
// again with the same stamp, and the queues that already have it ignore it.
package janitor

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// retryInterval is how often failed wills are retried, and how soon a new leader takes over pending wills.
	retryInterval = time.Second
	// pieceSize is how many wills are read under one lock of the store.
	pieceSize = 256
	// maxRejections is how many times a will may be rejected before it is dropped. Rejections are retried because a publish reports only
	// one error: one queue's rejection can hide a temporary failure in another target queue.
	maxRejections = 10
)

// ErrUnpublishable is the outcome of a will that can never be published, for example because its exchange is missing.
var ErrUnpublishable = errors.New("the will cannot be published")

// Store is the part of the replicated state that a Janitor uses.
type Store interface {
	Submit(c mqttstate.Command, done func(mqttstate.Result, error))
	Read(read func(*mqttstate.State))
	// Await returns when the local copy meets a condition.
	Await(ctx context.Context, condition func(*mqttstate.State) bool) error
}

// Will is a pending will with its stamp.
type Will struct {
	*mqttstate.PendingWill
	Stamp queue.Stamp
}

// Config holds a Janitor's dependencies. All are required.
type Config struct {
	Store Store
	// Leads reports whether this node should publish. Two nodes may do so at once without harm.
	Leads func() bool
	// Publish publishes the wills of one virtual host in order, without waiting for confirms. It reports each will's ID to
	// outcomes exactly once, with a nil error if all target queues stored the will.
	Publish func(ctx context.Context, vhost string, wills []Will, outcomes confirm.Hearer)
	Logger  *slog.Logger
}

// Janitor publishes pending wills.
type Janitor struct {
	cfg  Config
	next uint64 // wills with lower IDs have been seen; used only by Run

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

// Run publishes wills until ctx ends. It uses no timer while no will is pending.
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

// Confirmed implements confirm.Hearer. The tags are will IDs.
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
	// If the removal fails, the wills are published again and the queues drop the duplicates.
	j.cfg.Store.Submit(mqttstate.WillsPublished{IDs: finished}, func(mqttstate.Result, error) {
		j.mu.Lock()
		defer j.mu.Unlock()
		for _, id := range finished {
			delete(j.attempts, id)
		}
	})
}

// record notes the outcome of a publish and reports whether the will needs no further attempt.
func (j *Janitor) record(id uint64, err error) (finished bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	a := j.attempts[id]
	if errors.Is(err, confirm.ErrRefused) {
		a.rejections++
	}
	switch w := a.will; {
	case err == nil, errors.Is(err, confirm.ErrLost): // a transient queue lost with its node has no subscribers left, so do not retry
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

// endInterval logs the failures of the last interval, and forgets failed wills that are no longer pending because
// another node has published them.
func (j *Janitor) endInterval() {
	oldest := j.read(0)
	j.mu.Lock()
	defer j.mu.Unlock()
	for id, a := range j.attempts {
		if !a.inFlight && (len(oldest) == 0 || id < oldest[0].ID) {
			delete(j.attempts, id)
		}
	}
	if j.failed > 0 {
		j.cfg.Logger.Warn("failed to publish MQTT wills; will retry", "wills", j.failed, "error", j.cause)
		j.failed = 0
	}
}
