package management

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// fakeReader is a reader of a stream in which the message at offset n was stored n seconds after 1970.
type fakeReader struct {
	leader.StreamReader
	start   time.Time
	streams *fakeStreams
}

func (r fakeReader) Position() uint64 { return uint64(min(max(r.start.Unix(), 10), 100)) + 1 }
func (r fakeReader) Close()           { r.streams.readers-- }

func (f *fakeStreams) OpenReader(_ context.Context, _ queue.ID, c leader.Consumer) (leader.StreamReader, error) {
	if f.err != nil {
		return nil, f.err
	}
	f.readers++
	return fakeReader{start: c.Start.At, streams: f}, nil
}

// addLedStream declares a stream with the given number of messages. Its ID is odd, so that its leader responds.
func (w *world) addLedStream(vhost, name string, messages uint64) queue.ID {
	if w.top.LastID()%2 == 1 {
		w.apply(topology.DeclareQueue{Queue: topology.Queue{VHost: vhost, Name: "before " + name, Durable: true}})
	}
	w.apply(topology.DeclareQueue{Queue: topology.Queue{
		VHost: vhost, Name: name, Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"},
	}})
	id := w.top.Queue(vhost, name).ID
	w.all = append(w.all, observe.Queue{Figures: leader.Figures{Queue: id, VHost: vhost, Ready: messages}})
	return id
}

func (w *world) apply(commands ...topology.Command) {
	w.t.Helper()
	for _, c := range commands {
		if _, err := w.top.Apply(c); err != nil {
			w.t.Fatal(err)
		}
	}
}

// addSuperStream declares a direct exchange, and binds existing streams to it as its partitions.
func (w *world) addSuperStream(vhost, name string, partitions ...string) {
	w.apply(topology.DeclareExchange{Exchange: topology.Exchange{VHost: vhost, Name: name, Type: topology.Direct, Durable: true}})
	for i, stream := range partitions {
		w.apply(topology.Bind{Binding: topology.Binding{
			VHost: vhost, Source: name, Destination: stream, RoutingKey: stream,
			Arguments: topology.Arguments{topology.PartitionOrder: int64(i)},
		}})
	}
}

func TestASuperStreamIsOneItemOfTheStreamList(t *testing.T) {
	w := newWorld(t)
	log, eu, us := w.addLedStream("/", "log", 5), w.addLedStream("/", "eu", 10), w.addLedStream("/", "us", 20)
	w.addSuperStream("/", "sales", "us", "eu")
	w.streams.lags = []leader.ConsumerLag{
		{Queue: log, Name: "a", Lag: 1}, {Queue: log, Name: "b", Lag: 5, Missed: 2},
		{Queue: eu, Name: "a", Lag: 7}, {Queue: us, Name: "a", Lag: 4}, {Queue: us, Name: "b", Lag: 9},
	}
	const list = "GET /api/warren/streams?columns=name,partitions,messages,max_lag,max_missed"
	const both = `[{"max_lag":5,"max_missed":2,"messages":5,"name":"log","partitions":0},` +
		`{"max_lag":9,"max_missed":0,"messages":30,"name":"sales","partitions":2}]`
	w.steps([]step{
		{list, 200, both},
		{`PUT /api/exchanges/%2F/shop {"type":"direct"}`, 201, ""},
		{`POST /api/bindings/%2F/e/shop/q/log {"routing_key":"k"}`, 201, ""},
		{`POST /api/bindings/%2F/e/amq.direct/q/log {"routing_key":"k","arguments":{"x-stream-partition-order":0}}`, 201, ""},
		{list, 200, both},
		{"GET /api/warren/super-streams/%2F/shop", 404, "no super stream"},
		{"GET /api/warren/streams/%2F?page=1&sort=max_lag&sort_reverse=true&columns=name", 200, `[{"name":"sales"},{"name":"log"}]`},
		{"GET /api/warren/super-streams/%2F/sales", 200, `"partition_details":[{"name":"us",`},
		{"GET /api/warren/super-streams/%2F/sales", 200,
			`"named_consumers":[{"name":"a","lag":11,"missed":0},{"name":"b","lag":9,"missed":0}]`},
		{"GET /api/queues/%2F/eu?columns=super_streams", 200, `{"super_streams":["sales"]}`},
		{"GET /api/overview?columns=object_totals.streams", 200, `{"streams":3}`},
	})
	for _, query := range []string{"", "&page=1", "&sort=messages&disable_stats=true"} {
		code, body := w.do("GET /api/queues?exclude_streams=true&columns=name,type" + query)
		if code != http.StatusOK || strings.Contains(body, "stream") || !strings.Contains(body, "before eu") {
			t.Errorf("queues without streams%s: %d %s", query, code, body)
		}
	}
}

func TestASuperStreamWithASilentLeaderHasNoTotals(t *testing.T) {
	w := newWorld(t)
	w.addLedStream("/", "eu", 10)
	w.addStream("/", "us", "u", "c", "r") // its leader does not respond
	w.addSuperStream("/", "sales", "eu", "us")
	w.steps([]step{
		{"GET /api/warren/streams", 200, `[{"name":"sales","vhost":"/","super_stream":true,"partitions":2,"state":"down"}]`},
		{"GET /api/warren/super-streams/%2F/sales", 200, `"named_consumers":null`},
	})
}

