package management

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// fakeStreams gives every stream the same state: offsets 10 to 99.
type fakeStreams struct {
	core.StreamTracking
	core.StreamGroups
	offsets     map[string]uint64
	lags        []leader.ConsumerLag
	members     []leader.GroupMemberInfo
	connections []core.StreamConnectionInfo
	readers     int  // open ones
	replyLost   bool // DeleteOffset reports the result of a retry
	err         error
}

func (f *fakeStreams) config() Streams {
	return Streams{
		Tracking: f, Groups: f, Readers: f, MaxPartitions: 3, Lags: func() []leader.ConsumerLag { return f.lags },
		ClaimObjects: func(context.Context) error { return f.err },
		GiveUp: func(context.Context, uint64, queue.ID, bool) ([]UnavailableFile, error) {
			file := UnavailableFile{VHost: "/", Stream: "s", File: "1-2-1-9-99-00000000000000ab.stream", Condition: "absent", Returnable: true}
			file.Add(0, 8, 9)
			return []UnavailableFile{file}, f.err
		},
		Connections: func(name string) []core.StreamConnectionInfo {
			return slices.DeleteFunc(slices.Clone(f.connections), func(c core.StreamConnectionInfo) bool { return name != "" && name != c.Name })
		},
	}
}

func (f *fakeStreams) Bounds(context.Context, queue.ID) (leader.StreamBounds, error) {
	return leader.StreamBounds{First: 11, Next: 101}, f.err
}

func (f *fakeStreams) Tracking(ctx context.Context, q queue.ID) (t leader.StreamTracking, err error) {
	for _, name := range slices.Sorted(maps.Keys(f.offsets)) {
		t.Offsets = append(t.Offsets, leader.StreamPosition{Name: name, Value: f.offsets[name]})
	}
	t.Publishers = []leader.StreamPosition{{Name: "app", Value: 7}}
	t.Bounds, err = f.Bounds(ctx, q)
	return t, err
}

func (f *fakeStreams) Offset(_ context.Context, _ queue.ID, name string) (uint64, bool, error) {
	offset, ok := f.offsets[name]
	return offset, ok, f.err
}

func (f *fakeStreams) StoreOffset(_ queue.ID, name string, offset uint64, done func(error)) {
	f.offsets[name] = offset
	done(nil)
}

func (f *fakeStreams) DeleteOffset(_ context.Context, _ queue.ID, name string) (bool, error) {
	_, ok := f.offsets[name]
	delete(f.offsets, name)
	return ok && !f.replyLost, f.err
}

func (f *fakeStreams) Members(context.Context, queue.ID) ([]leader.GroupMemberInfo, error) {
	return f.members, f.err
}

func (f *fakeStreams) Activate(context.Context, queue.ID, string) error { return f.err }

// addStream declares a stream. It gives the stream a connection with a publisher and a consumer, which both have the given reference.
func (w *world) addStream(vhost, stream, user, connection, reference string) queue.ID {
	_, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{
		VHost: vhost, Name: stream, Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": "stream"},
	}})
	if err != nil {
		w.t.Fatal(err)
	}
	id := w.top.Queue(vhost, stream).ID
	w.clients = append(w.clients, Connection{Name: connection, VHost: vhost, User: user, Node: "n1", Protocol: "stream", ClientProperties: map[string]any{}})
	w.streams.offsets = map[string]uint64{reference: 49}
	w.streams.members = []leader.GroupMemberInfo{{Group: reference, Connection: connection, Node: "n1", Active: true}}
	w.streams.connections = append(w.streams.connections, core.StreamConnectionInfo{
		Info:       core.Info{Name: connection, VHost: vhost, User: user},
		Publishers: []core.StreamPublisherInfo{{Stream: stream, Queue: id, Reference: reference}},
		Subscriptions: []core.StreamSubscriptionInfo{{
			Stream: stream, Queue: id, Properties: map[string]string{"name": reference}, SingleActive: true, Active: true, Next: 60, Lag: 3,
		}},
	})
	return id
}

