package managementnode

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

type client struct {
	testing.TB
	fake    *coretest.Broker
	broker  *core.Broker
	ctx     context.Context
	session *core.Session
}

func newClient(tb testing.TB) client {
	fake := coretest.New(tb)
	return client{TB: tb, fake: fake, broker: coretest.Run(tb, fake.Config())}.another()
}

// another opens a second connection to the same broker.
func (c client) another() client {
	conn, ctx := coretest.Connect(c.TB, c.broker, coretest.Conn{})
	session, err := conn.NewSession(ctx, core.SessionOptions{})
	if err != nil {
		c.Fatal(err)
	}
	c.ctx, c.session = ctx, session
	return c
}

func fields(pairs ...any) wire10.Map {
	m := wire10.Map{}
	for i := 0; i < len(pairs); i += 2 {
		m = append(m, wire10.Entry{Key: pairs[i], Value: pairs[i+1]})
	}
	return m
}

func encodeRequest(line string, body any) []byte {
	method, path, _ := strings.Cut(line, " ")
	p := wire10.Properties{
		MessageID: wire10.AppendUlong(nil, 7), Subject: wire10.AppendString(nil, method), To: wire10.AppendString(nil, path), ReplyTo: wire10.AppendString(nil, "$me"),
	}
	return wire10.AppendValue(wire10.AppendDescriptor(p.Append(nil), wire10.CodeValue), body)
}

// expect checks the response's status. The formatted response body must contain all the given texts.
func (c client) expect(line string, body any, status int, texts ...string) any {
	c.Helper()
	result, err := Handle(c.ctx, c.session, encodeRequest(line, body))
	if err != nil {
		c.Fatalf("%s: %v", line, err)
	}
	sections, err := wire10.ScanMessage(result.Response)
	if err != nil {
		c.Fatalf("%s: %v", line, err)
	}
	p, err := wire10.ParseProperties(sections.Properties)
	value, decodeErr := wire10.SectionValue(sections.Body).Decode()
	version, _ := wire10.SectionValue(sections.ApplicationProperties).Lookup("http:response")
	if id, _ := p.CorrelationID.Uint(); err != nil || decodeErr != nil || id != 7 || !strings.HasSuffix(string(version), "1.1") {
		c.Fatalf("%s: malformed response %q: %v, %v", line, result.Response, err, decodeErr)
	}
	if got, _ := p.Subject.Text(); string(got) != strconv.Itoa(status) {
		c.Errorf("%s: got %s %v, want %d", line, got, value, status)
	}
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(value), text) {
			c.Errorf("%s: %v lacks %s", line, value, text)
		}
	}
	return value
}

func TestQueues(t *testing.T) {
	c := newClient(t)
	quorum := fields("arguments", fields("x-queue-type", wire10.Symbol("quorum"), wire10.Symbol("x-max-length"), uint64(5)))
	c.expect("GET /queues/a%2Fb", nil, 404, "queue 'a/b' in vhost '/' not found")
	c.expect("PUT /queues/a%2Fb", quorum, 201, "{name a/b} {vhost /} {type quorum} {durable true} {auto_delete false} {exclusive false}", "{x-max-length 5}", "{leader warren}")
	c.fake.Put("/", "a/b", "1")
	c.expect("PUT /queues/a%2Fb", quorum, 200, "{message_count 1} {consumer_count 0}")
	c.expect("PUT /queues/a%2Fb", fields(), 409, "inequivalent arg")
	c.expect("GET /queues/a%2Fb", nil, 200, "{message_count 1}")
	c.expect("DELETE /queues/a%2Fb/messages", nil, 200, "[{message_count 1}]")
	c.fake.Put("/", "a/b", "2")
	c.expect("DELETE /queues/a%2Fb", nil, 200, "[{message_count 1}]")
	c.expect("DELETE /queues/a%2Fb", nil, 200, "[{message_count 0}]")
	c.expect("DELETE /queues/a%2Fb/messages", nil, 404)

	c.expect("PUT /queues/s", fields("arguments", fields("x-queue-type", "stream")), 201)
	c.expect("DELETE /queues/s/messages", nil, 400)
	if _, err := c.fake.Apply(t.Context(), topology.SetVHostLimits{VHost: "/", Limits: map[string]int64{topology.MaxQueues: 1}}); err != nil {
		t.Fatal(err)
	}
	c.expect("PUT /queues/more", fields(), 403, "queue limit")
}