func TestStreamsAreBrowsedByOffsetAndTime(t *testing.T) {
	w := newWorld(t)
	w.keep(9)
	w.addStream("/", "s", "u", "c", "r")
	w.addStream("/", "other", "u", "d", "r")
	const seek = "GET /api/warren/streams/%2F/s/seek"
	w.steps([]step{
		{"GET /api/warren/queues/%2F/s/messages?limit=1", 200, `[{"number":1,"offset":0,`},
		{"GET /api/warren/queues/%2F/s/messages?after=4", 200, `[{"number":5,"offset":4,`},
		{seek + "?time=42000", 200, `{"offset":42}`},
		{seek + "?time=0", 200, `{"offset":10}`},
		{seek + "?time=9223372036854775807", 200, `{"offset":100}`},
		{seek, 400, "time must be"},
		{seek + "?time=-1", 400, "time must be"},
		{"GET /api/warren/streams/%2F/q/seek?time=0", 404, "not a stream"},
		{"GET /api/warren/streams/%2F/s/consumers?columns=queue.name", 200, `[{"queue":{"name":"s"}}]`},
	})
	if w.streams.readers != 0 {
		t.Errorf("%d readers were left open", w.streams.readers)
	}
}

func TestStreamActionsFollowPermissions(t *testing.T) {
	w := newWorld(t)
	w.health.MetadataReady = true
	w.addLedStream("/", "eu", 0)
	w.addSuperStream("/", "sales", "eu")
	w.addCaller("u", "management", "/")
	for _, c := range []struct {
		configure, write, read     string
		stream, superStream, vhost string
		seek                       int
	}{
		{".*", ".*", ".*", `true,"publish":true,"bind":true,"configure":true}`,
			`true,"delete":true}`, `true,"create_super_stream":true`, 200},
		{".*", ".*", "^eu$", `true,"publish":true,"bind":false,"configure":true}`, `true,"delete":false}`, "true", 200},
		{".*", "^$", ".*", `true,"publish":false,"bind":false,"configure":true}`,
			`false,"delete":false}`, `true,"create_super_stream":false`, 200},
		{"", "eu", "amq.fanout",
			`false,"publish":false,"bind":true,"configure":false,"unbind_refused":[{"source":"sales","routing_key":"eu"}]}`,
			`false,"delete":false}`, `false,"create_super_stream":false`, 401},
		{"^$", "", "eu", `true,"publish":false,"bind":false,"configure":false}`, `false,"delete":false}`, "false", 200},
		{"sales", "amq.default|sales", "sales",
			`false,"publish":true,"bind":false,"configure":false}`, `true,"delete":false}`, "true", 401},
	} {
		w.permissions = []auth.Permission{{User: "u", VHost: "/", Configure: c.configure, Write: c.write, Read: c.read}}
		for path, want := range map[string]string{
			"streams/%2F/eu/actions": `{"read":` + c.stream, "super-streams/%2F/sales/actions": `{"publish":` + c.superStream,
			"stream-actions": `[{"vhost":"/","create":` + c.vhost,
		} {
			if _, body := w.call("u", http.MethodGet, "/api/warren/"+path, ""); !strings.Contains(body, want) {
				t.Errorf("%s with %+v: %s, want %s", path, w.permissions, body, want)
			}
		}
		if code, body := w.call("u", http.MethodGet, "/api/warren/streams/%2F/eu/seek?time=0", ""); code != c.seek {
			t.Errorf("seek with %+v: %d %s", w.permissions, code, body)
		}
	}
}

func TestUnbindingAStreamFollowsTopicPermissions(t *testing.T) {
	w := newWorld(t)
	w.addLedStream("/", "s", 0)
	w.addCaller("u", "management", "/")
	for _, key := range []string{"eu.paid", "us.paid"} {
		w.apply(topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: "s", RoutingKey: key}})
	}
	onlyEU := auth.TopicPermission{User: "u", VHost: "/", Exchange: "amq.topic", Read: "^eu"}
	if err := w.SetTopicPermission(t.Context(), onlyEU); err != nil {
		t.Fatal(err)
	}
	const want = `"unbind_refused":[{"source":"amq.topic","routing_key":"us.paid"}]`
	if _, body := w.call("u", http.MethodGet, "/api/warren/streams/%2F/s/actions", ""); !strings.Contains(body, want) {
		t.Errorf("%s, want %s", body, want)
	}
}

func TestTheBacklogIsUnknownIfANodeDoesNotReportIt(t *testing.T) {
	w := newWorld(t)
	const totals = "GET /api/overview?columns=queue_totals.messages_ready,queue_totals.messages_backlog"
	w.steps([]step{{totals, 200, `{"messages_backlog":3,"messages_ready":5}`}})
	w.withoutBacklog = true
	w.steps([]step{{totals, 200, `{"messages_ready":5}`}})
}