func TestStreamOffsetsAndLag(t *testing.T) {
	w := newWorld(t)
	id := w.addStream("/", "s", "u", "c", "r")
	declare(t, w, "q")
	const offsets = "/api/warren/streams/%2F/s/offsets"
	w.steps([]step{
		{"GET /api/stream/%2F/s/tracking", 200, `{"offsets":{"r":49},"writers":{"app":7}}`},
		{"GET /api/stream/%2F/s/tracking?type=offset", 200, `{"offsets":{"r":49}}`},
		{"GET /api/stream/%2F/s/tracking?type=writer", 200, `{"writers":{"app":7}}`},
		{"GET /api/stream/%2F/q/tracking", 404, objectNotFound},
		{"GET /api/warren/streams/%2F/q/offsets", 404, "queue 'q' in vhost '/' is not a stream"},
		{"GET /api/stream/consumers", 200, `"offset":59,"offset_lag":40`},
		{"GET " + offsets, 200, `[{"name":"r","offset":49,"lag":50,"missed":0}]`},
		{"PUT " + offsets + `/r {"offset":-1}`, 204, ""},
		{"GET " + offsets, 200, `"offset":-1,"lag":90,"missed":10`}, // retention has removed the first 10
		{"PUT " + offsets + `/r {"offset":100}`, 400, "after the stream's last offset, 99"},
		{"PUT " + offsets + `/r {"offset":99}`, 204, ""},
		{"GET " + offsets, 200, `"offset":99,"lag":0`},
		{"PUT " + offsets + `/r {"offset":-2}`, 400, "offset"},
		{"PUT " + offsets + `/typo {"offset":0}`, 404, "no stored offset"},
		{"PUT " + offsets + "/" + strings.Repeat("n", 256) + ` {"offset":0}`, 400, "too long"},
		{"PUT " + offsets + `/r {"offset":20}`, 204, ""},
	})
	w.streams.lags = []leader.ConsumerLag{{Queue: id, Name: "r", Offset: 20, Lag: 5}} // the stream has a gap
	w.steps([]step{{"GET " + offsets, 200, `"offset":20,"lag":5`}})
	w.streams.lags[0].Offset, w.streams.lags[0].Missed = 1, 3 // the stream was copied from offset 7 on
	w.steps([]step{{"PUT " + offsets + `/r {"offset":1}`, 204, ""}, {"GET " + offsets, 200, `"missed":3`}})
	w.streams.err = leader.ErrUnavailable
	w.steps([]step{
		{"GET " + offsets, 503, "service_unavailable"},
		{"GET /api/stream/%2F/s/tracking", 503, "service_unavailable"},
		{"GET /api/stream/consumers", 200, `"offset_lag":3`},
	})
}

func TestRetriedOffsetDeletionSucceedsAndIsAudited(t *testing.T) {
	w := newWorld(t)
	w.addStream("/", "s", "u", "c", "r")
	w.streams.replyLost = true
	const request = "DELETE /api/warren/streams/%2F/s/offsets/r"
	w.steps([]step{{request, 204, ""}, {request, 404, "no stored offset"}})
	if log := w.log.String(); strings.Count(log, "what=stream.offset.deleted") != 1 {
		t.Errorf("want one audit event: %s", log)
	}
}

func TestFailedGiveUpIsAuditedAsUnknown(t *testing.T) {
	w := newWorld(t)
	w.addStream("/", "s", "u", "c", "r")
	w.streams.err = leader.ErrUnavailable
	const path = "/api/warren/streams/%2F/s/unavailable"
	w.steps([]step{{"GET " + path, 503, "service_unavailable"}, {"POST " + path + "/give-up", 503, "service_unavailable"}})
	if log := w.log.String(); strings.Count(log, "what=stream.give_up") != 1 || !strings.Contains(log, "outcome=unknown") {
		t.Errorf("want one audit event with an unknown outcome: %s", log)
	}
}

