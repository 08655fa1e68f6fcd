//go:build long

package move

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"reflect"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

var (
	shovelMessages = flag.Int("shovel-messages", 500, "messages that a shovel moves before and after each kill")
	shovelRate     = flag.Int("shovel-rate", 500, "messages per second published to each shovel's source")
)

type shovelKeys = map[string]any

func defineShovel(t *testing.T, b *Broker, name string, keys ...shovelKeys) {
	t.Helper()
	value := shovelKeys{"reconnect-delay": 1}
	for _, k := range keys {
		maps.Copy(value, k)
	}
	body, err := json.Marshal(map[string]any{"value": value})
	check(t, err)
	b.Do("PUT", "parameters/shovel/%2F/"+name, string(body))
}

// awaitShovel waits for a shovel to reach the given state and returns the shovel's status. A nil state waits for deletion.
func awaitShovel(t *testing.T, b *Broker, name string, state any) (status map[string]any) {
	t.Helper()
	Eventually(t, func() error {
		var list []map[string]any
		if err := b.Request("GET", "shovels/%2F", "", &list); err != nil {
			return err
		}
		status = nil
		for _, s := range list {
			if s["name"] == name {
				status = s
			}
		}
		if status["state"] != state {
			return fmt.Errorf("shovel %s is %v, want the state %v", name, status, state)
		}
		return nil
	})
	return status
}

func TestShovels(t *testing.T) {
	r := RabbitMQ(t, "rabbitmq_shovel", "rabbitmq_shovel_management")
	w := Warren(t, cluster.Options{Size: 1})
	t.Run("messages and status equal RabbitMQ's", func(t *testing.T) { compareShovels(t, r.For(t), w.For(t)) })
	t.Run("pauses make no duplicates", func(t *testing.T) { pauseShovel(t, r.For(t), w.For(t)) })
	t.Run("kills lose nothing", func(t *testing.T) { killUnderShovels(t, r.For(t), w.For(t)) })
}

func compareShovels(t *testing.T, r, w *Broker) {
	for protocol, keys := range map[string]shovelKeys{
		"amqp091": {"add-forward-headers": true, "dest-publish-properties": shovelKeys{"priority": 3, "app_id": "shovel"}},
		"local":   {"dest-add-forward-headers": true},
	} {
		var statuses []map[string]any
		var messages []amqp.Delivery
		for _, b := range []*Broker{r, w} {
			defineShovel(t, b, protocol, keys, shovelKeys{
				"src-uri": "amqp://", "src-exchange": "amq.topic", "src-exchange-key": protocol + ".#",
				"dest-uri": "amqp://", "dest-queue": protocol, "dest-protocol": protocol, "dest-add-timestamp-header": true,
			})
			status := awaitShovel(t, b, protocol, "running")
			status["node"], status["timestamp"] = nil, nil
			statuses = append(statuses, status)

			ch := b.Channel("/")
			err := ch.Publish("amq.topic", protocol+".a", false, false, amqp.Publishing{
				Headers: amqp.Table{"n": int16(7)}, ContentType: "text/plain", AppId: "app", UserId: "guest", Timestamp: time.Unix(9, 0), Body: []byte("body"),
			})
			check(t, err)
			var d amqp.Delivery
			Eventually(t, func() (err error) {
				ok := false
				if d, ok, err = ch.Get(protocol, true); err == nil && !ok {
					err = fmt.Errorf("queue %s is empty", protocol)
				}
				return err
			})
			d.Acknowledger = nil
			maskShovelHeaders(d.Headers)
			messages = append(messages, d)
			b.Do("DELETE", "shovels/vhost/%2F/"+protocol, "")
		}
		if protocol == "local" {
			// Adjust RabbitMQ's results for two known differences. Its local shovel reports no URI. That shovel also writes directly to the
			// queue, so messages keep their original exchange and routing key.
			messages[0].Exchange, messages[0].RoutingKey, statuses[0]["dest_uri"] = "", protocol, "amqp://"
		}
		if !reflect.DeepEqual(messages[0], messages[1]) {
			t.Errorf("%s: RabbitMQ delivers\n%+v\nand Warren\n%+v", protocol, messages[0], messages[1])
		}
		for key, want := range statuses[0] {
			if got, ok := statuses[1][key]; !ok || got != want {
				t.Errorf("%s: status field %s is %v, want %v", protocol, key, got, want)
			}
		}
	}
}

