package migrate

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

const maxMessageBytes = 4096 // the target's message size limit

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startPair starts two single-node Warren clusters. The source cluster stands in for RabbitMQ.
func startPair(t *testing.T) (source, target live.Node) {
	logger := slog.New(slog.DiscardHandler)
	settings := []control.Setting{{Key: "max_message_size", Value: "4KiB"}}
	return live.Start(t, node.Config{Logger: logger}, "old")[0], live.Start(t, node.Config{Logger: logger, MaxMessageBytes: maxMessageBytes, Settings: settings}, "new")[0]
}

// side is one virtual host of a test's source or target.
type side struct {
	live.Node
	t     *testing.T
	vhost string
	api   *control.Client // the control socket
}

// scene is the fixture of one test. Each test migrates its own virtual host.
type scene struct {
	t              *testing.T
	source, target side
	cfg            Config
}

func newScene(t *testing.T, source, target live.Node) *scene {
	vhost := t.Name()
	s := &scene{t: t, source: side{source, t, vhost, control.NewClient(source.Dir)}, target: side{target, t, vhost, control.NewClient(target.Dir)}}
	s.source.put(`{}`, "vhosts", vhost)
	s.source.put(`{"configure":".*","write":".*","read":".*"}`, "permissions", vhost, "guest")
	s.cfg = Config{Source: s.source.remote("guest", "guest"), Target: Endpoint{API: s.target.api}, StateFile: filepath.Join(t.TempDir(), "state"), VHost: vhost, Parallel: 2}
	return s
}

func (s side) remote(user, password string) Endpoint {
	api, err := control.NewRemote("http://"+user+":"+password+"@"+s.HTTP, nil)
	check(s.t, err)
	return Endpoint{API: api, User: user, Password: password}
}

func (s side) put(body string, path ...string) {
	s.t.Helper()
	_, err := s.api.Put(s.t.Context(), control.Path(path...), json.RawMessage(body))
	check(s.t, err)
}

func (s side) read(path ...string) string {
	s.t.Helper()
	body, err := s.api.Read(s.t.Context(), control.Path(path...))
	if !hasStatus(err, http.StatusNotFound) {
		check(s.t, err)
	}
	return string(body)
}

