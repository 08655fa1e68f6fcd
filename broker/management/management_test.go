package management

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// world is a fake cluster with one running node. Only its definitions are real.
type world struct {
	withoutBacklog bool // imitates a node of an older release

	t      testing.TB
	server *Server
	log    bytes.Buffer

	mu           sync.RWMutex // imports make concurrent changes
	top          *topology.Topology
	users        map[string]auth.User
	limits       map[string]map[string]int64
	permissions  []auth.Permission
	topics       []auth.TopicPermission
	clients      []Connection
	consumers    []Consumer
	streams      fakeStreams
	channels     []Channel
	amqpSessions []Session
	all          []observe.Queue // the result of AllQueues, if set
	closed       []string        // the name and close reason of each closed connection
	node         Node
	health       Health
	place        Place
	replicas     fakeReplicas
	leaderless   bool  // no queue has a leader
	unready      error // an error for Apply to return after it has stored the change
	groups       []GroupPlan
	sight        LocalView
	browse       func(queue.ID, leader.Browse, string) (leader.BrowsePage, error)
	operated     []leader.Operation
	maintained   []string
	obeyed       []string
	logged       atomic.Uint64 // lines added to the fake node log, which starts with 12 lines
	forgot       int           // number of statistics resets

	counting sync.Mutex // guards count, because one request can make concurrent queries

	described            int // number of connections described
	placed, looked, told int // counters for Place calls, per-queue statistics reads, and node response bytes
	heads                int // number of head messages read
	elsewhere            func() error
	lostOwner            string // ID of an exclusive queue's owner whose connection cannot be found
	balancer             fakeBalancer
	rebalanced           int // calls of Rebalance
}

func (w *world) count(counter *int, n int) {
	w.counting.Lock()
	defer w.counting.Unlock()
	*counter += n
}