// maskShovelHeaders replaces each broker-specific header value with its type.
func maskShovelHeaders(headers amqp.Table) {
	for key, value := range headers {
		switch key {
		case "shovelled-by", "x-opt-shovelled-by", "x-shovelled-timestamp", "x-opt-shovelled-timestamp":
			headers[key] = fmt.Sprintf("%T", value)
		case "x-shovelled":
			maskShovelHeaders(value.([]any)[0].(amqp.Table))
		}
	}
}

func pauseShovel(t *testing.T, r, w *Broker) {
	r.Declare("/", "backlog", amqp.Table{"x-queue-type": "quorum"})
	w.Declare("/", "backlog", nil)
	l := NewLedger(t)
	l.Publish(r, Route{VHost: "/", Key: "backlog"}, 6**shovelMessages)
	l.StartConsumer(w, "/", "backlog", nil)
	defineShovel(t, w, "backlog", shovelKeys{
		"src-uri": r.URI("/"), "src-queue": "backlog", "dest-uri": "amqp://", "dest-queue": "backlog",
		"src-delete-after": "queue-length", "max-message-rate": *shovelMessages, "src-prefetch-count": 100,
	})
	for range 2 {
		l.AwaitReceived(*shovelMessages / 2)
		w.Ctl("pause_shovel", "backlog")
		w.Ctl("resume_shovel", "backlog")
	}
	awaitShovel(t, w, "backlog", nil)
	if c := l.CheckNoLoss(); c.Duplicates > 0 || c.Reordered > 0 || r.Ready("/", "backlog") > 0 {
		t.Errorf("%+v, and %d messages are left at the source", c, r.Ready("/", "backlog"))
	}
}

// killUnderShovels runs a shovel on each broker in each direction, and kills both brokers in turn.
func killUnderShovels(t *testing.T, r, w *Broker) {
	ledgers := make(map[string]*Ledger)
	var stops []func()
	for name, s := range map[string]struct{ on, from, to *Broker }{
		"warren-pulls": {w, r, w}, "warren-pushes": {w, w, r}, "rabbitmq-pulls": {r, w, r}, "rabbitmq-pushes": {r, r, w},
	} {
		uris := map[*Broker]string{r: r.URI("/"), w: w.URI("/")}
		uris[s.on] = "amqp://"
		s.from.Declare("/", name, amqp.Table{"x-queue-type": "quorum"})
		s.to.Declare("/", name, amqp.Table{"x-queue-type": "quorum"})
		defineShovel(t, s.on, name, shovelKeys{"src-uri": uris[s.from], "src-queue": name, "dest-uri": uris[s.to], "dest-queue": name})
		l := NewLedger(t)
		ledgers[name] = l
		l.StartConsumer(s.to, "/", name, nil)
		stops = append(stops, l.StartPublisher(s.from, Route{VHost: "/", Key: name}, *shovelRate))
	}
	progress := func() {
		for _, l := range ledgers {
			l.AwaitReceived(*shovelMessages)
		}
	}
	progress()
	r.Crash()
	for _, name := range []string{"warren-pulls", "warren-pushes"} {
		if status := awaitShovel(t, w, name, "terminated"); status["reason"] == nil {
			t.Errorf("no reason in %v", status)
		}
	}
	r.Restart()
	progress()
	w.Crash()
	w.Restart()
	progress()
	for _, stop := range stops {
		stop()
	}
	for name, l := range ledgers {
		t.Logf("%s: %+v", name, l.CheckNoLoss())
	}
}
