//go:build long

package auth

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/auth/remote"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/live"
)

// service is an HTTP auth backend. It lets the user anna access any resource without "forbidden" in its name.
type service struct {
	*httptest.Server
	mu    sync.Mutex
	asked map[string]bool
}

func newService(t *testing.T) *service {
	t.Helper()
	s := &service{asked: make(map[string]bool)}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := r.ParseForm(); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	question := r.Method + " " + r.URL.Path + " " + r.Form.Encode()
	s.mu.Lock()
	s.asked[question] = true
	s.mu.Unlock()
	switch {
	case strings.Contains(question, "broken"):
		http.Error(w, "", http.StatusInternalServerError)
	case strings.Contains(question, "forbidden"), r.URL.Path == "/user" && r.Form.Get("password") != "geheim":
		fmt.Fprint(w, "deny")
	case r.URL.Path == "/user":
		fmt.Fprint(w, "allow management monitoring")
	default:
		fmt.Fprint(w, "allow")
	}
}

// questions returns the requests received since the last call.
func (s *service) questions() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Sorted(maps.Keys(s.asked))
	clear(s.asked)
	return all
}

// use runs operations that trigger every kind of auth request. It returns the reply codes of the refused operations.
func use(t *testing.T, addr string) (codes []int) {
	t.Helper()
	dial := func(user, password, vhost string) (*amqp.Connection, error) {
		u := url.URL{Scheme: "amqp", User: url.UserPassword(user, password), Host: addr}
		return amqp.DialConfig(u.String(), amqp.Config{Vhost: vhost})
	}
	try := func(err error) {
		var told *amqp.Error
		switch {
		case err == nil:
			codes = append(codes, 0)
		case errors.As(err, &told):
			codes = append(codes, told.Code)
		default:
			t.Fatal(err)
		}
	}
	for _, login := range [][3]string{{"anna", "falsch", "/"}, {"forbidden", "geheim", "/"}, {"broken", "geheim", "/"}, {"anna", "geheim", "forbidden"}} {
		conn, err := dial(login[0], login[1], login[2])
		if err == nil {
			conn.Close()
		}
		try(err)
	}
	conn, err := dial("anna", "geheim", "/")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, do := range []func(*amqp.Channel) error{
		func(ch *amqp.Channel) error { return ch.ExchangeDeclare("x", "topic", false, true, false, false, nil) },
		func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("q", false, false, true, false, nil)
			return err
		},
		func(ch *amqp.Channel) error { return ch.QueueBind("q", "a.*", "x", false, nil) },
		func(ch *amqp.Channel) error {
			if err := ch.Confirm(false); err != nil {
				return err
			}
			confirm, err := ch.PublishWithDeferredConfirm("x", "a.b", false, false, amqp.Publishing{})
			if err == nil {
				confirm.Wait()
			}
			return err
		},
		func(ch *amqp.Channel) error { _, _, err := ch.Get("q", true); return err },
		func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("forbidden", false, false, true, false, nil)
			return err
		},
		func(ch *amqp.Channel) error { return ch.QueueBind("q", "forbidden", "x", false, nil) },
		func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare("broken", false, false, true, false, nil)
			return err
		},
	} {
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		try(do(ch))
	}
	return codes
}

// The test runs the same client against Warren and against RabbitMQ with rabbitmq_auth_backend_http.
func TestB12HTTPBackendMatchesRabbitMQ(t *testing.T) {
	s := newService(t)
	paths := fmt.Sprintf("auth_backends.1 = http\nauth_http.http_method = post\nauth_http.user_path = %[1]s/user\nauth_http.vhost_path = %[1]s/vhost\n"+
		"auth_http.resource_path = %[1]s/resource\nauth_http.topic_path = %[1]s/topic\n", s.URL)
	rabbit, err := cluster.RunRabbitMQWith(t.Context(), cluster.RabbitMQOptions{Size: 1, Plugins: []string{"rabbitmq_auth_backend_http"}, Config: paths})
	if err != nil {
		t.Fatal(err)
	}
	defer rabbit.Close()
	s.questions()
	codes := use(t, rabbit.Nodes[0].AMQP)
	asked := s.questions()
	t.Logf("RabbitMQ refuses with %v and asks\n%s", codes, strings.Join(asked, "\n"))

	cfg := node.Config{Auth: node.Auth{
		Backends: []node.Step{{Authenticates: node.HTTP, Authorizes: node.HTTP}},
		HTTP:     remote.Config{Post: true, User: s.URL + "/user", VHost: s.URL + "/vhost", Resource: s.URL + "/resource", Topic: s.URL + "/topic"},
	}}
	if got := use(t, live.Start(t, cfg, "n1")[0].AMQP); !slices.Equal(got, codes) {
		t.Errorf("refused with %v, by RabbitMQ with %v", got, codes)
	}
	if got := s.questions(); !slices.Equal(got, asked) {
		t.Errorf("Warren asks\n%s\nRabbitMQ asks\n%s", strings.Join(got, "\n"), strings.Join(asked, "\n"))
	}
}
