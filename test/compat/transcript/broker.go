package transcript

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// AMQP opens a channel on a new connection.
func (s *Script) AMQP() *amqp.Channel {
	conn, err := amqp.Dial("amqp://guest:guest@" + s.Node().AMQP)
	s.Check(err)
	s.T.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	s.Check(err)
	return ch
}

// API calls the HTTP API.
func (s *Script) API(method, path, body string) (status int, response []byte) {
	target := "http://guest:guest@" + s.Node().HTTP + "/api/" + s.Expand(path)
	status, response, err := httpcall.Do(context.Background(), &http.Client{Timeout: Timeout}, method, target, s.Expand(body))
	s.Check(err)
	return status, response
}

// Change sends an HTTP API request. If the request fails, the scenario fails.
func (s *Script) Change(method, path, body string) {
	if status, response := s.API(method, path, body); status >= 300 {
		s.T.Fatalf("%s %s: %d %s", method, path, status, response)
	}
}

// User creates a user with the password "secret" and grants the given permissions in virtual host "/".
func (s *Script) User(name, configure, write, read string) {
	s.Change("PUT", "users/"+name, `{"password":"secret","tags":""}`)
	s.Change("PUT", "permissions/%2F/"+name, fmt.Sprintf(`{"configure":%q,"write":%q,"read":%q}`, configure, write, read))
}

// QueuePath returns the API path of a queue in the vhost /.
func QueuePath(name string) string { return "queues/%2F/" + url.PathEscape(name) }

// Queue fetches a queue's definition from the HTTP API and adds it to the transcript.
func (s *Script) Queue(name string) {
	var q struct {
		Durable, Exclusive bool
		AutoDelete         bool `json:"auto_delete"`
		Arguments          map[string]any
	}
	status, body := s.API("GET", QueuePath(name), "")
	if status != http.StatusOK {
		s.Notef("queue %s: status %d", name, status)
		return
	}
	s.Check(json.Unmarshal(body, &q))
	if q.Arguments["x-queue-type"] == "classic" { // ignore this argument, because RabbitMQ adds it even if the client did not send it
		delete(q.Arguments, "x-queue-type")
	}
	arguments, err := json.Marshal(q.Arguments)
	s.Check(err)
	s.Notef("queue %s: durable=%t exclusive=%t auto-delete=%t %s", name, q.Durable, q.Exclusive, q.AutoDelete, arguments)
}

// Await polls until done() returns true. It adds the description `what` to the transcript.
func (s *Script) Await(what string, done func() bool) {
	for deadline := time.Now().Add(Timeout); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.T.Fatalf("timed out waiting until %s", what)
		}
	}
	s.Notef("%s", what)
}

// AwaitDeleted waits until a queue does not exist.
func (s *Script) AwaitDeleted(queue string) {
	s.Await("queue "+queue+" is deleted", func() bool {
		status, _ := s.API("GET", QueuePath(queue), "")
		return status == http.StatusNotFound
	})
}

// StartBroker starts three Warren nodes. If rabbitMQDir is set, it starts the RabbitMQ installed there instead.
func StartBroker(ctx context.Context, t *testing.T, rabbitMQDir string, plugins ...string) []*cluster.Node {
	var set *cluster.Set
	if rabbitMQDir != "" {
		var err error
		set, err = cluster.RunRabbitMQWith(ctx, cluster.RabbitMQOptions{Size: 1, Prefix: rabbitMQDir, Plugins: plugins})
		if err != nil {
			t.Fatal(err)
		}
	} else {
		w, err := cluster.Run(ctx, cluster.Options{Protocols: true})
		if err != nil {
			t.Fatal(err)
		}
		set = &w.Set
	}
	CloseAfter(t, set)
	return set.Nodes
}
