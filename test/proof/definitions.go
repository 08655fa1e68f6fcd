package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	definedQueues      = 1_000_000
	definedQueuesShort = 5_000
	definedQueuesUnit  = 50_000

	// The limits for the live heap, in bytes on each node. They apply only to a full run, because the nodes' caches distort a smaller one.
	queueHeapLimit   = 2000
	bindingHeapLimit = 300 // the mean of direct and topic bindings

	definedRestartLimit = time.Minute
	importers           = 6      // concurrent imports
	importEntries       = 5_000  // entries per import
	fetchedQueues       = 10_000 // maximum number of queues from which the message is fetched
)

// manyDefinitions measures the memory of idle quorum queues with one binding each, and the time to restart the cluster. Half of the
// bindings are direct, and half are topic bindings. -n is in units of 50,000 queues.
func manyDefinitions(ctx context.Context, r *run) error {
	f := newFleet(r.size(definedQueues, definedQueuesShort, definedQueuesUnit))
	f.route = func(i int) (exchange, key string) {
		if i < len(f.names)/2 {
			return "amq.direct", fmt.Sprintf("device.%d.commands", i)
		}
		return "amq.topic", fmt.Sprintf("device.%d.commands", i)
	}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		p := &definitionsProof{fleet: f, r: r, w: w}
		for _, step := range []func(context.Context) error{p.create, p.restart, p.verify} {
			if err := step(ctx); err != nil {
				return errors.Join(p.missed, err)
			}
		}
		return p.missed
	})
}

type definitionsProof struct {
	*fleet
	r      *run
	w      *cluster.Warren
	memory nodeMemory // the last measurement
	missed error      // limits that were exceeded; the proof continues, so that it prints all figures
}

func (p *definitionsProof) create(ctx context.Context) (err error) {
	if p.memory, err = measureMemory(ctx, p.w); err != nil {
		return err
	}
	n := len(p.names)
	queue, err := p.add(ctx, "queues", "queues", 0, n, p.queueEntry)
	if err != nil {
		return err
	}
	direct, err := p.add(ctx, "direct bindings", "bindings", 0, n/2, p.bindingEntry)
	if err != nil {
		return err
	}
	topic, err := p.add(ctx, "topic bindings", "bindings", n/2, n, p.bindingEntry)
	if err != nil {
		return err
	}
	if binding := (direct + topic) / 2; n >= definedQueues && (queue > queueHeapLimit || binding > bindingHeapLimit) {
		p.missed = fmt.Errorf("a queue takes %d bytes and a binding %d; the limits are %d and %d", queue, binding, queueHeapLimit, bindingHeapLimit)
	}
	return nil
}

func (p *definitionsProof) queueEntry(i int) any {
	return map[string]any{"vhost": "/", "name": p.names[i], "durable": true, "arguments": map[string]any{"x-queue-type": "quorum"}}
}

// bindingEntry returns the binding of queue i. A topic binding has a wildcard as its last word.
func (p *definitionsProof) bindingEntry(i int) any {
	exchange, key := p.route(i)
	if exchange == "amq.topic" {
		key = strings.TrimSuffix(key, "commands") + [...]string{"*", "#"}[i%2]
	}
	return map[string]any{"vhost": "/", "source": exchange, "destination": p.names[i], "destination_type": "queue", "routing_key": key}
}