func TestStreamConnectionRoutesIgnoreOtherConnections(t *testing.T) {
	w := newWorld(t)
	w.addStream("/", "tracking", "u", "c", "r")
	w.clients = append(w.clients, Connection{Name: "amqp", VHost: "/", Protocol: "AMQP 0-9-1"})
	w.steps([]step{
		{"PUT /api/vhosts/v", 201, ""},
		{"GET /api/stream/connections?columns=name", 200, `[{"name":"c"}]`},
		{"GET /api/stream/connections/v", 200, `[]`},
		{"GET /api/stream/connections/v/c", 404, objectNotFound},
		{"GET /api/stream/connections/%2F/amqp/consumers", 404, objectNotFound},
		{"DELETE /api/stream/connections/%2F/amqp", 404, objectNotFound},
		{"GET /api/stream/publishers/v", 200, `[]`},
		{"GET /api/stream/publishers/%2F/tracking?columns=reference", 200, `[{"reference":"r"}]`},
	})
}

func TestSuperStreamRequestsAreValidated(t *testing.T) {
	w := newWorld(t)
	const put = "PUT /api/stream/super-streams/%2F/s "
	w.steps([]step{
		{put + `{}`, 400, "Must specify partitions or binding keys"},
		{put + `{"partitions":1,"binding-keys":"a"}`, 400, "not both"},
		{put + `{"partitions":"many"}`, 400, "must be a number"},
		{put + `{"partitions":0}`, 400, "greater than 0"},
		{put + `{"partitions":1000000000000}`, 400, "at most 3"},
		{put + `{"binding-keys":"a,b,c,d"}`, 400, "at most 3"},
		{put + `{"binding-keys":["a"]}`, 400, "must be a string"},
		{put + `{"binding-keys":"a,a"}`, 400, "twice"},
		{put + `{"partitions":1,"arguments":{"x-max-age":"1D"}}`, 400, "Unknown argument"},
		{put + `{"partitions":1,"arguments":{"max-age":"soon"}}`, 400, "max-age"},
		{"GET /api/exchanges/%2F/s", 404, objectNotFound},
		{put + `{"partitions":"2","arguments":{"max-length-bytes":1000,"stream-filter-size-bytes":"32"}}`, 204, ""},
		{"GET /api/queues/%2F/s-1", 200, `"x-max-length-bytes":1000`},
		{put + `{"partitions":2}`, 400, "already exists"},
		{"DELETE /api/warren/super-streams/%2F/amq.direct", 400, "the prefix amq. is reserved"},
		{`PUT /api/exchanges/%2F/shop {"type":"topic"}`, 201, ""},
		{"DELETE /api/warren/super-streams/%2F/shop", 400, "is not a super stream"},
	})
}

func TestStreamsAreNotListedAsUnconsumedOrUndelivered(t *testing.T) {
	w := newWorld(t)
	for consumers, name := range []string{"unread", "read"} {
		id := w.addStream("/", name, "u", name, "r")
		w.all = append(w.all, observe.Queue{Figures: leader.Figures{Queue: id, VHost: "/", Ready: 9, Consumers: consumers}})
	}
	w.steps([]step{{"GET /api/warren/stuck", 200, `"unconsumed":[],"undelivered":[]`}})
}

func TestLocalAndRemoteBytesAreOmittedUnlessKnown(t *testing.T) {
	w := newWorld(t)
	id := w.addStream("/", "s", "u", "c", "r")
	const columns = "?columns=message_bytes,message_bytes_local,message_bytes_remote"
	for want, f := range map[string]leader.Figures{
		`{"message_bytes":70,"message_bytes_local":20,"message_bytes_remote":50}`: {Bytes: 70, RemoteBytes: 50, RemoteKnown: true},
		`{"message_bytes":0,"message_bytes_local":0,"message_bytes_remote":0}`:    {},
		`{"message_bytes":70}`: {Bytes: 70}, // the leader runs an older release
	} {
		f.Queue = id
		w.all = []observe.Queue{{Figures: f}}
		w.steps([]step{{"GET /api/queues/%2F/s" + columns, 200, want}, {"GET /api/queues" + columns, 200, want}})
	}
}

func TestAGroupIsListedEvenIfItsNameIsNotUTF8(t *testing.T) {
	w := newWorld(t)
	w.addStream("/", "s", "u", "c", "g\xff")
	for _, path := range []string{"groups", "s/groups"} {
		w.steps([]step{{"GET /api/warren/streams/%2F/" + path, 200, `"connection_name":"c"`}})
	}
}
