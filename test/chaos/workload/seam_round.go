package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/mqttclient"
)

// auditPeriod is the interval between readings of the queues' message counters during a drain.
const auditPeriod = time.Second

// SeamRound is one round of the feature interaction ("seam") workload: a random topology and its clients. A campaign starts the round on a
// healthy cluster, injects faults, and calls Audit after recovery.
//
// A long campaign uses many rounds, because the checks weaken as a round goes on. Once a queue setting or a request with an unknown outcome
// could explain a missing message, real losses can go unnoticed for the rest of the round.
type SeamRound struct {
	seamTopology
	c      *Clients
	number int
	prefix string       // prefix of all object names in the round
	seq    atomic.Int64 // sequence number of the last message

	// Sets of sequence numbers: streamed holds the stream queue's confirmed messages, and delivered holds all delivered messages. Together
	// they show whether the stream has been fully read. The broker's counters cannot, because a stream keeps consumed messages.
	streamed, delivered sync.Map

	stop    context.CancelFunc
	running sync.WaitGroup
}

// StartSeamRound creates a round's topology and starts its clients. Round numbers start at 1. The caller must call Audit.
func (c *Clients) StartSeamRound(ctx context.Context, number int) (*SeamRound, error) {
	r := &SeamRound{c: c, number: number, prefix: fmt.Sprintf("seam%d-", number)}
	r.seamTopology = drawTopology(r.random("topology"), r.prefix, len(c.hosts))
	r.addControls(r.random("controls"), r.prefix, len(c.hosts))
	for _, q := range r.all {
		if err := r.c.retry(ctx, func() error { return r.create(ctx, q) }); err != nil {
			return nil, fmt.Errorf("create %s: %w", q.name, err)
		}
	}
	operator := r.newOperator("operator")
	if err := r.c.retry(ctx, func() error { return operator.startMirror(ctx) }); err != nil {
		return nil, fmt.Errorf("start the shovel from %s: %w", r.stream.name, err)
	}
	active, stop := context.WithCancel(ctx)
	r.stop = stop
	r.running.Go(func() {
		for sleep(active, between(operator.rng, retryDelay, 1200*time.Millisecond)) {
			operator.change(ctx) // use ctx, because Audit cancels `active`, and a canceled request would have an unknown outcome
		}
	})
	for _, q := range r.backlogs {
		r.running.Go(func() { r.newOperator(q.name).liftLimit(active, q) })
	}
	for _, q := range r.all {
		if q != r.mirror {
			r.running.Go(func() { r.newPublisher(q).run(active) })
		}
		if q.consumed || q.kind == MQTT {
			r.running.Go(func() { r.newConsumer(q).run(active) })
		}
	}
	return r, nil
}

func (r *SeamRound) random(client string) *rand.Rand { return r.c.random(r.prefix + client) }

func (r *SeamRound) anyNode(rng *rand.Rand) int { return 1 + rng.IntN(len(r.c.hosts)) }

func (r *SeamRound) record(e history.Event) {
	e.Round = r.number
	r.c.rec.Record(e)
}

// request calls send(), stores the outcome in e, and records e.
func (r *SeamRound) request(e *history.Event, send func() error) error {
	e.Since, e.Outcome = r.c.rec.Now(), history.OK
	err := send()
	if err != nil {
		e.Outcome, e.Detail = history.Unknown, err.Error()
	}
	if errors.Is(err, errNotSent) {
		e.Outcome = history.Refused
	}
	r.record(*e)
	return err
}

func (r *SeamRound) create(ctx context.Context, q *seamQueue) error {
	return r.request(&history.Event{Type: history.SeamConfigure, Queue: q.name, Node: q.home, Name: q.kind, Settings: &q.initial}, func() error {
		if q.kind == MQTT {
			return r.c.createSession(ctx, q.session())
		}
		if q.byPolicy {
			if err := r.putPolicy(ctx, q.home, q, q.initial); err != nil {
				return err
			}
		}
		return r.c.request(ctx, q.home, q.declare)
	})
}

// Audit stops the round's clients, consumes all messages, records each queue's message counters, and deletes the topology.
func (r *SeamRound) Audit(ctx context.Context) error {
	r.stop()
	r.running.Wait()
	if err := r.c.retry(ctx, func() error { return r.newOperator("audit").prepareDrain(ctx) }); err != nil {
		return fmt.Errorf("prepare the drain of round %d: %w", r.number, err)
	}
	for _, e := range r.drain(ctx) {
		r.record(e)
	}
	if err := r.c.retry(ctx, func() error { return r.deleteAll(ctx) }); err != nil {
		return fmt.Errorf("delete the topology of round %d: %w", r.number, err)
	}
	return nil
}

// drain consumes until two consecutive readings of the queues' counters are equal and show no messages. A single reading could miss a
// message in transit between queues. On a timeout, drain returns the last reading, and the history checks report the violation.
func (r *SeamRound) drain(ctx context.Context) (audits []history.Event) {
	defer r.running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for _, q := range r.all {
		if q != r.stream || r.mirror == nil {
			r.running.Go(func() { r.newConsumer(q).drain(ctx) })
		}
	}
	for deadline := time.Now().Add(r.c.limit(stepLimit)); time.Now().Before(deadline) && sleep(ctx, auditPeriod); {
		previous := audits
		var empty bool
		audits, empty = r.readLedgers(ctx)
		if empty && r.streamIsRead() && reflect.DeepEqual(previous, audits) {
			break
		}
	}
	return audits
}

func (r *SeamRound) streamIsRead() bool {
	for seq := range r.streamed.Range {
		if _, ok := r.delivered.Load(seq); !ok {
			return false
		}
	}
	return true
}

func (r *SeamRound) readLedgers(ctx context.Context) (audits []history.Event, empty bool) {
	empty = true
	for i, q := range r.all {
		var state struct{ Ledger *history.Counts }
		e := history.Event{Type: history.SeamAudit, Queue: q.name, Node: r.c.after(1, i)}
		if err := r.c.callJSON(ctx, e.Node, http.MethodGet, "/api/queues/%2F/"+q.name, nil, &state); err != nil {
			e.Detail = err.Error()
		}
		e.Counts = state.Ledger
		empty = empty && e.Counts != nil && (e.Counts.Held == 0 || q == r.stream) && e.Counts.DeadLetters["pending"] == 0
		audits = append(audits, e)
	}
	return audits, empty
}

func (r *SeamRound) deleteAll(ctx context.Context) error {
	err := r.c.deleteResource(ctx, 1, shovelParameters+r.prefix+mirrorShovel)
	for _, q := range r.all {
		if q.kind != MQTT {
			err = errors.Join(err, r.c.request(ctx, q.home, q.delete), r.c.deleteResource(ctx, q.home, policies+q.name))
			continue
		}
		conn, _, dialErr := r.c.dialMQTT(ctx, q.home, q.session().version, mqttclient.Clean(q.key))
		if dialErr != nil {
			return dialErr
		}
		conn.Close()
	}
	return err
}