// add imports the entries [from, to) of a category through all nodes. It returns the growth of the live heap per entry.
func (p *definitionsProof) add(ctx context.Context, what, category string, from, to int, entry func(int) any) (int64, error) {
	begin, before := time.Now(), p.memory
	err := wait.Parallel(importers, func(importer int) (err error) {
		var entries []any
		for i := from + importer; i < to && err == nil; i += importers {
			entries = append(entries, entry(i))
			if len(entries) == importEntries || i+importers >= to {
				_, err = httpRequest(ctx, http.MethodPost, p.url(importer, "definitions"), map[string]any{category: entries})
				entries = nil
			}
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("import %s: %w", what, err)
	}
	took, count := time.Since(begin).Seconds(), int64(to-from)
	if p.memory, err = measureMemory(ctx, p.w); err != nil {
		return 0, err
	}
	heap := (p.memory.heap - before.heap) / count
	p.r.printf("%d %s imported in %.1f s (%.0f per second); bytes for each on a node: %d live heap, %d resident",
		count, what, took, float64(count)/took, heap, (p.memory.resident-before.resident)/count)
	return heap, nil
}

func (p *definitionsProof) url(node int, path string) string {
	return "http://guest:guest@" + p.w.Nodes[node%len(p.w.Nodes)].HTTP + "/api/" + path
}

// restart kills all nodes, and measures the time until they are ready and queues of all groups respond.
func (p *definitionsProof) restart(ctx context.Context) error {
	if err := p.w.Kill(); err != nil {
		return err
	}
	begin := time.Now()
	empty := func(ctx context.Context) error { return p.fetch(ctx, fetchedQueues/10, func(int) string { return "" }) }
	for _, step := range []func(context.Context) error{p.w.Start, p.w.AwaitWhole, empty} {
		if err := limited(ctx, 3*definedRestartLimit, step); err != nil {
			return fmt.Errorf("restart: %w", err)
		}
	}
	took := time.Since(begin)
	if took > definedRestartLimit {
		p.missed = errors.Join(p.missed, fmt.Errorf("the restart took %.1f s", took.Seconds()))
	}
	return p.report(ctx, fmt.Sprintf("all nodes killed and started: serving after %.1f s (limit %.0f s)", took.Seconds(), definedRestartLimit.Seconds()))
}

// verify publishes one message through every binding, checks that every queue holds exactly one, and fetches a sample.
func (p *definitionsProof) verify(ctx context.Context) error {
	begin := time.Now()
	if err := p.publish(ctx, p.w.Addrs(), func(i int) amqp.Publishing { return amqp.Publishing{Body: []byte(p.names[i])} }); err != nil {
		return err
	}
	if err := limited(ctx, settleLimit, func(ctx context.Context) error {
		return wait.Poll(ctx, time.Second, func() error { return errors.Join(p.firstHoldsOne(ctx, false), p.firstHoldsOne(ctx, true)) })
	}); err != nil {
		return err
	}
	if err := p.fetch(ctx, fetchedQueues, func(i int) string { return p.names[i] }); err != nil {
		return err
	}
	return p.report(ctx, fmt.Sprintf("every queue has stored a message from its binding after %.1f s", time.Since(begin).Seconds()))
}

// firstHoldsOne checks that all queues are listed, and that the shortest or the longest queue holds one message.
func (p *definitionsProof) firstHoldsOne(ctx context.Context, longest bool) error {
	var page struct {
		Total int `json:"total_count"`
		Items []struct {
			Name     string
			Messages int
		}
	}
	body, err := httpRequest(ctx, http.MethodGet, p.url(0, fmt.Sprint("queues?page=1&page_size=1&sort=messages&sort_reverse=", longest)), nil)
	if err == nil {
		err = json.Unmarshal(body, &page)
	}
	if err == nil && (page.Total != len(p.names) || len(page.Items) != 1 || page.Items[0].Messages != 1) {
		err = fmt.Errorf("the queues sorted by length are %+v, want %d queues with 1 message each", page, len(p.names))
	}
	return err
}

// fetch gets a message from about count queues and compares its body. An empty body means that the queue must be empty.
func (p *definitionsProof) fetch(ctx context.Context, count int, body func(queue int) string) error {
	return p.spread(ctx, p.w.Addrs(), declarers, func(ch *amqp.Channel, from, to int) error {
		for i := from; i < to; i += max(1, len(p.names)/count) {
			d, _, err := ch.Get(p.names[i], true)
			if err != nil {
				return fmt.Errorf("get from %s: %w", p.names[i], err)
			}
			if string(d.Body) != body(i) {
				return fmt.Errorf("%s delivered %q, want %q", p.names[i], d.Body, body(i))
			}
		}
		return nil
	})
}

func (p *definitionsProof) report(ctx context.Context, event string) error {
	m, err := measureMemory(ctx, p.w)
	if err == nil {
		p.r.printf("%s; a node has %d MB of live heap, %d MB resident", event, m.heap/1e6, m.resident/1e6)
	}
	return err
}

// nodeMemory is the mean memory of the nodes after a garbage collection, in bytes. Resident memory excludes mapped files.
type nodeMemory struct{ heap, resident int64 }

func measureMemory(ctx context.Context, w *cluster.Warren) (mean nodeMemory, err error) {
	all, err := collected(ctx, w)
	if err != nil {
		return mean, err
	}
	for i, n := range w.Nodes {
		heap, err := heapBytes(ctx, n)
		if err != nil {
			return mean, fmt.Errorf("read the heap size of %s: %w", n.Name, err)
		}
		mean.heap += heap / int64(len(all))
		mean.resident += all[i].anonymous / int64(len(all))
	}
	return mean, nil
}

func heapBytes(ctx context.Context, n *cluster.Node) (int64, error) {
	text, err := httpcall.Get(ctx, "http://"+n.Metrics+"/metrics/memory-breakdown")
	if err != nil {
		return 0, err
	}
	_, text, _ = strings.Cut(text, "\nrabbitmq_memory_binary_heap_bytes ")
	text, _, _ = strings.Cut(text, "\n")
	bytes, err := strconv.ParseFloat(text, 64)
	return int64(bytes), err
}
