package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	policies         = "/api/policies/%2F/"
	shovelParameters = "/api/parameters/shovel/%2F/"
	shovelControls   = "/api/shovels/vhost/%2F/"
	// The names of a round's shovels. Only one shovel connects the work queues, so shovels cannot form a loop.
	workShovel   = "shovel"
	mirrorShovel = "stream-shovel"
	// shovelRate limits the load from message loops. A loop forms when a shovel's target dead-letters to the shovel's source.
	shovelRate = 5
)

type object = map[string]any

// seamOperator changes the topology of a round, one request at a time. Requests may fail during a fault. Each outcome is
// recorded, so the operator can continue after a failure.
type seamOperator struct {
	*SeamRound
	rng  *rand.Rand
	node int // the node that receives the current request
}

func (r *SeamRound) newOperator(name string) *seamOperator {
	return &seamOperator{SeamRound: r, rng: r.random(name), node: 1}
}

// change makes one random change through a random node.
func (o *seamOperator) change(ctx context.Context) {
	o.node = o.anyNode(o.rng)
	q := pick(o.rng, o.work...)
	source := pick(o.rng, slices.DeleteFunc(slices.Clone(o.work), func(other *seamQueue) bool { return other == q })...).name
	if q.initial.DeadLetterTo != "" && !oneIn(o.rng, 3) {
		source = q.initial.DeadLetterTo // replay the queue's dead letters
	}
	switch n := o.rng.IntN(20); {
	case n < 4 && q.byPolicy:
		s := withControls(q.drawSettings(o.rng), o.rng)
		o.request(&history.Event{Type: history.SeamConfigure, Queue: q.name, Node: o.node, Settings: &s}, func() error { return o.putPolicy(ctx, o.node, q, s) })
	case n < 6 && q.byPolicy:
		o.removePolicy(ctx, q)
	case n < 9:
		o.editMessages(ctx, history.Event{Type: history.SeamMove, Queue: source, Target: q.name}, "move",
			object{"filter": object{"text": o.prefix}, "limit": 1 + o.rng.IntN(8), "to": object{"queue": q.name}})
	case n < 12:
		o.putShovel(ctx, workShovel, source, q.name, object{"max-message-rate": shovelRate, "src-delete-after": pick(o.rng, "never", "queue-length")})
	case n < 16:
		o.controlShovel(ctx)
	case n < 17:
		e := history.Event{Type: history.SeamPurge, Queue: q.name}
		o.onChannel(ctx, &e, func(ch *amqp.Channel) (err error) {
			e.Count, err = ch.QueuePurge(q.name, false)
			return err
		})
	case n < 18 && o.deletable != nil:
		o.recreate(ctx, o.deletable)
	default:
		o.removeMessage(ctx, q)
	}
}

func (r *SeamRound) putPolicy(ctx context.Context, node int, q *seamQueue, s history.Settings) error {
	return r.c.callJSON(ctx, node, http.MethodPut, policies+q.name, object{"pattern": "^" + q.name + "$", "apply-to": "queues", "definition": definition(s, "")}, nil)
}

// removePolicy deletes q's policy. A 404 counts as an unknown outcome, because a node with stale definitions can return it for a policy
// that still exists.
func (o *seamOperator) removePolicy(ctx context.Context, q *seamQueue) error {
	return o.request(&history.Event{Type: history.SeamConfigure, Queue: q.name, Node: o.node, Settings: new(q.defaults())}, func() error {
		return o.c.callJSON(ctx, o.node, http.MethodDelete, policies+q.name, nil, nil)
	})
}

func messagesOf(queue string) string { return "/api/warren/queues/%2F/" + queue + "/messages" }

func (o *seamOperator) editMessages(ctx context.Context, e history.Event, action string, selection object) {
	e.Node = o.node
	o.request(&e, func() error {
		var result struct {
			Done, Failed int
			Reason       string
		}
		err := o.c.callJSON(ctx, o.node, http.MethodPost, messagesOf(e.Queue)+"/"+action, selection, &result)
		e.Count = result.Done
		if result.Failed > 0 {
			return fmt.Errorf("%d messages failed: %s", result.Failed, result.Reason)
		}
		return err
	})
}

// removeMessage browses a queue and deletes one of its messages.
func (o *seamOperator) removeMessage(ctx context.Context, q *seamQueue) {
	var page struct{ Messages []struct{ Payload string } }
	err := o.c.callJSON(ctx, o.node, http.MethodGet, messagesOf(q.name)+"?limit=5", nil, &page)
	if err != nil || len(page.Messages) == 0 {
		return
	}
	payload := pick(o.rng, page.Messages...).Payload
	if seq, ok := o.identify(q, []byte(payload)); ok {
		o.editMessages(ctx, history.Event{Type: history.SeamRemove, Queue: q.name, Seq: seq}, "delete", object{"filter": object{"text": payload}, "limit": 1})
	}
}