func newWorld(t testing.TB) *world {
	w := &world{
		t: t, top: topology.New(), users: map[string]auth.User{}, limits: map[string]map[string]int64{},
		node:  Node{Name: "n1", Running: true, Listeners: []Listener{}},
		place: Place{Leader: "n1", Members: []string{"n1"}, Online: []string{"n1"}},
	}
	checker := auth.New(auth.Config{
		User: w.User, VHost: func(name string) bool { return w.top.VHost(name) != nil },
		Permission: func(user, vhost string) (auth.Permission, bool) {
			i := slices.IndexFunc(w.permissions, func(p auth.Permission) bool { return p.User == user && p.VHost == vhost })
			if i < 0 {
				return auth.Permission{}, false
			}
			return w.permissions[i], true
		},
		TopicPermission: func(user, vhost, exchange string) (auth.TopicPermission, bool) {
			i := slices.IndexFunc(w.topics, func(p auth.TopicPermission) bool {
				return p.User == user && p.VHost == vhost && p.Exchange == exchange
			})
			if i < 0 {
				return auth.TopicPermission{}, false
			}
			return w.topics[i], true
		},
	})
	var err error
	w.server, err = New(Config{
		Definitions: w, Access: w, Queues: w, Clients: w, Nodes: w, Door: w, Messages: w, Replicas: &w.replicas, Balancer: &w.balancer, Authenticator: checker, Local: local{w}, Observer: w,
		MQTT: testMQTT(), Streams: w.streams.config(), Firehose: new(tracedVHosts), Retirements: new(retirements),
		StandbyOperator: new(fakeStandby), StandbyLink: new(fakeStandby), Moves: new(fakeMoves), ForgetReplaced: w.forgetReplaced,
		Timeout: 10 * time.Minute, // most tests run in real time, possibly on a slow machine
		Health:  func() Health { return w.health }, Logger: slog.New(slog.NewTextHandler(&w.log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// View takes an exclusive lock, so that a nested View always deadlocks in tests. A real node takes a read lock, so there the same bug
// deadlocks only if a writer happens to be waiting.
func (w *world) View(look func(*topology.Topology)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	look(w.top)
}
func (w *world) Apply(_ context.Context, c topology.Command) (topology.Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, err := w.top.Apply(c)
	return r, cmp.Or(err, w.unready)
}

// Current applies the changes made on other nodes.
func (w *world) Current(context.Context) error {
	if w.elsewhere == nil {
		return nil
	}
	return w.elsewhere()
}

func (w *world) Users() (list []auth.User) {
	for _, u := range w.users {
		list = append(list, u)
	}
	slices.SortFunc(list, func(a, b auth.User) int { return strings.Compare(a.Name, b.Name) })
	return list
}
func (w *world) User(name string) (auth.User, bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	u, ok := w.users[name]
	return u, ok
}
func (w *world) PutUser(_ context.Context, u auth.User) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.users[u.Name] = u
	return nil
}
func (w *world) DeleteUser(_ context.Context, name string) error { delete(w.users, name); return nil }
func (w *world) Permissions() []auth.Permission {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return slices.Clone(w.permissions)
}
func (w *world) SetPermission(ctx context.Context, p auth.Permission) error {
	_ = w.ClearPermission(ctx, p.User, p.VHost)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.permissions = append(w.permissions, p)
	return nil
}
func (w *world) ClearPermission(_ context.Context, user, vhost string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.permissions = slices.DeleteFunc(w.permissions, func(p auth.Permission) bool { return p.User == user && p.VHost == vhost })
	return nil
}
func (w *world) TopicPermissions() []auth.TopicPermission {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return slices.Clone(w.topics)
}
func (w *world) SetTopicPermission(_ context.Context, p auth.TopicPermission) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.topics = slices.DeleteFunc(w.topics, func(x auth.TopicPermission) bool {
		return x.User == p.User && x.VHost == p.VHost && x.Exchange == p.Exchange
	})
	w.topics = append(w.topics, p)
	return nil
}
func (w *world) ClearTopicPermission(_ context.Context, user, vhost, exchange string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.topics = slices.DeleteFunc(w.topics, func(p auth.TopicPermission) bool {
		return p.User == user && p.VHost == vhost && (exchange == "" || p.Exchange == exchange)
	})
	return nil
}
func (w *world) UserLimits(user string) map[string]int64 {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.limits[user]
}
func (w *world) SetUserLimits(_ context.Context, user string, limits map[string]int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.limits[user] = limits
	return nil
}

func (w *world) Place(q *topology.Queue) Place {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count(&w.placed, 1)
	if q.ID%2 == 0 {
		p := w.place
		p.Leader = "n2" // n2 does not respond
		return p
	}
	return w.place
}
func (w *world) Purge(context.Context, queue.ID) (uint64, error) { return 5, nil }
func (w *world) Delete(_ context.Context, q topology.Queue, ifUnused, ifEmpty bool, _ string) (uint64, error) {
	if w.leaderless && (ifUnused || ifEmpty) {
		return 0, leader.ErrUnavailable
	}
	if ifEmpty {
		return 0, topology.QueueNotEmpty(&q)
	}
	_, err := w.top.Apply(topology.DeleteQueue{VHost: q.VHost, Name: q.Name})
	return 5, err
}

func (w *world) CloseConnection(_ context.Context, name, reason string) bool {
	before := len(w.clients)
	w.clients = slices.DeleteFunc(w.clients, func(c Connection) bool { return c.Name == name })
	if len(w.clients) == before {
		return false
	}
	w.closed = append(w.closed, name+": "+reason)
	return true
}
func (w *world) Open(context.Context, *auth.Identity, string, string) (*direct.Client, error) {
	return nil, leader.ErrUnavailable
}
func (w *world) Browse(_ context.Context, id queue.ID, b leader.Browse, filter string) (leader.BrowsePage, error) {
	return w.browse(id, b, filter)
}
func (w *world) Operate(_ context.Context, id queue.ID, o leader.Operation) (leader.Operated, error) {
	w.operated = append(w.operated, o)
	return leader.Operated{Done: uint64(len(o.Numbers)), Held: 1}, nil
}
func (w *world) Self() string        { return "n1" }
func (w *world) Groups() []GroupPlan { return w.groups }
func (w *world) Names() []string {
	w.mu.RLock() // lock as a real node does, so that tests catch a call from inside View
	defer w.mu.RUnlock()
	return []string{"n1", "n2"}
}
func (w *world) ClusterID() string { return "c1" }

// rewire rebuilds the server after a change to server.cfg. Server state, such as audit events, is lost.
func (w *world) rewire() {
	if err := w.server.wire(); err != nil {
		w.t.Fatal(err)
	}
}

// do sends a request of the form "METHOD path body" with full access.
func (w *world) do(request string) (int, string) {
	w.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	rec := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(rec, httptest.NewRequest(method, path, strings.NewReader(body)))
	return rec.Code, strings.TrimSpace(rec.Body.String())
}

// step is a request and its expected response. want is a substring of the body.
type step struct {
	request string
	code    int
	want    string
}

func (w *world) steps(list []step) {
	w.t.Helper()
	for _, s := range list {
		if code, body := w.do(s.request); code != s.code || !strings.Contains(body, s.want) || (s.want == "" && body != "") {
			w.t.Errorf("%s\nis   %d %s\nwant %d %s", s.request, code, body, s.code, s.want)
		}
	}
}

const basicChallenge = `Basic realm="RabbitMQ Management"`

const objectNotFound = `{"error":"Object Not Found","reason":"Not Found"}`

func TestVHosts(t *testing.T) {
	w := newWorld(t)
	w.clients = []Connection{{Name: "c1", VHost: "a/b"}, {Name: "c2", VHost: "/"}}
	w.steps([]step{
		{"GET /api/vhosts?columns=name", 200, `[{"name":"/"}]`},
		{"PUT /api/vhosts/a%2Fb", 201, ""},
		{`PUT /api/vhosts/a%2Fb {"description":"d","tags":"x, y","default_queue_type":"quorum"}`, 204, ""},
		{"GET /api/vhosts/a%2Fb", 200, `{"name":"a/b","description":"d","tags":["x","y"],"default_queue_type":"quorum",` +
			`"metadata":{"description":"d","tags":["x","y"],"default_queue_type":"quorum"},"protected_from_deletion":false,"tracing":false,` +
			`"cluster_state":{"n1":"running","n2":"nodedown"},"messages":0,`},
		{`PUT /api/vhosts/v {"default_queue_type":"none"}`, 400, `{"error":"bad_request","reason":"none is not a valid queue type"}`},
		{`PUT /api/vhosts/a%2Fb {"tracing":true}`, 204, ""},
		{`PUT /api/vhosts/v {`, 400, `{"error":"bad_request","reason":"not_json"}`},
		{`PUT /api/vhosts/v [1]`, 400, `not_json`},
		{`PUT /api/vhosts/v "{}"`, 400, `doubly-JSON-encoded`},
		{"GET /api/vhosts/v", 404, objectNotFound},
		{"DELETE /api/vhosts/v", 404, objectNotFound},
		{"DELETE /api/vhosts/a%2Fb", 204, ""},
		{"GET /api/vhosts/a%2Fb", 404, objectNotFound},
		{"GET /api/nothing", 404, objectNotFound},
	})
	if want := []string{"c1: vhost 'a/b' is deleted"}; !slices.Equal(w.closed, want) {
		t.Errorf("closed %q, want %q", w.closed, want)
	}
	if !w.server.vhosts.traces("a/b") {
		t.Error("PUT with tracing did not turn the firehose on")
	}
}

// A PUT of a user may include limits and permissions. The permissions are applied only if the user is new.
func TestPutUserAcceptsLimitsAndPermissions(t *testing.T) {
	w := newWorld(t)
	const all = `{"configure":".*","write":".*","read":".*"}`
	w.steps([]step{
		{`PUT /api/users/u {"password":"p","tags":"","permissions":{"nowhere":` + all + `}}`, 400, `virtual host \"nowhere\" does not exist`},
		{`PUT /api/users/u {"password":"p","tags":"","permissions":{"/":{"configure":"("}}}`, 400, "permissions: "},
		{`PUT /api/users/u {"password":"p","tags":"","limits":{"max-queues":1}}`, 400, "Unrecognised terms"},
		{"GET /api/users/u", 404, objectNotFound},
		{`PUT /api/users/u {"password":"p","tags":"","limits":{"max-connections":10},"permissions":{"/":` + all + `}}`, 201, ""},
		{"GET /api/users/u", 200, `"limits":{"max-connections":10}`},
		{"GET /api/permissions/%2F/u", 200, `"read":".*"`},
		{`PUT /api/users/u {"password":"p","tags":"","limits":{"max-channels":5},"permissions":{"/":{"configure":"","write":"","read":""}}}`, 204, ""},
		{"GET /api/users/u", 200, `"limits":{"max-channels":5,"max-connections":10}`},
		{"GET /api/permissions/%2F/u", 200, `"read":".*"`},
		{`POST /api/definitions {"users":[{"name":"v","password":"p","tags":"","permissions":{"/":` + all + `}}]}`, 204, ""},
		{"GET /api/permissions/%2F/v", 200, `"read":".*"`},
		{`POST /api/definitions {"users":[{"name":"x","password":"p","tags":"","permissions":{"new":` + all + `}}],"vhosts":[{"name":"new"}]}`, 204, ""},
		{`POST /api/definitions {"users":[{"name":"y","password":"p","tags":"","permissions":{"/":{"configure":"("}}}],"vhosts":[{"name":"newer"}]}`, 400, "permissions: "},
		{"GET /api/users/y", 404, objectNotFound},
		{"GET /api/vhosts/newer", 200, `"name":"newer"`},
	})
}

func TestUsers(t *testing.T) {
	w := newWorld(t)
	w.clients = []Connection{{Name: "c1", User: "u"}, {Name: "c2", User: "v"}}
	w.steps([]step{
		{`PUT /api/users/u {"password":"secret","tags":"administrator, x"}`, 201, ""},
		{`PUT /api/users/v {"password_hash":"","tags":["monitoring"]}`, 201, ""},
		{`PUT /api/users/v {"password_hash":"AQIDBAUG","hashing_algorithm":"rabbit_password_hashing_md5","tags":[]}`, 204, ""},
		{"GET /api/users/v", 200, `{"name":"v","password_hash":"AQIDBAUG","hashing_algorithm":"rabbit_password_hashing_md5","tags":[],"limits":{}}`},
		{"GET /api/users?columns=name,tags", 200, `[{"name":"u","tags":["administrator","x"]},{"name":"v","tags":[]}]`},
		{`PUT /api/users/x {"password":"p"}`, 400, `{"error":"bad_request","reason":"tags_not_present"}`},
		{`PUT /api/users/x {"password":"p","password_hash":"","tags":""}`, 400, "both_password_and_password_hash_are_provided"},
		{`PUT /api/users/x {"password_hash":"%","tags":""}`, 400, `{not_base64,<<\"%\">>}`},
		{`PUT /api/users/x {"password":"p","tags":[1]}`, 400, "every tag must be a string"},
		{`PUT /api/users/x {"password":"p","tags":"` + strings.Repeat("t,", 33) + `"}`, 400, "A user can have at most 32 tags (received 33)"},
		{"GET /api/users/x", 404, objectNotFound},
		{"DELETE /api/users/x", 404, objectNotFound},
		{"DELETE /api/users/u", 204, ""},
	})
	if u := w.users["v"]; u.CheckPassword("") || u.CheckPassword("secret") {
		t.Error("a password matched an unrelated hash")
	}
	if want := []string{"c1: user 'u' is deleted"}; !slices.Equal(w.closed, want) {
		t.Errorf("closed %q, want %q", w.closed, want)
	}
	if log := w.log.String(); strings.Contains(log, "secret") || strings.Contains(log, "AQIDBAUG") {
		t.Errorf("the audit log contains secrets: %s", log)
	} else if n := strings.Count(log, "msg=audit who=local from=\"control socket\" what=user."); n != 4 {
		t.Errorf("%d audit lines, want 4: %s", n, log)
	}
}

func TestAPasswordIsStoredAsAHash(t *testing.T) {
	w := newWorld(t)
	w.do(`PUT /api/users/u {"password":"secret","tags":""}`)
	if u := w.users["u"]; !u.CheckPassword("secret") || u.CheckPassword("other") {
		t.Errorf("%+v", u)
	}
}

func TestPermissions(t *testing.T) {
	w := newWorld(t)
	w.users["u"] = auth.User{Name: "u"}
	w.steps([]step{
		{`PUT /api/permissions/%2F/u {"configure":"","write":".*","read":"a|b"}`, 201, ""},
		{`PUT /api/permissions/%2F/u {"configure":"","write":".*","read":"c"}`, 204, ""},
		{"GET /api/permissions/%2F/u", 200, `{"user":"u","vhost":"/","configure":"","write":".*","read":"c"}`},
		{"GET /api/permissions", 200, `[{"user":"u","vhost":"/","configure":"","write":".*","read":"c"}]`},
		{"GET /api/vhosts/%2F/permissions", 200, `[{"user":"u"`},
		{"GET /api/users/u/permissions", 200, `[{"user":"u"`},
		{"GET /api/users/x/permissions", 404, objectNotFound},
		{`PUT /api/permissions/%2F/u {"configure":""}`, 400, `[{key_missing,write},{key_missing,read}]`},
		{`PUT /api/permissions/%2F/u {"configure":"(","write":"","read":""}`, 400, `"{invalid_regexp,<<\"(\">>,{\"missing closing parenthesis\",1}}"`},
		{`PUT /api/permissions/%2F/u {"configure":"^(?!amq\\.).*","write":"(?<!x)$","read":"^(a)\\1$"}`, 204, ""},
		{`PUT /api/permissions/%2F/x {"configure":"","write":"","read":""}`, 400, `{"error":"bad_request","reason":"vhost_or_user_not_found"}`},
		{`PUT /api/permissions/v/u {"configure":"","write":"","read":""}`, 400, `vhost_or_user_not_found`},
		{"DELETE /api/permissions/%2F/u", 204, ""},
		{"DELETE /api/permissions/%2F/u", 404, objectNotFound},
		{"GET /api/permissions/%2F/u", 404, objectNotFound},

		{`PUT /api/topic-permissions/%2F/u {"exchange":"amq.topic","write":"^a","read":"^b"}`, 201, ""},
		{"GET /api/topic-permissions/%2F/u", 200, `[{"user":"u","vhost":"/","exchange":"amq.topic","write":"^a","read":"^b"}]`},
		{"GET /api/topic-permissions/%2F/u/other", 404, objectNotFound},
		{"DELETE /api/topic-permissions/%2F/u/amq.topic", 204, ""},
		{"GET /api/topic-permissions", 200, `[]`},
		{`PUT /api/topic-permissions/%2F/u {"exchange":"amq.topic","write":"^(?!secret\\.)","read":"^{username}(?=\\.)"}`, 201, ""},
		{`PUT /api/topic-permissions/%2F/u {"exchange":"amq.topic","write":"","read":"a**"}`, 400, `{invalid_regexp,<<\"a**\">>,{\"`},
	})
}

func TestLimits(t *testing.T) {
	w := newWorld(t)
	w.users["u"] = auth.User{Name: "u"}
	w.steps([]step{
		{`PUT /api/vhost-limits/%2F/max-connections {"value":3}`, 204, ""},
		{`PUT /api/vhost-limits/%2F/max-queues {"value":"4"}`, 204, ""},
		{"GET /api/vhost-limits/%2F", 200, `[{"vhost":"/","value":{"max-connections":3,"max-queues":4}}]`},
		{`PUT /api/vhost-limits/%2F/max-queues {"value":true}`, 400, `max-queues should be a number, actually was true`},
		{`PUT /api/vhost-limits/%2F/max-stored-bytes {"value":"1GB"}`, 400, `max-stored-bytes must be an integer without a unit`},
		{`PUT /api/vhost-limits/%2F/max-x {"value":1}`, 400, `Unrecognised terms [{<<\"max-x\">>,1}] in vhost-limits`},
		{`PUT /api/vhost-limits/%2F/max-queues {}`, 400, `[{key_missing,value}]`},
		{`PUT /api/vhost-limits/v/max-queues {"value":1}`, 404, `{"error":"not_found","reason":"vhost_not_found"}`},
		{"DELETE /api/vhost-limits/%2F/max-connections", 204, ""},
		{"GET /api/vhost-limits", 200, `[{"vhost":"/","value":{"max-queues":4}}]`},

		{`PUT /api/user-limits/u/max-channels {"value":3}`, 204, ""},
		{"GET /api/user-limits/u", 200, `[{"user":"u","value":{"max-channels":3}}]`},
		{"DELETE /api/user-limits/u/max-channels", 204, ""},
		{"GET /api/user-limits", 200, `[]`},
		{`PUT /api/user-limits/x/max-channels {"value":1}`, 404, `user_not_found`},
	})
}

func TestPolicies(t *testing.T) {
	w := newWorld(t)
	for _, path := range []string{"/api/policies", "/api/operator-policies"} {
		w.steps([]step{
			{"PUT " + path + `/%2F/p {"pattern":"^q","definition":{"max-length":5},"priority":2,"apply-to":"queues"}`, 201, ""},
			{"PUT " + path + `/%2F/p {"pattern":"^q","definition":{"max-length":6},"apply-to":"queues"}`, 204, ""},
			{"GET " + path + "/%2F/p", 200, `{"vhost":"/","name":"p","pattern":"^q","apply-to":"queues","definition":{"max-length":6},"priority":0}`},
			{"GET " + path + "/%2F", 200, `[{"vhost":"/","name":"p"`},
			{"GET " + path + "/v", 404, objectNotFound},
			{"PUT " + path + `/%2F/x {"pattern":"^q"}`, 400, `[{key_missing,definition}]`},
			{"PUT " + path + `/%2F/x {"pattern":1,"definition":{"max-length":5}}`, 400, `pattern should be a binary but was 1`},
			{"PUT " + path + `/%2F/x {"pattern":"a","definition":{"nonsense":5}}`, 400, `"reason":"Validation failed\n\n`},
			{"PUT " + path + `/%2F/x {"pattern":"a","definition":{"max-length":5},"priority":"a"}`, 400, `priority should be a number`},
			{"PUT " + path + `/v/x {"pattern":"a","definition":{"max-length":5}}`, 404, `vhost_not_found`},
			{"DELETE " + path + "/%2F/p", 204, ""},
			{"DELETE " + path + "/%2F/p", 404, objectNotFound},
		})
	}
}

func declare(t *testing.T, w *world, names ...string) {
	t.Helper()
	for _, name := range names {
		_, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1,
			Arguments: topology.Arguments{"x-queue-type": "quorum", "x-max-length": int32(7)}}})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestQueues(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q1", "q2", "q3")
	w.steps([]step{
		{"GET /api/queues/%2F/q1", 200, `{"name":"q1","vhost":"/","type":"quorum","durable":true,"auto_delete":false,"exclusive":false,` +
			`"arguments":{"x-max-length":7,"x-queue-type":"quorum"},"node":"n1","leader":"n1","members":["n1"],"online":["n1"],"state":"running",` +
			`"policy":null,"operator_policy":null,"effective_policy_definition":{},` +
			`"delivery_limit":20,"group":1,"messages":7,"messages_details":{"rate":1},"messages_ready":5,"messages_ready_details":{"rate":1},` +
			`"messages_unacknowledged":2,"messages_unacknowledged_details":{"rate":1},"messages_persistent":7,"messages_ram":0,"messages_ready_ram":0,"messages_unacknowledged_ram":0,"messages_scheduled":0,"messages_dlx":0,"messages_dlx_details":{"rate":1},"message_bytes_dlx":0,` +
			`"message_bytes":70,"message_bytes_ready":50,"message_bytes_unacknowledged":20,"message_bytes_persistent":70,"message_bytes_ram":0,` +
			`"consumers":1,"consumer_capacity":0,"consumer_utilisation":0,"memory":1152,"head_message_timestamp":1700000000,` +
			`"message_stats":{"ack":3,"ack_details":{"rate":1},"deliver":9,"deliver_details":{"rate":1},"deliver_get":10,`},
		{"GET /api/queues/%2F/q2?", 200, `"state":"down"`}, // q2's leader does not respond
		{"GET /api/queues?columns=name,messages,state", 200, `[{"messages":7,"name":"q1","state":"running"},{"name":"q2","state":"down"},`},
		{"GET /api/queues/v", 404, objectNotFound},
		{"GET /api/queues/%2F?page=1&page_size=2&columns=name", 200,
			`{"filtered_count":3,"item_count":2,"items":[{"name":"q1"},{"name":"q2"}],"page":1,"page_count":2,"page_size":2,"total_count":3}`},
		{"GET /api/queues/%2F?page=1&name=3&pagination=false&columns=name", 200, `{"filtered_count":1,"item_count":1,"items":[{"name":"q3"}]`},
		{"GET /api/queues/%2F?page=1&name=^q[12]$&use_regex=true&columns=name", 200, `"filtered_count":2`},
		{"GET /api/queues/%2F?page=1&name=^Q[12]$&use_regex=true&columns=name", 200, `"filtered_count":2`},
		{"GET /api/queues/%2F?page=1&name=Q1&columns=name", 200, `"items":[{"name":"q1"}]`},
		{"GET /api/queues/%2F?page=1&name=^(?!q1)&use_regex=true&columns=name", 200, `"items":[{"name":"q2"},{"name":"q3"}]`},
		{"GET /api/exchanges/%2F?page=1&name=(?<=q.)to&use_regex=true&columns=name", 200, `"items":[{"name":"amq.topic"}]`},
		{"GET /api/queues/%2F?page=1&name=(&use_regex=true", 400, `invalid_pagination_parameters`},
		{"GET /api/queues/%2F?page=9&page_size=2", 400, `{"error":"page_out_of_range","reason":"Page out of range, page: 9 page size: 2, len: 3"}`},
		{"GET /api/queues/%2F?page=1&page_size=501", 400, `invalid_pagination_parameters`},
		{"GET /api/queues/%2F?sort=name&sort_reverse=true&columns=name", 200, `[{"name":"q3"},{"name":"q2"},{"name":"q1"}]`},
		{"GET /api/queues/%2F?sort=", 200, `[{"name":"q1"`},
		{"DELETE /api/queues/%2F/q1/contents", 204, ""},
		{"DELETE /api/queues/%2F/q1?if-empty=true", 400, `queue 'q1' in vhost '/' not empty`},
		{"DELETE /api/queues/%2F/q1?if-empty=true&force=true", 400, `queue 'q1' in vhost '/' not empty`},
		{"DELETE /api/queues/%2F/q1", 204, ""},
		{"DELETE /api/queues/%2F/q1", 404, objectNotFound},
		{"GET /api/overview?columns=sample_retention_policies", 200, `{"sample_retention_policies":{"global":[60,86400],"basic":[60,600],"detailed":[]}}`},
		{"GET /api/overview", 200, `"object_totals":{"channels":0,"connections":0,"consumers":0,"exchanges":7,"queues":2,"streams":0}`},
	})
}

func TestDefaultExchangeBindingsAreListedFirst(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q1")
	for _, key := range []string{"", "a b"} {
		if _, err := w.top.Apply(topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: "q1", RoutingKey: key}}); err != nil {
			t.Fatal(err)
		}
	}
	w.steps([]step{
		{"GET /api/queues/%2F/q1/bindings?columns=source,routing_key,properties_key", 200,
			`[{"properties_key":"q1","routing_key":"q1","source":""},{"properties_key":"~","routing_key":"","source":"amq.topic"},` +
				`{"properties_key":"a+b","routing_key":"a b","source":"amq.topic"}]`},
		{"GET /api/queues/%2F/q1/bindings?page=2&page_size=2&columns=routing_key", 200,
			`{"filtered_count":3,"item_count":1,"items":[{"routing_key":"a b"}],"page":2,"page_count":2,"page_size":2,"total_count":3}`},
		{"GET /api/queues/%2F/q1/bindings?page=1&page_size=2&sort_reverse=true&columns=routing_key", 200, `"items":[{"routing_key":"a b"},{"routing_key":""}]`},
		{"GET /api/queues/%2F/q1/bindings?page=3&page_size=2", 400, `{"error":"page_out_of_range"`},
		{"GET /api/exchanges/%2F/amq.default", 200, `{"name":"","vhost":"/","type":"direct","durable":true,`},
		{"GET /api/exchanges/%2F/nothing", 404, objectNotFound},
	})
}