func (s side) channel() *amqp.Channel {
	s.t.Helper()
	conn, err := amqp.DialConfig("amqp://guest:guest@"+s.AMQP, amqp.Config{Vhost: s.vhost})
	check(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	check(s.t, err)
	check(s.t, ch.Confirm(false))
	return ch
}

func (s side) publish(exchange, key string, messages ...amqp.Publishing) {
	s.t.Helper()
	ch := s.channel()
	var confirms []*amqp.DeferredConfirmation
	for _, m := range messages {
		confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
		check(s.t, err)
		confirms = append(confirms, confirm)
	}
	if slices.ContainsFunc(confirms, func(c *amqp.DeferredConfirmation) bool { return !c.Wait() }) {
		s.t.Fatal("a publish was not confirmed")
	}
}

// fill declares a queue and publishes one message for each number in [first, end). declaration is the JSON body of the PUT request.
func (s side) fill(queue, declaration string, first, end int) {
	s.t.Helper()
	s.put(declaration, "queues", s.vhost, queue)
	var messages []amqp.Publishing
	for n := first; n < end; n++ {
		messages = append(messages, amqp.Publishing{Body: []byte(strconv.Itoa(n))})
	}
	s.publish("", queue, messages...)
}

func (s side) ready(queue string) int {
	s.t.Helper()
	q, err := s.channel().QueueDeclarePassive(queue, false, false, false, false, nil)
	check(s.t, err)
	return q.Messages
}

// receive returns all of a queue's ready messages, and leaves them unacknowledged.
func (s side) receive(queue string, arguments amqp.Table) (messages []amqp.Delivery) {
	s.t.Helper()
	n, ch := s.ready(queue), s.channel()
	check(s.t, ch.Qos(1<<16-1, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	check(s.t, err)
	for range n {
		messages = append(messages, <-deliveries)
	}
	return messages
}

// wantNumbers checks that the messages are the numbers 0 to end-1 in order, ignoring duplicates. It returns the
// number of duplicates.
func wantNumbers(t *testing.T, messages []amqp.Delivery, end int) (duplicates int64) {
	t.Helper()
	next := 0
	for _, m := range messages {
		switch n, err := strconv.Atoi(string(m.Body)); {
		case err != nil || n > next:
			t.Fatalf("got message %q, want %d", m.Body, next)
		case n < next:
			duplicates++
		default:
			next++
		}
	}
	if next != end {
		t.Fatalf("got %d distinct messages, want %d", next, end)
	}
	return duplicates
}

func (s *scene) prepare() *Migration {
	s.t.Helper()
	m, err := Prepare(s.t.Context(), s.cfg)
	check(s.t, err)
	return m
}

// migrate runs a migration to completion and checks that no temporary objects remain.
func (s *scene) migrate(wantOK bool) *Result {
	s.t.Helper()
	m := s.prepare()
	result, err := m.Run(s.t.Context())
	check(s.t, err)
	if result.OK() != wantOK {
		s.t.Fatalf("got %+v, want OK to be %v", result, wantOK)
	}
	if all := s.target.read("definitions"); strings.Contains(all, m.temporaryName()) {
		s.t.Errorf("a temporary object remains in %s", all)
	}
	return result
}

func wantQueue(t *testing.T, r *Result, name string, status Status, moved, remaining int64, note string) {
	t.Helper()
	if !slices.ContainsFunc(r.Queues, func(q QueueResult) bool {
		return q.Name == name && q.Status == status && q.Moved == moved && q.Remaining == remaining && strings.Contains(q.Note, note)
	}) {
		t.Errorf("got %+v, want %s to be %s with %d moved, %d remaining and the note %q", r.Queues, name, status, moved, remaining, note)
	}
}

func wantFinding(t *testing.T, p *Plan, kind Kind, object, text string) {
	t.Helper()
	if !slices.ContainsFunc(p.Findings, func(f Finding) bool {
		return f.Kind == kind && strings.Contains(strings.Join(f.Objects, " "), object) && strings.Contains(f.Text, text)
	}) {
		t.Errorf("got %+v, want a finding %s about %s with %q", p.Findings, kind, object, text)
	}
}

// interrupt runs a migration through a proxy in front of Warren, and stops it after the given number of bytes. If crash is set, the proxy
// cuts the connection. Otherwise the migration is canceled.
func (s *scene) interrupt(bytes int64, crash bool) error {
	s.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(s.t, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	var copying sync.WaitGroup
	defer copying.Wait()
	defer listener.Close()
	var reached atomic.Bool
	copying.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := net.Dial("tcp", s.target.AMQP)
			if err != nil {
				s.t.Error(err)
				client.Close()
				return
			}
			// io.Copy fails when either side closes. The error is ignored here, because the migration reports the failure.
			copying.Go(func() {
				defer server.Close()
				_, _ = io.Copy(client, server)
				client.Close()
				_, _ = io.Copy(io.Discard, server) // blocks until Warren has processed everything it received
			})
			copying.Go(func() {
				defer server.(*net.TCPConn).CloseWrite()
				if _, err := io.CopyN(server, client, bytes); err != nil {
					return
				}
				reached.Store(true)
				if crash {
					client.Close()
					return
				}
				cancel()
				_, _ = io.Copy(server, client)
			})
		}
	})
	s.cfg.Target.AMQP = "amqp://" + listener.Addr().String()
	defer func() { s.cfg.Target.AMQP = "" }()
	_, err = s.prepare().Run(ctx)
	if !reached.Load() {
		s.t.Fatalf("the migration ended with %v before it was interrupted", err)
	}
	return err
}
