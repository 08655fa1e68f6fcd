package node_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// BenchmarkNodeOf100000Queues measures frequent requests: a page of the queue list, the doctor's report and a metrics scrape. Every
// tenth queue holds a message.
func BenchmarkNodeOf100000Queues(b *testing.B) {
	n := live.Start(b, node.Config{Metrics: "127.0.0.1:0"}, "n1")[0]
	type object map[string]any
	var queues, bindings []object
	for i := range 100_000 {
		name := fmt.Sprintf("queue-%06d", i*7919%100_000)
		queues = append(queues, object{"name": name, "vhost": "/", "durable": true, "auto_delete": false, "arguments": object{}})
		if i%10 == 0 {
			bindings = append(bindings, object{
				"source": "amq.fanout", "vhost": "/", "destination": name, "destination_type": "queue", "routing_key": "", "arguments": object{},
			})
		}
	}
	api := "http://guest:guest@" + n.HTTP + "/api/"
	post(b, api+"definitions", object{"queues": queues, "bindings": bindings})
	post(b, api+"exchanges/%2F/amq.fanout/publish", object{"properties": object{}, "routing_key": "", "payload": "m", "payload_encoding": "string"})

	const page = "queues?page_size=100&page="
	for _, c := range []struct{ name, url string }{
		{"FirstPage", api + page + "1"},
		{"PageInTheMiddle", api + page + "500"},
		{"Filtered", api + page + "1&name=-0000"},
		{"MostMessages", api + page + "1&sort=messages&sort_reverse=true"},
		{"FewestMessages", api + page + "500&sort=messages"},
		{"FastestPublished", api + page + "1&sort=message_stats.publish_details.rate&sort_reverse=true"},
		{"BestServed", api + page + "1&sort=consumer_capacity&sort_reverse=true"},
		{"ByState", api + page + "1&sort=state"},
		{"Overview", api + "overview"},
		{"Doctor", api + "warren/stuck"},
		{"Scrape", "http://" + listeners(b, n)["http/prometheus"] + "/metrics"},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				r, err := http.Get(c.url)
				if err != nil {
					b.Fatal(err)
				}
				body, err := io.ReadAll(r.Body)
				r.Body.Close()
				if err != nil || r.StatusCode != http.StatusOK {
					b.Fatalf("%s: %s %v\n%s", c.url, r.Status, err, body)
				}
			}
		})
	}
}

func post(b *testing.B, url string, body any) {
	b.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		b.Fatal(err)
	}
	r, err := http.Post(url, "application/json", bytes.NewReader(text))
	if err != nil {
		b.Fatal(err)
	}
	defer r.Body.Close()
	if answer, err := io.ReadAll(r.Body); err != nil || r.StatusCode >= 300 {
		b.Fatalf("%s: %s %v\n%s", strings.SplitAfter(url, "@")[1], r.Status, err, answer)
	}
}