func TestConnectionsAreDescribedListedAndClosed(t *testing.T) {
	w := newWorld(t)
	here, there := &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 5672}, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 2), Port: 40000}
	at := time.UnixMilli(1_700_000_000_123)
	for _, user := range []string{"u", "v"} {
		w.clients = append(w.clients, DescribeConnection("n1", &core.Info{
			Name: "10.0.0.2:40000 -> 10.0.0.1:5672" + user, User: user, VHost: "/", Peer: there, Local: here, Mechanism: "PLAIN",
			ClientProperties: map[string]any{"connection_name": "mine", "at": at, "raw": []byte{0xff}}, ConnectedAt: at, ChannelMax: 2047,
			FrameMax: 131072, Heartbeat: time.Minute, State: "running", Channels: 2,
		}, 0, &stats.Ranges{}))
	}
	w.steps([]step{
		{"GET /api/connections/10.0.0.2%3A40000%20-%3E%2010.0.0.1%3A5672u", 200, `{"name":"10.0.0.2:40000 -> 10.0.0.1:5672u","user_provided_name":"mine",` +
			`"node":"n1","vhost":"/","user":"u","user_who_performed_action":"u","type":"network","protocol":"AMQP 0-9-1","auth_mechanism":"PLAIN",` +
			`"state":"running","channels":2,"channel_max":2047,"frame_max":131072,"timeout":60,"host":"10.0.0.1","port":5672,"peer_host":"10.0.0.2",` +
			`"peer_port":40000,"ssl":false,"ssl_protocol":null,"ssl_key_exchange":null,"ssl_cipher":null,"ssl_hash":null,` +
			`"client_properties":{"at":1700000000,"connection_name":"mine","raw":"/w=="},"connected_at":1700000000123,"recv_oct":0,`},
		{"GET /api/connections?columns=user", 200, `[{"user":"u"},{"user":"v"}]`},
		{"GET /api/connections/username/v?columns=user", 200, `[{"user":"v"}]`},
		{"DELETE /api/connections/nobody", 404, objectNotFound},
		{"DELETE /api/connections/username/u", 204, ""},
		{"GET /api/vhosts/%2F/connections?columns=user", 200, `[{"user":"v"}]`},
	})
	w.clients, w.described = append(w.clients, Connection{Name: "other"}), 0
	w.steps([]step{{"DELETE /api/connections/other", 204, ""}})
	if w.described != 1 {
		t.Errorf("%d connections were described to close one", w.described)
	}
	w.closed = w.closed[:1]
	if want := []string{"10.0.0.2:40000 -> 10.0.0.1:5672u: Closed via management plugin"}; !slices.Equal(w.closed, want) {
		t.Errorf("closed %q", w.closed)
	}
	r := httptest.NewRequest(http.MethodDelete, "/api/connections/10.0.0.2%3A40000%20-%3E%2010.0.0.1%3A5672v", nil)
	r.Header.Set("X-Reason", "because")
	w.server.Operator().ServeHTTP(httptest.NewRecorder(), r)
	if len(w.closed) != 2 || !strings.HasSuffix(w.closed[1], ": because") {
		t.Errorf("closed %q", w.closed)
	}
}

func TestExclusiveQueuesShowTheirOwner(t *testing.T) {
	w := newWorld(t)
	if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "mine", Exclusive: true, Owner: "7", Home: "n1"}}); err != nil {
		t.Fatal(err)
	}
	w.steps([]step{
		{"GET /api/queues/%2F/mine", 200, `"owner_pid_details":{"name":"connection 7"`},
		{"GET /api/queues?columns=owner_pid_details.name", 200, `[{"owner_pid_details":{"name":"connection 7"}}]`},
	})
}

func TestAlarmsAreShown(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{"GET /api/nodes?columns=name,running", 200, `[{"name":"n1","running":true},{"name":"n2","running":false}]`},
		{"GET /api/nodes/n3", 404, objectNotFound},
	})
	w.node.MemAlarm, w.node.DiskFreeAlarm = true, true
	w.steps([]step{
		{"GET /api/nodes/n1?", 200, `"mem_alarm":true`},
	})
}
