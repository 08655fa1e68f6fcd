package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

const (
	listed      = 100_000 // number of queues
	listedShort = 10_000
	firstLimit  = time.Second // time limit for a request that must sort the list
	pageLimit   = 200 * time.Millisecond
	scrapeLimit = 100 * time.Millisecond
	busyFactor  = 5  // multiplier for the limits with -short, when the machine may be busy
	listAsks    = 20 // repetitions per request; the two slowest are ignored, because they may have had to rebuild an expired sort cache
)

// lists measures the latency of management UI and Prometheus requests on a cluster with many queues. In the first round, 1 in 10 queues has
// a message. The second round starts right after all other queues get a message. -n is in units of 100,000 queues.
func lists(ctx context.Context, r *run) error {
	count, patience := listed, time.Duration(1)
	switch {
	case r.times > 0:
		count = r.times * 100_000
	case r.short:
		count, patience = listedShort, busyFactor
	}
	options := cluster.Options{Spread: true} // no queue may move during the measurement; see define
	return withCluster(ctx, r, options, func(w *cluster.Warren) error {
		var some, others fleet
		for i := range count {
			part := &others
			if i%10 == 0 {
				part = &some
			}
			part.names = append(part.names, fmt.Sprintf("queue-%06d", i))
		}
		begin := time.Now()
		if err := define(ctx, w.Nodes[0], slices.Concat(some.names, others.names)); err != nil {
			return err
		}
		r.printf("%d queues are imported in %.1f s", count, time.Since(begin).Seconds())
		var slow error
		for round, part := range []*fleet{&some, &others} {
			oldest := len(part.names) / 2 // index of the queue that gets the oldest timestamp; each following queue, wrapping around, gets a newer one
			if err := part.publish(ctx, w.Addrs(), func(i int) amqp.Publishing {
				age := (round+1)*count - (len(part.names)+i-oldest)%len(part.names)
				return amqp.Publishing{Timestamp: begin.Add(-time.Duration(age) * time.Second), Body: []byte("m")}
			}); err != nil {
				return err
			}
			r.printf("%d of them have just got a message", len(part.names))
			for _, l := range listings(w, count, part.names[oldest]) {
				slow = errors.Join(slow, l.try(ctx, r, patience))
			}
		}
		return slow
	})
}

// listing describes an HTTP request to time on a set of nodes.
type listing struct {
	what  string
	urls  []string
	first time.Duration // time limit for the first request
	limit time.Duration // time limit for later requests
	has   string        // regular expression that the response must match
	pause time.Duration // delay between requests, for statistics that are sampled; if set, only the last response must match has
}

// listings returns the requests to measure. count is the number of queues, and oldest is the queue with the oldest timestamp.
func listings(w *cluster.Warren, count int, oldest string) []listing {
	api := func(what, path, has string) listing {
		l := listing{what: what, first: firstLimit, limit: pageLimit, has: has}
		for _, n := range w.Nodes {
			l.urls = append(l.urls, "http://guest:guest@"+n.HTTP+"/api/"+path)
		}
		return l
	}
	page := func(what string, number int, query string) listing {
		return api(what, fmt.Sprintf("queues?page=%d&page_size=100%s", number, query), `"item_count":100,`)
	}
	// The queues that got a message first have the highest average length, so they must be listed first. The sort cache expires during this
	// measurement, so repeated requests get the same generous time limit as the first one.
	moving := api("the longest queues of the last minute", "queues?page=1&page_size=100&sort=messages_details.avg&sort_reverse=true&lengths_age=60&lengths_incr=1",
		`"items":\[{"name":"queue-\d+0"`)
	moving.pause, moving.limit = time.Second, firstLimit
	overview := api("the overview", "overview", fmt.Sprintf(`"queues":%d`, count))
	overview.first = pageLimit
	return []listing{
		page("the first page of the list of queues", 1, ""),
		page("the one in its middle", count/200, ""),
		page("the busiest of the last ten minutes", 1, "&sort=message_stats.publish_details.avg_rate&sort_reverse=true&msg_rates_age=600&msg_rates_incr=60"),
		api("the oldest timestamps", "queues?page=1&page_size=100&sort=head_message_timestamp", `"items":\[{"name":"`+oldest+`"`),
		page("the longest queues", 1, "&sort=messages&sort_reverse=true"),
		page("the oldest messages", 1, "&sort=oldest_ready_at"),
		page("the most messages on disk", 1, "&sort=messages_persistent&sort_reverse=true"),
		page("the shortest queues on disk", count/200, "&sort=message_bytes_persistent"),
		page("the longest idle queues", 1, "&sort=idle_since"),
		page("those that a policy limits", 1, "&sort=effective_policy_definition.max-length"),
		page("those with a delivery limit", 1, "&sort=delivery_limit"),
		page("those with an owner", 1, "&sort=owner_pid_details.name"),
		page("those with a name", 1, "&name=-0000"),
		overview,
		{what: "a scrape", urls: []string{"http://" + w.Nodes[0].Metrics + "/metrics"}, first: scrapeLimit, limit: scrapeLimit, has: "rabbitmq_queues"},
		moving,
	}
}