func TestAnExclusiveQueueBelongsToItsConnection(t *testing.T) {
	owner := newClient(t)
	other, exclusive := owner.another(), fields("exclusive", true)
	owner.expect("PUT /queues/q", exclusive, 201)
	other.expect("GET /queues/q", nil, 200, "{exclusive true}")
	other.expect("PUT /queues/q", exclusive, 400, "exclusive access")
	other.expect("DELETE /queues/q", nil, 400, "exclusive access")
	other.expect("DELETE /queues/q/messages", nil, 400, "exclusive access")
	other.expect("POST /bindings", fields("source", "amq.direct", "destination_queue", "q"), 400, "exclusive access")
	owner.expect("DELETE /queues/q", nil, 200)
}

func TestExchangesAndBindings(t *testing.T) {
	c := newClient(t)
	c.expect("PUT /exchanges/x%3B", fields("type", "headers"), 204)
	c.expect("PUT /exchanges/x%3B", fields("type", "headers"), 204)
	c.expect("PUT /exchanges/x%3B", fields(), 409, "inequivalent arg 'type'")
	c.expect("PUT /queues/q", fields(), 201)
	for _, arguments := range []wire10.Map{fields(), fields("a", int32(1), "b", wire10.List{"c"}), fields("a", int32(2))} {
		c.expect("POST /bindings", fields("source", "x;", "destination_queue", "q", "binding_key", "k +", "arguments", arguments), 204)
	}
	const list = "GET /bindings?src=x%3B&dstq=q&key=k+%2B"
	found := c.expect(list, nil, 200, "{location /bindings/src=x%3B;dstq=q;key=k%20%2B;args=}").(wire10.List)
	if len(found) != 3 {
		t.Fatalf("got %v", found)
	}
	for i, b := range found {
		location, _ := b.(wire10.Map).Get("location")
		c.expect(fmt.Sprint("DELETE ", location), nil, 204)
		c.expect(fmt.Sprint("DELETE ", location), nil, 204)
		if left := c.expect(list, nil, 200).(wire10.List); len(left) != 2-i {
			t.Errorf("after deleting %v: %v", location, left)
		}
	}
	c.expect("POST /bindings", fields("source", "amq.direct", "destination_exchange", "x;"), 204)
	c.expect("GET /bindings?src=amq.direct&dste=x%3B&key=", nil, 200, "{destination_exchange x;}")
	c.expect("DELETE /exchanges/x%3B", nil, 204)
	c.expect("POST /bindings", fields("source", "x;", "destination_queue", "q"), 400, "no exchange 'x;'")
}

