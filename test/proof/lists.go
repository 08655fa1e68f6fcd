package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	listed      = 100_000 // queues, of which each tenth has a message
	listedShort = 10_000
	pageLimit   = 200 * time.Millisecond
	scrapeLimit = 100 * time.Millisecond
	besides     = 5  // times as long, in the short form: others use the machine, too
	listAsks    = 20 // of which the two slowest do not count
)

// lists asks for what operators' pages and Prometheus ask for again and again, where there are very many
// queues. -n gives hundreds of thousands.
func lists(ctx context.Context, r *run) error {
	count, patience := listed, time.Duration(1)
	switch {
	case r.times > 0:
		count = r.times * 100_000
	case r.short:
		count, patience = listedShort, besides
	}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		n := w.Nodes[0]
		begin := time.Now()
		if err := define(ctx, n, count); err != nil {
			return err
		}
		r.printf("%d queues are imported in %.1f s", count, time.Since(begin).Seconds())
		var slow error
		api := func(path string) (urls []string) {
			for _, n := range w.Nodes {
				urls = append(urls, "http://guest:guest@"+n.HTTP+"/api/"+path)
			}
			return urls
		}
		for _, c := range []struct {
			what  string
			urls  []string
			limit time.Duration
		}{
			{"the first page of the list of queues", api("queues?page=1&page_size=100"), pageLimit},
			{"the one in its middle", api(fmt.Sprintf("queues?page=%d&page_size=100", count/200)), pageLimit},
			{"the longest queues", api("queues?page=1&page_size=100&sort=messages&sort_reverse=true"), pageLimit},
			{"the oldest messages", api("queues?page=1&page_size=100&sort=oldest_ready_at"), pageLimit},
			{"the most messages on disk", api("queues?page=1&page_size=100&sort=messages_persistent&sort_reverse=true"), pageLimit},
			{"the shortest queues on disk", api(fmt.Sprintf("queues?page=%d&page_size=100&sort=message_bytes_persistent", count/200)), pageLimit},
			{"who is idle for long", api("queues?page=1&page_size=100&sort=idle_since"), pageLimit},
			{"those that a policy limits", api("queues?page=1&page_size=100&sort=effective_policy_definition.max-length"), pageLimit},
			{"those with a delivery limit", api("queues?page=1&page_size=100&sort=delivery_limit"), pageLimit},
			{"those with a name", api("queues?page=1&page_size=100&name=-0000"), pageLimit},
			{"the overview", api("overview"), pageLimit},
			{"a scrape", []string{"http://" + n.Metrics + "/metrics"}, scrapeLimit},
		} {
			first, again, err := timed(ctx, c.urls)
			if err != nil {
				return fmt.Errorf("%s: %w", c.what, err)
			}
			limit := c.limit * patience
			r.printf("%-38s %4d ms at first, then %3d (limit %d)", c.what, first.Milliseconds(), again.Milliseconds(), limit.Milliseconds())
			if took := max(first, again); took > limit {
				slow = errors.Join(slow, fmt.Errorf("%s of %d queues takes %v, more than %v", c.what, count, took.Round(time.Millisecond), limit))
			}
		}
		return slow
	})
}

// define makes queues, and gives each tenth a message.
func define(ctx context.Context, n *cluster.Node, count int) error {
	type object = map[string]any
	queues, bindings := make([]object, count), []object{}
	for i := range queues {
		name := fmt.Sprintf("queue-%06d", i)
		queues[i] = object{"name": name, "vhost": "/", "durable": true, "auto_delete": false, "arguments": object{}}
		if i%10 == 0 {
			bindings = append(bindings, object{"source": "amq.fanout", "vhost": "/", "destination": name, "destination_type": "queue", "routing_key": "", "arguments": object{}})
		}
	}
	api := "http://guest:guest@" + n.HTTP + "/api/"
	if _, err := asked(ctx, http.MethodPost, api+"definitions", object{"queues": queues, "bindings": bindings}); err != nil {
		return err
	}
	_, err := asked(ctx, http.MethodPost, api+"exchanges/%2F/amq.fanout/publish", object{"properties": object{}, "routing_key": "", "payload": "m", "payload_encoding": "string"})
	return err
}

// timed is how long the first answer takes, for which a node may have to make an order, in the median of the nodes; and
// how long those of one node take after that, but for the slowest ones.
func timed(ctx context.Context, urls []string) (first, again time.Duration, err error) {
	var times []time.Duration
	for _, url := range slices.Concat(urls, slices.Repeat(urls[:1], listAsks)) {
		begin := time.Now()
		if _, err := asked(ctx, http.MethodGet, url, nil); err != nil {
			return 0, 0, err
		}
		times = append(times, time.Since(begin))
	}
	firsts, others := times[:len(urls)], times[len(urls):]
	slices.Sort(firsts)
	slices.Sort(others)
	return firsts[len(firsts)/2], others[len(others)-3], nil
}

// asked sends a request, and reads the answer to its end.
func asked(ctx context.Context, method, url string, body any) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %.200s", answer.Status, b)
	}
	return b, err
}
