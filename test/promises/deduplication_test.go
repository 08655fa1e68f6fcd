//go:build system

package promises

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// Release 0.1.0 stores the deduplication arguments but does not act on them.
func TestQueuesFromOlderReleasesDeduplicateOnlyAfterOptingIn(t *testing.T) {
	someReleases(t, func(r release) bool { return r.level < level.Third }, func(t *testing.T, released, current build) {
		const optIn = `{"pattern": "^old$", "definition": {"x-message-deduplication": true}}`
		ctx := within(t, testPatience)
		w := newCluster(t, released, cluster.Options{Size: 1, Args: []string{"--groups-per-node", "1"}})
		n := w.Nodes[0]
		// stored declares a queue and publishes two messages with the same ID. It returns the number of stored copies.
		stored := func(queue string, args amqp.Table, id string) int {
			c := connect(t, n)
			_, err := c.QueueDeclare(queue, true, false, false, false, args)
			check(t, err)
			c.publish("", queue, amqp.Publishing{MessageId: id})
			c.publish("", queue, amqp.Publishing{MessageId: id})
			return len(c.drain(queue))
		}
		odd := amqp.Table{"x-message-deduplication": true, "x-cache-size": "many", "x-cache-ttl": int32(-1)}

		check(t, w.Serve(ctx))
		if code, _ := request(t, n.HTTP, "PUT", "/api/policies/%2F/p", optIn); code != http.StatusBadRequest {
			t.Fatalf("the release responds to a deduplication policy with %d, so stored policies need an opt-in too", code)
		}
		stored("old", odd, "release")
		check(t, w.Stop(ctx))

		n.Become(current.binary)
		for _, start := range []string{"upgrade", "restart"} {
			check(t, w.Serve(ctx))
			eventually(t, func() error {
				if !strings.Contains(n.Log.Tail(1000), "x-message-deduplication has no effect") {
					return errors.New("the log has no warning")
				}
				return nil
			})
			old, fresh := stored("old", odd, start), stored("new", amqp.Table{"x-message-deduplication": true}, start)
			status := object(object(call(t, n, "GET", "/queues/%2F/old", ""))["deduplication"])
			if old != 2 || fresh != 1 || status["state"] != "needs_opt_in" {
				t.Errorf("after the %s, the old queue stores %d copies and reports %v, and a new one stores %d", start, old, status, fresh)
			}
			check(t, w.Kill())
		}

		check(t, w.Serve(ctx))
		call(t, n, "PUT", "/policies/%2F/p", optIn)
		attempt := 0
		eventually(t, func() error {
			if attempt++; stored("old", odd, fmt.Sprint(attempt)) != 1 {
				return errors.New("the queue still stores duplicates")
			}
			return nil
		})
	})
}
