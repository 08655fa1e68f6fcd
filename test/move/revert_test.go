//go:build long

package move

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// whileStopped stops a single node in order, calls change with its data directory, and starts the node again.
func whileStopped(b *Broker, change func(dir string)) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()
	check(b.t, b.Stop(ctx))
	change(b.Nodes[0].Dir)
	b.Restart()
}

// snapshot copies a single node's data directory, and returns the function that restores the copy.
func snapshot(b *Broker) (restore func()) {
	saved := filepath.Join(b.t.TempDir(), "snapshot")
	whileStopped(b, func(dir string) { check(b.t, exec.Command("cp", "-a", dir, saved).Run()) })
	return func() {
		whileStopped(b, func(dir string) {
			check(b.t, os.RemoveAll(dir))
			check(b.t, exec.Command("cp", "-a", saved, dir).Run())
		})
	}
}

// appendLetters publishes one message for each letter to the queue "log".
func appendLetters(b *Broker, letters string) {
	b.t.Helper()
	ch := b.Channel("/")
	check(b.t, ch.Confirm(false))
	for _, letter := range letters {
		c, err := ch.PublishWithDeferredConfirm("", "log", true, false, amqp.Publishing{Body: []byte{byte(letter)}})
		check(b.t, err)
		if !c.Wait() {
			b.t.Fatalf("%q was not confirmed", letter)
		}
	}
}

// takeLetters returns the bodies of a queue's messages up to the next period.
func takeLetters(b *Broker, queue string) (letters string) {
	b.t.Helper()
	ch := b.Channel("/")
	Eventually(b.t, func() error {
		for !strings.HasSuffix(letters, ".") {
			m, ok, err := ch.Get(queue, true)
			if !ok {
				return fmt.Errorf("%s has had only %q: %v", queue, letters, err)
			}
			if _, leaked := m.Headers["x-warren-append-time"]; leaked {
				b.t.Errorf("%s has a message with the headers %v", queue, m.Headers)
			}
			letters += string(m.Body)
		}
		return nil
	})
	return letters
}

func reportsCause(b *Broker, cause string) bool {
	var report json.RawMessage
	b.Get("warren/stuck", &report)
	return strings.Contains(string(report), cause)
}

func TestLinksTellARestartOfTheirSourceFromARevert(t *testing.T) {
	t.Run("RabbitMQ", func(t *testing.T) { restartAndRevertSource(t, RabbitMQ(t)) })
	t.Run("Warren", func(t *testing.T) { restartAndRevertSource(t, Warren(t, cluster.Options{Size: 1})) })
}

func restartAndRevertSource(t *testing.T, source *Broker) {
	w := Warren(t, cluster.Options{Size: 1})
	source.Do("PUT", "cluster-name", `{"name":"source"}`)
	source.Declare("/", "log", amqp.Table{"x-queue-type": "stream"})
	appendLetters(source, "a")
	federateExchange(source, w, "federated")
	restore := snapshot(source)

	shovels := map[string]shovelKeys{
		"amqp091": {"src-uri": source.URI("/"), "src-queue": "log"},
		"amqp10":  end10("src", "amqp://guest:guest@"+source.Nodes[0].AMQP, "/queues/log"),
	}
	for name, keys := range shovels {
		w.Declare("/", name, nil)
		defineShovel(t, w, name, keys, shovelKeys{"src-consumer-args": shovelKeys{"x-stream-offset": "first"}, "dest-uri": "amqp://", "dest-queue": name})
	}
	// expect checks what the shovels have forwarded, and waits until the federation link works.
	expect := func(after string, wanted ...string) {
		t.Helper()
		for name := range shovels {
			if got := takeLetters(w, name); !slices.Contains(wanted, got) {
				t.Errorf("after %s, the %s shovel has forwarded %q, want one of %q", after, name, got, wanted)
			}
		}
		ready, ch := w.Ready("federated", "q"), source.Channel("federated")
		Eventually(t, func() error {
			check(t, ch.Publish("up", "key", false, false, amqp.Publishing{}))
			if w.Ready("federated", "q") == ready {
				return fmt.Errorf("no message is federated after %s", after)
			}
			return nil
		})
	}
	appendLetters(source, "x.")
	expect("the start", "ax.")
	for name := range shovels { // a delivery that the shovel has not yet seen confirmed would be repeated
		Eventually(t, func() error {
			if status := awaitShovel(t, w, name, "running"); status["forwarded"] != 3.0 {
				return fmt.Errorf("the shovel is %v", status)
			}
			return nil
		})
	}

	whileStopped(source, func(string) {})
	appendLetters(source, "y.")
	expect("a restart", "y.")
	if reportsCause(w, "_went_back") {
		t.Error("doctor reports a source that has only been restarted")
	}

	// The shovels are paused, so that they find the stream grown back, with the same message at their position.
	for name := range shovels {
		w.Do("PUT", "shovels/vhost/%2F/"+name+"/pause", "")
		awaitShovel(t, w, name, "paused")
	}
	outage := time.After(4 * time.Second) // RabbitMQ reports no append times, so its outage must exceed the margin for clock skew
	restore()
	if source.Warren == nil {
		<-outage
	}
	appendLetters(source, "bcd.e.")
	for name := range shovels {
		w.Do("PUT", "shovels/vhost/%2F/"+name+"/resume", "")
	}
	expect("a revert", "abcd.", "bcd.")
	expect("a revert", "e.")
	for _, cause := range []string{"shovel_source_went_back", "federation_went_back"} {
		Eventually(t, func() error {
			if !reportsCause(w, cause) {
				return fmt.Errorf("doctor does not report %s", cause)
			}
			return nil
		})
	}
}

// A queue link cancels its consumer while it is idle, so it would skip messages if a stream accepted it.
func TestAStreamRefusesAQueueFederationLink(t *testing.T) {
	w := Warren(t, cluster.Options{Size: 1})
	for vhost, up := range map[string]*Broker{"rabbitmq": RabbitMQ(t), "warren": Warren(t, cluster.Options{Size: 1})} {
		up.Do("PUT", "cluster-name", `{"name":"upstream"}`)
		createVHosts(up, w, vhost)
		up.Declare(vhost, "q", amqp.Table{"x-queue-type": "stream"})
		federateQueue(up, w, vhost)
		_, err := w.Channel(vhost).Consume("q", "", false, false, false, false, nil)
		check(t, err)
		Eventually(t, func() error {
			var links []map[string]any
			w.Get("federation-links/"+vhost, &links)
			if text := fmt.Sprint(links); !strings.Contains(text, "x-priority") || !strings.Contains(text, "rabbit_stream_queue") {
				return fmt.Errorf("the links are %s", text)
			}
			return nil
		})
	}
}
