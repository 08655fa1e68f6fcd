package node_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// A message counts as one disk write per durable queue, regardless of the number of replicas. Transient queues do not count.
func TestEveryNodeReportsClusterWideDiskWrites(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	nodes := live.Start(t, node.Config{Secret: "0123456789abcdef"}, "a", "b", "c")
	conn, err := amqp.Dial("amqp://guest:guest@" + nodes[0].AMQP)
	check(err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(err)
	check(ch.Confirm(false))
	for i, durable := range []bool{true, true, true, false} {
		q, err := ch.QueueDeclare(strconv.Itoa(i), durable, false, !durable, false, nil)
		check(err)
		check(ch.QueueBind(q.Name, "", "amq.fanout", false, nil))
	}
	for range 5 {
		confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{})
		check(err)
		confirm.Wait()
	}
	writes := func(url string) int {
		r, err := http.Get(url)
		check(err)
		defer r.Body.Close()
		var answer struct {
			Stats struct {
				Writes int `json:"disk_writes"`
			} `json:"message_stats"`
		}
		check(json.NewDecoder(r.Body).Decode(&answer))
		return answer.Stats.Writes
	}
	look, deadline := time.Tick(20*time.Millisecond), time.Now().Add(live.Patience)
	for _, n := range nodes {
		for _, path := range []string{"/api/overview", "/api/vhosts/%2F"} {
			url := "http://guest:guest@" + n.HTTP + path
			for got := writes(url); got != 15; got = writes(url) {
				if (<-look).After(deadline) {
					t.Fatalf("%s at %s: %d disk writes, want 15", path, n.Name, got)
				}
			}
		}
	}
}