func TestBadRequestsChangeNothing(t *testing.T) {
	c, long := newClient(t), strings.Repeat("n", 256)
	var deep any
	for range maxDepth + 1 {
		deep = wire10.List{deep}
	}
	c.expect("PUT /queues/q", fields(), 201)
	snapshot := func() (b []byte) {
		c.fake.View(func(t *topology.Topology) { b = t.AppendSnapshot(nil) })
		return b
	}
	before := snapshot()
	for _, r := range []struct {
		line   string
		body   any
		status int
	}{
		{"PUT /queues/", fields(), 400},
		{"PUT /queues/%FF", fields(), 400},
		{"PUT /queues/%", fields(), 400},
		{"PUT /queues/" + long, fields(), 400},
		{"PUT /queues/amq.rabbitmq.reply-to", fields(), 403},
		{"PUT /queues/n", nil, 400},
		{"PUT /queues/n", fields("color", "red"), 400},
		{"PUT /queues/n", fields("durable", "yes"), 400},
		{"PUT /queues/n", fields("arguments", fields("x-max-length", "many")), 409},
		{"PUT /queues/n", fields("arguments", fields("a", wire10.UUID{})), 400},
		{"PUT /queues/n", fields("arguments", fields("a", uint64(1<<63))), 400},
		{"PUT /queues/n", fields("arguments", fields("a", deep)), 400},
		{"PUT /queues/n", fields("arguments", fields(long, true)), 400},
		{"PUT /queues/n", fields("arguments", fields(true, true)), 400},
		{"DELETE /queues/q%0A", nil, 400},
		{"DELETE /queues/q?if-empty=true", nil, 400},
		{"DELETE /queues/q", fields("if_empty", true), 400},
		{"PATCH /queues/q", nil, 400},
		{"GET queues", nil, 400},
		{"PUT /exchanges/x", fields("type", "none"), 400},
		{"PUT /exchanges/", fields(), 403},
		{"PUT /exchanges/amq.new", fields(), 403},
		{"DELETE /exchanges/amq.direct", nil, 403},
		{"POST /bindings", fields("source", "", "destination_queue", "q"), 403},
		{"POST /bindings", fields("source", "amq.direct"), 400},
		{"POST /bindings", fields("source", "amq.direct", "destination_queue", "q", "destination_exchange", "amq.topic"), 400},
		{"POST /bindings", fields("source", "amq.direct", "destination_queue", "q", "binding_key", long), 400},
		{"GET /bindings?src=x&key=k", nil, 400},
		{"DELETE /bindings/src=x", nil, 400},
		{"PUT /auth/tokens", "not binary", 400},
	} {
		c.expect(r.line, r.body, r.status)
	}
	if string(snapshot()) != string(before) {
		t.Error("the definitions changed")
	}
	noProperties := wire10.AppendNull(wire10.AppendDescriptor(nil, wire10.CodeValue))
	for _, message := range [][]byte{{0xff}, noProperties, encodeRequest("GET", nil)} {
		if _, err := Handle(c.ctx, c.session, message); !errors.As(err, new(*wire10.Error)) {
			t.Errorf("%q: got %v", message, err)
		}
	}
}

func TestRequestsNeedPermissions(t *testing.T) {
	c := newClient(t)
	c.expect("PUT /queues/q", fields(), 201)
	c.fake.Allow("", "", "")
	for line, body := range map[string]any{
		"PUT /queues/q": fields(), "DELETE /queues/q": nil, "DELETE /queues/q/messages": nil, "PUT /exchanges/x": fields(), "DELETE /exchanges/x": nil,
		"POST /bindings": fields("source", "amq.direct", "destination_queue", "q"), "DELETE /bindings/src=amq.direct;dstq=q;key=;args=": nil,
		"GET /queues/q": nil, "GET /queues/missing": nil, "GET /bindings?src=amq.direct&dstq=q&key=": nil,
	} {
		if _, err := Handle(c.ctx, c.session, encodeRequest(line, body)); !errors.Is(err, auth.ErrRefused) {
			t.Errorf("%s: got %v", line, err)
		}
	}
	c.fake.Allow("", "", "^q$")
	c.expect("GET /queues/q", nil, 200)
}

func FuzzHandle(f *testing.F) {
	f.Add(encodeRequest("PUT /queues/q", fields("arguments", fields("a", wire10.List{int8(1), fields()}))))
	f.Add(encodeRequest("POST /bindings", fields("source", "amq.topic", "destination_exchange", "amq.direct", "binding_key", "#")))
	f.Add(encodeRequest("GET /bindings?src=amq.topic&dste=amq.direct&key=%23", nil))
	f.Add(encodeRequest("DELETE /bindings/src=amq.topic;dste=amq.direct;key=%23;args=", nil))
	f.Fuzz(func(t *testing.T, message []byte) {
		c := newClient(t)
		if result, err := Handle(c.ctx, c.session, message); err == nil {
			if _, err := wire10.ScanMessage(result.Response); err != nil {
				t.Errorf("malformed response %q: %v", result.Response, err)
			}
		}
	})
}

func TestQueueFlagsUseTheTwoByteBooleanEncoding(t *testing.T) {
	c := newClient(t)
	for _, request := range [][]byte{encodeRequest("PUT /queues/q", fields()), encodeRequest("GET /queues/q", nil)} {
		result, err := Handle(c.ctx, c.session, request)
		for _, want := range []string{"durable\x56\x01", "auto_delete\x56\x00", "exclusive\x56\x00"} {
			if err != nil || !strings.Contains(string(result.Response), want) {
				t.Errorf("response %q, error %v; want %q in it", result.Response, err, want)
			}
		}
	}
}