func (o *seamOperator) putShovel(ctx context.Context, name, source, target string, keys object) error {
	keys["src-uri"], keys["src-queue"], keys["src-predeclared"] = "amqp://", source, true
	keys["dest-uri"], keys["dest-queue"], keys["dest-predeclared"] = "amqp://", target, true
	keys["src-prefetch-count"], keys["reconnect-delay"] = 5, 1
	return o.request(&history.Event{Type: history.SeamShovel, Queue: source, Target: target, Node: o.node}, func() error {
		return o.c.callJSON(ctx, o.node, http.MethodPut, shovelParameters+o.prefix+name, object{"value": keys}, nil)
	})
}

// startMirror starts the shovel that copies the stream queue. Call it before publishing, because the shovel reads only new messages.
func (o *seamOperator) startMirror(ctx context.Context) error {
	if o.mirror == nil {
		return nil
	}
	if err := o.putShovel(ctx, mirrorShovel, o.stream.name, o.mirror.name, object{}); err != nil {
		return err
	}
	return o.c.retry(ctx, func() error {
		type status struct{ Name, State string }
		var all []status
		err := o.c.callJSON(ctx, o.node, http.MethodGet, "/api/shovels", nil, &all)
		if err == nil && !slices.Contains(all, status{o.prefix + mirrorShovel, "running"}) {
			return fmt.Errorf("it is not running: %v", all)
		}
		return err
	})
}

// controlShovel pauses, resumes, restarts or deletes a shovel. None of these may lose a message.
func (o *seamOperator) controlShovel(ctx context.Context) {
	name := pick(o.rng, workShovel, mirrorShovel)
	method, action := http.MethodPut, pick(o.rng, "/pause", "/resume")
	if oneIn(o.rng, 3) {
		method, action = http.MethodDelete, "/restart"
		if name == workShovel && oneIn(o.rng, 2) {
			action = ""
		}
	}
	path := shovelControls + o.prefix + name + action
	o.request(&history.Event{Type: history.Note, Node: o.node, Name: method + " " + path}, func() error { return o.c.callJSON(ctx, o.node, method, path, nil, nil) })
}

func (o *seamOperator) onChannel(ctx context.Context, e *history.Event, methods func(*amqp.Channel) error) {
	s, err := o.c.dial(ctx, o.node)
	if err != nil {
		return // no request was sent, so there is nothing to record
	}
	defer s.close()
	e.Node = o.node
	o.request(e, func() error { return s.do(methods) })
}

func (o *seamOperator) recreate(ctx context.Context, q *seamQueue) {
	o.onChannel(ctx, &history.Event{Type: history.SeamRecreate, Queue: q.name}, func(ch *amqp.Channel) error {
		if err := q.delete(ch); err != nil {
			return err
		}
		sleep(ctx, between(o.rng, 0, time.Second))
		return q.declare(ch)
	})
}

// liftLimit removes q's length limit at a time when q's preferred leader will miss the change. It waits until that node stops responding,
// and then sends the request to another node.
func (o *seamOperator) liftLimit(ctx context.Context, q *seamQueue) {
	o.awaitFailure(ctx, q)
	for sleep(ctx, time.Second) {
		o.node = o.c.after(q.home, 1+o.rng.IntN(len(o.c.hosts)-1))
		err := o.removePolicy(ctx, q)
		if err == nil || errors.Is(err, errNotFound) {
			return
		}
	}
}

// awaitFailure waits for q's preferred leader to fail. It polls that node until a request fails or takes more than a second.
func (o *seamOperator) awaitFailure(ctx context.Context, q *seamQueue) {
	s, err := o.c.dial(ctx, q.home)
	if err != nil {
		return
	}
	defer s.drop()
	for err == nil && sleep(ctx, time.Second) {
		timeout := time.AfterFunc(time.Second, s.drop)
		_, err = s.QueueDeclarePassive(q.name, true, false, false, false, nil)
		timeout.Stop()
	}
}

// prepareDrain stops the shovel between the work queues, resumes the stream's shovel, and re-creates a deleted queue.
func (o *seamOperator) prepareDrain(ctx context.Context) error {
	err := o.c.deleteResource(ctx, o.node, shovelParameters+o.prefix+workShovel)
	if o.mirror != nil {
		err = errors.Join(err, o.c.callJSON(ctx, o.node, http.MethodPut, shovelControls+o.prefix+mirrorShovel+"/resume", nil, nil))
	}
	if o.deletable != nil {
		err = errors.Join(err, o.c.request(ctx, o.node, o.deletable.declare))
	}
	return err
}