// try prints the latencies and checks their limits.
func (l listing) try(ctx context.Context, r *run, patience time.Duration) error {
	first, again, err := l.timed(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", l.what, err)
	}
	maxFirst, maxAgain := l.first*patience, l.limit*patience
	r.printf("%-38s %4d ms at first (limit %d), then %3d (limit %d)", l.what, first.Milliseconds(), maxFirst.Milliseconds(), again.Milliseconds(), maxAgain.Milliseconds())
	if first > maxFirst || again > maxAgain {
		return fmt.Errorf("%s takes %v at first and then %v; the limits are %v and %v", l.what, first.Round(time.Millisecond), again.Round(time.Millisecond), maxFirst, maxAgain)
	}
	return nil
}

// define creates queues by importing definitions. It spreads them over the nodes, because automatic balancing would otherwise move their
// leaders during the measurement, and a new leader has no samples from which to compute an average.
func define(ctx context.Context, n *cluster.Node, names []string) error {
	type object = map[string]any
	queues, arguments := make([]object, len(names)), object{"x-queue-leader-locator": "balanced"}
	for i, name := range names {
		queues[i] = object{"name": name, "vhost": "/", "durable": true, "auto_delete": false, "arguments": arguments}
	}
	_, err := httpRequest(ctx, http.MethodPost, "http://guest:guest@"+n.HTTP+"/api/definitions", object{"queues": queues})
	return err
}

// timed returns two latencies. `first` is the median latency of the first request to each node. That request may have to build a sort
// index. `again` is the third highest latency among repeated requests to one node.
func (l listing) timed(ctx context.Context) (first, again time.Duration, err error) {
	var times []time.Duration
	has, urls := regexp.MustCompile(l.has), slices.Concat(l.urls, slices.Repeat(l.urls[:1], listAsks))
	for i, url := range urls {
		begin := time.Now()
		answer, err := httpRequest(ctx, http.MethodGet, url, nil)
		if err != nil {
			return 0, 0, err
		}
		times = append(times, time.Since(begin))
		if settled := l.pause == 0 || i == len(urls)-1; settled && !has.Match(answer) {
			return 0, 0, fmt.Errorf("there is no %s in %.200s", l.has, answer)
		}
		time.Sleep(time.Until(begin.Add(l.pause)))
	}
	firsts, others := times[:len(l.urls)], times[len(l.urls):]
	slices.Sort(firsts)
	slices.Sort(others)
	return firsts[len(firsts)/2], others[len(others)-3], nil
}

// httpRequest sends a request and returns the response body.
func httpRequest(ctx context.Context, method, url string, body any) ([]byte, error) {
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
