//go:build system

package clients

import (
	"context"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestCeleryRunsAtMostMaxUnackedTasksThroughAFailover(t *testing.T) {
	const limit, workers, slots, tasks = 3, 3, 2, 40
	ctx, cancel := context.WithTimeout(t.Context(), celeryLimit)
	defer cancel()
	r := startCeleryRig(ctx, t, fmt.Sprintf(`{"max-unacked": %d}`, limit))
	r.publish(ctx, "first", tasks)
	leader, followers := r.roles(ctx)
	for i := range workers {
		// With a higher multiplier, a task could take one of the queue's places while it waits in a busy worker.
		r.startWorker(ctx, followers[i%len(followers)], fmt.Sprint("worker", i), slots, 1)
	}
	conn, ran := r.connect(followers[0]), map[string]bool{}
	for finished := 0; finished < tasks; finished++ {
		for len(r.running) < min(limit, tasks-finished) {
			id := r.awaitStart(ctx).id
			if ran[id] {
				t.Fatalf("task %s ran twice, although its worker stayed connected", id)
			}
			ran[id] = true
		}
		// Every task that has not started is still in the queue, although all workers are consuming and half of their slots are free.
		r.awaitQueue(ctx, conn, workers, tasks-len(ran))
		if finished == tasks/2 { // one task finishes while the queue has no leader, and the others run through the election
			if now, _ := r.roles(ctx); now != leader {
				t.Fatalf("the queue's preferred leader changed from %s to %s", leader.Name, now.Name)
			}
			check(t, leader.Kill())
		}
		r.finishOldest()
	}
	r.awaitQueue(ctx, conn, workers, 0)
}

func TestCeleryStartsASecondTenantsTaskWithinOnePrefetchWindow(t *testing.T) {
	const backlog, slots, multiplier = 100_000, 2, 4 // 4 is Celery's default
	const window = slots * multiplier
	ctx, cancel := context.WithTimeout(t.Context(), celeryLimit)
	defer cancel()
	r := startCeleryRig(ctx, t, `{"fair-key": "header:tenant"}`)
	r.publish(ctx, "first", 1)
	leader, followers := r.roles(ctx)
	conn := r.connect(leader)
	r.awaitQueue(ctx, conn, 0, 1)
	repeatTask(t, conn, backlog)
	r.awaitQueue(ctx, conn, 0, backlog)

	r.startWorker(ctx, followers[0], "worker", slots, multiplier)
	for range slots {
		r.awaitStart(ctx)
	}
	r.awaitQueue(ctx, conn, 1, backlog-window)
	r.publish(ctx, "second", 1)
	r.awaitQueue(ctx, conn, 1, backlog-window+1)
	for ahead := range window {
		r.finishOldest()
		if r.awaitStart(ctx).tenant == "second" {
			t.Logf("%d tasks of the first tenant started ahead of the second tenant's", ahead)
			return
		}
	}
	t.Errorf("the second tenant's task is not among the next %d that started", window)
}

// repeatTask replaces the queue's only task with copies that have new IDs. Celery would take minutes to publish them.
func repeatTask(t *testing.T, conn *amqp.Connection, copies int) {
	ch, err := conn.Channel()
	check(t, err)
	d, found, err := ch.Get(celeryQueue, true)
	check(t, err)
	if !found {
		t.Fatal("the queue has no task to repeat")
	}
	for i := range copies {
		id := fmt.Sprint("copy-", i)
		d.Headers["id"], d.Headers["root_id"] = id, id
		check(t, ch.Publish(d.Exchange, d.RoutingKey, false, false, amqp.Publishing{
			Headers: d.Headers, ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode,
			CorrelationId: id, ReplyTo: d.ReplyTo, Body: d.Body,
		}))
	}
}
