//go:build system

package growth

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/rawstream"
)

// recipe says how to call the routes whose "METHOD PATTERN" matches a regular expression. The first match applies. Without one, a route
// is called with the probes' names and no body.
//
// A PUT that can create an object follows a DELETE of the same path, and a DELETE follows the PUT or POST.
type recipe struct {
	match   string
	names   string // overrides site.names, as "parameter=value ..."; a value may refer to another parameter in braces
	query   string
	body    string
	prepare func(*site)
	// send replaces site.send for a route that takes more than a JSON request. It checks the response itself.
	send func(s *site, request string)
	// staged marks a route that a stage measures, because it needs a second node or cluster.
	staged bool
	// refused is the status of a route that never succeeds.
	refused int
	// disruptive routes come last, because they close the background's connections.
	disruptive bool
	// handlerOnly counts only the allocations of the route's handler. It is for a route whose duration follows the total, so that no
	// repetition fits between two rounds of the node's periodic work.
	handlerOnly bool
}

const (
	everything = `"configure":".*","write":".*","read":".*"`
	selection  = `{"filter":{"routing_key":"k"},"limit":1`
	allQueues  = `"vhost_pattern":".*","queue_pattern":".*"`
	shovelBody = `{"value":{"src-uri":"amqp://","src-queue":"shovel-in","dest-uri":"amqp://","dest-queue":"shovel-out"}}`
	oneQueue   = `{"backup":"1","level":6,"queues":[{"vhost":"/","name":"scratch"}]}`
)

var later = fmt.Sprintf(`{"deliver_at":%d}`, time.Now().Add(24*time.Hour).UnixMilli())

var recipes = []recipe{
	// visitCluster and visitStandby call these.
	{match: `/removal$|^DELETE /api/warren/nodes/\{node\}$|^POST /api/warren/recovery/|/replicas/(add|delete)$|/shrink$`, staged: true},
	{match: `^PUT /api/standby$|/api/standby/`, staged: true},

	// This route always fails, because its actions applied only to RabbitMQ's classic mirrored queues.
	{match: `^POST /api/queues/.*/actions$`, body: `{"action":"sync"}`, refused: 400},
	{match: `^GET .*/amqp$`, send: (*site).useTunnel},
	{match: `^DELETE /api/federation-links/`, prepare: (*site).awaitFederationLink},
	{match: `^POST /api/warren/restore/messages`, prepare: (*site).beginRestore, send: (*site).restoreMessages},
	// This route needs an object store, and writes one object.
	{match: `/object-store/claim$`, refused: 503},
	// The cluster has no orphaned queue.
	{match: `/orphans/`, names: "name=scratch", body: `{"id":"1"}`, refused: 404},

	{match: `/gc$|/collection$`, handlerOnly: true},
	{match: `/maintenance$|/suspension$`, disruptive: true},
	{match: `/limits/memory$`, body: `{"value":"0.6"}`},
	{match: `/limits/disk$`, body: `{"value":"1MB"}`},
	{match: `/log/level$`, body: `{"value":"info"}`},
	{match: `/leader$`, body: `{"node":"n1"}`},
	{match: `^PUT .*\{queue\}/move$`, body: `{"node":"n1"}`},
	{match: `/on/\{node\}/grow$`, body: `{` + allQueues + `,"strategy":"all"}`},
	{match: `/replicas/grow$`, body: `{` + allQueues + `,"strategy":"all","count":1}`},
	{match: `^POST /api/warren/rebalance`, body: `{` + allQueues + `}`},
	{match: `^PUT /api/cluster-name`, body: `{"name":"site"}`},
	{match: `/authenticate$`, body: `{"username":"probe","password":"secret"}`},
	{match: `/warnings$`, body: `{"command":"c","text":"t"}`},
	{match: `/api/login`, body: "username=probe&password=secret"},
	{match: `/events$`, query: "watch=/api/whoami"},
	{match: `/feature-flags/`, names: "name=quorum_queue"},

	{match: `^(PUT|DELETE) /api/queues/\{vhost\}/\{queue\}$`, names: "queue=scratch", body: `{"durable":true}`},
	{match: `^(PUT|DELETE) /api/exchanges/\{vhost\}/\{exchange\}$`, names: "exchange=scratch", body: `{"type":"direct"}`},
	{match: `/contents$`, names: "queue=tasks", prepare: (*site).addTask},
	{match: `/get$`, names: "queue=backlog", body: `{"ackmode":"ack_requeue_true","count":1,"encoding":"auto"}`},
	{match: `/publish$`, body: `{"routing_key":"backlog","properties":{},"payload":"","payload_encoding":"string"}`},
	{match: `/route$`, names: "exchange=amq.topic", query: "routing_key=tasks.now"},
	{match: `^GET /api/warren/messages/`, query: "message_id=absent"},
	{match: `^GET /api/warren/queues/.*/messages$`, names: "queue=backlog", query: "limit=5"},
	{match: `/messages/deaths$`, names: "queue=backlog", query: "limit=5"},
	// The queue has no such message. An edit reads and publishes one message, like the routes above.
	{match: `/messages/edit$`, names: "queue=backlog", body: `{"number":1,"published_at":1}`, refused: 404},
	{match: `/queues/.*/messages/move$`, names: "queue=tasks", body: selection + `,"to":{"queue":"backlog"}}`, prepare: (*site).addTask},
	{match: `/queues/.*/messages/`, names: "queue=tasks", body: selection + `}`, prepare: (*site).addTask},
	{match: `^POST /api/warren/exchanges/.*/move$`, names: "exchange=delays", body: selection + `,"to":{"queue":"backlog"}}`, prepare: (*site).addDelayed},
	{match: `/warren/exchanges/.*/messages`, names: "exchange=delays", body: selection + `}`, prepare: (*site).addDelayed},
	{match: `/exchanges/.*/scheduled`, names: "exchange=delays", body: later, prepare: (*site).addDelayed},
	{match: `/queues/.*/scheduled`, names: "queue=tasks", body: later, prepare: (*site).addScheduled},

	{match: `^POST /api/bindings/.*/q/`, body: `{"routing_key":"scratch"}`},
	{match: `^POST /api/bindings/.*/e/\{destination`, names: "destination=amq.fanout", body: `{"routing_key":"scratch"}`},
	{match: `^DELETE /api/bindings/.*/q/`, names: "props=scratch", prepare: requests(`POST /api/bindings/%2F/e/probe/q/probe {"routing_key":"scratch"}`)},
	{
		match: `^DELETE /api/bindings/`, names: "destination=amq.fanout props=scratch",
		prepare: requests(`POST /api/bindings/%2F/e/probe/e/amq.fanout {"routing_key":"scratch"}`),
	},
	{match: `/e/\{destination`, names: "destination=amq.fanout"},

	{match: `^DELETE /api/connections/`, names: "name={visitor} user=u0", prepare: (*site).addVisitor},
	{match: `/api/connections/\{name\}/sessions`, names: "name={visitor}", prepare: (*site).addAMQP10},
	{match: `/api/connections/\{name`, names: "name={connection}"},
	{match: `/api/channels/\{name`, names: "name={connection}%20(1)"},
	{match: `^DELETE /api/stream/connections/`, names: "name={visitor}", prepare: (*site).addStreamVisitor},
	{match: `/api/stream/connections/`, names: "name={stream_connection}"},
	{match: `^(PUT|DELETE) .*/offsets/`, names: "queue=probe-stream name=scratch", body: `{"offset":0}`, prepare: (*site).addStreamVisitor},
	{match: `/seek$`, names: "queue=probe-stream", query: "time=0"},
	{match: `/activate$`, names: "queue=probe-stream name=group"},
	{match: `^PUT .*/super-streams/`, names: "name=scratch", body: `{"partitions":2}`, prepare: attempts("DELETE /api/warren/super-streams/%2F/scratch")},
	{match: `^DELETE .*/super-streams/`, names: "name=scratch", prepare: attempts(`PUT /api/stream/super-streams/%2F/scratch {"partitions":2}`)},
	{match: `/api/(warren/)?(super-)?streams?/`, names: "queue=probe-stream name=probe-super"},
	{match: `^DELETE .*/mqtt/`, names: "topic=scratch client_id=scratch", prepare: (*site).addDevice},

	{match: `^(PUT|DELETE) /api/vhosts/\{vhost\}$`, names: "vhost=scratch", body: `{}`},
	{match: `^(PUT|DELETE) /api/users/\{user\}$`, names: "user=scratch", body: `{"password":"secret","tags":""}`},
	{match: `/bulk-delete$`, body: `{"users":["scratch"]}`, prepare: requests(`PUT /api/users/scratch {"password":"secret","tags":""}`)},
	{match: `^(PUT|DELETE) /api/permissions/`, names: "vhost=v0", body: `{` + everything + `}`},
	{match: `^(PUT|DELETE) /api/topic-permissions/`, names: "vhost=v0", body: `{"exchange":"probe","write":".*","read":".*"}`},
	{match: `^(PUT|DELETE) .*-limits/`, names: "name=max-connections", body: `{"value":100000}`},
	{match: `^(PUT|DELETE) .*policies/`, names: "name=scratch", body: `{"pattern":"^tasks$","definition":{"max-length":1000}}`},
	{match: `^POST .*policies/`, body: `{"pattern":"","definition":{"max-length":1}}`},
	{match: `^(PUT|DELETE) /api/parameters/`, names: "name=scratch", body: `{"value":{"uri":"amqp://127.0.0.1:1"}}`},
	{match: `^(PUT|DELETE) /api/global-parameters/`, names: "name=scratch", body: `{"value":1}`},
	{match: `/api/shovels/vhost/|/api/warren/links/.*/restart`, names: "kind=shovel", prepare: (*site).addShovel},

	{match: `^POST /api/(definitions|all-configuration)`, body: `{"queues":[{"vhost":"/","name":"scratch","durable":true}]}`, prepare: attempts("DELETE /api/queues/%2F/scratch")},
	{match: `^POST /api/warren/restore/`, body: oneQueue, prepare: attempts(`PUT /api/queues/%2F/scratch {"durable":true}`)},
}

// requests returns a preparation that must succeed.
func requests(request string) func(*site) { return func(s *site) { s.do(request, nil) } }

// attempts returns a preparation that may find its work done. If it fails otherwise, so does the measured request.
func attempts(request string) func(*site) { return func(s *site) { s.send(request, io.Discard) } }

func (s *site) addTask() {
	s.must(s.channel.QueueBind("tasks", "k", "amq.direct", false, nil))
	s.do("DELETE /api/queues/%2F/tasks/contents", nil)
	s.publish(s.channel, "amq.direct", "k", amqp.Publishing{}, 1)
}

func (s *site) addDelayed() {
	s.schedule("/api/exchanges/%2F/delays", "delays", "k", amqp.Table{"x-delay": int64(time.Hour / time.Millisecond)})
}

func (s *site) addScheduled() {
	s.schedule("/api/queues/%2F/tasks", "", "tasks", amqp.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()})
}

// schedule leaves exactly one scheduled message in a queue or exchange.
func (s *site) schedule(path, exchange, key string, headers amqp.Table) {
	s.send("DELETE "+path+"/scheduled/m", io.Discard)
	s.publish(s.channel, exchange, key, amqp.Publishing{MessageId: "m", Headers: headers}, 1)
	var list struct{ Messages []struct{ Number uint64 } }
	if s.do("GET "+path+"/scheduled", &list); len(list.Messages) != 1 {
		s.Fatalf("%s has %d scheduled messages", path, len(list.Messages))
	}
	s.names["number"] = fmt.Sprint(list.Messages[0].Number)
}

func (s *site) addVisitor() {
	c := s.dial("u0", "secret", "/")
	s.Cleanup(func() { c.Close() })
	s.names["visitor"] = s.nameOf(c)
}

func (s *site) addAMQP10() {
	conn, err := net.Dial("tcp", s.AMQP)
	s.must(err)
	c, err := amqp10.NewConn(s.Context(), conn, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	s.must(err)
	s.Cleanup(func() { c.Close() })
	_, err = c.NewSession(s.Context(), nil)
	s.must(err)
	s.names["visitor"] = s.nameOf(conn)
}

func (s *site) addStreamVisitor() {
	c := rawstream.Dial(s.T, s.stream, "visitor")
	c.StoreOffset("probe-stream", "scratch", 0)
	s.names["visitor"] = url.PathEscape(c.Name())
}

func (s *site) addDevice() {
	c := s.dialMQTT(mqttclient.Persistent("scratch"))
	s.exchangeMQTT(c, retained("scratch"), 1)
	s.must(c.Close())
}

func (s *site) addShovel() {
	s.do("PUT /api/parameters/shovel/%2F/probe "+shovelBody, nil)
	s.do("PUT /api/shovels/vhost/%2F/probe/resume", nil)
	s.await("the shovel runs", func() bool {
		var list []struct{ State string }
		s.do("GET /api/shovels/%2F", &list)
		return len(list) == 1 && list[0].State == "running"
	})
}

func (s *site) awaitFederationLink() {
	s.await("the federation link runs", func() bool {
		var links []struct{ ID, Exchange, Status string }
		s.do("GET /api/federation-links/%2F", &links)
		for _, l := range links {
			if l.Exchange == "federated" {
				s.names["id"] = l.ID
				return l.Status == "running"
			}
		}
		return false
	})
}

func (s *site) useTunnel(request string) {
	r := s.newRequest(request)
	r.Header.Set("Connection", "Upgrade")
	r.Header.Set("Upgrade", "amqp")
	response, err := s.client.Do(r)
	s.must(err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusSwitchingProtocols {
		s.Fatalf("%s: status %d", request, response.StatusCode)
	}
	s.useAMQP091(response.Body.(io.ReadWriteCloser))
}

// backupHeader begins a backup without definitions, whose size therefore does not follow the site's.
var backupHeader = backup.Header{ID: [16]byte{7: 1}, Level: 6, Definitions: []byte("{}")}

func (s *site) beginRestore() {
	s.send("DELETE /api/queues/%2F/restored", io.Discard)
	s.do(`PUT /api/queues/%2F/restored {"durable":true}`, nil)
	s.do(`POST /api/warren/restore/begin {"backup":"1","level":6,"queues":[{"vhost":"/","name":"restored","messages":1}]}`, nil)
}

func (s *site) restoreMessages(request string) {
	var file strings.Builder
	w, err := backup.NewWriter(&file, backupHeader)
	s.must(err)
	s.must(w.Write(&backup.Queue{VHost: "/", Name: "restored", Kind: backup.KindQueue, NextSeq: 2, Queued: 1}))
	s.must(w.Write(&backup.Message{Message: queue.Message{Properties: []byte{0, 0}}, State: backup.Queued, Seq: 1, Enqueued: time.Now()}))
	s.must(w.Close())
	var report restore.Report
	if s.do(request+file.String(), &report); len(report.Queues) != 1 || report.Queues[0].State != restore.Complete || report.Queues[0].Loaded != 1 {
		s.Fatalf("the message was not restored: %+v", report)
	}
}

// endpoint is an operation of the OpenAPI document.
type endpoint struct {
	Cost       class `json:"x-cost"`
	Parameters []struct {
		Name string
		Ref  string `json:"$ref"`
	}
}

func (e *endpoint) takes(parameter string) bool {
	for _, p := range e.Parameters {
		if p.Name == parameter || strings.HasSuffix(p.Ref, "/"+parameter) {
			return true
		}
	}
	return false
}

func recipeOf(method, pattern string) *recipe {
	for i := range recipes {
		if regexp.MustCompile(recipes[i].match).MatchString(method + " " + pattern) {
			return &recipes[i]
		}
	}
	return new(recipe)
}

var parameter = regexp.MustCompile(`\{[^}]+\}`)

// request returns the route's request in the form of site.send.
func (x *recipe) request(s *site, method, pattern, query string) string {
	lookup := func(names map[string]string, text string) string {
		return parameter.ReplaceAllStringFunc(text, func(p string) string {
			value, known := names[strings.Trim(p, "{}")]
			if !known {
				s.Fatalf("%s %s needs a recipe with a value for %s", method, pattern, p)
			}
			return value
		})
	}
	names := maps.Clone(s.names)
	for pair := range strings.FieldsSeq(x.names) {
		name, value, _ := strings.Cut(pair, "=")
		names[name] = lookup(s.names, value)
	}
	path := lookup(names, pattern)
	if query = cmp.Or(query, x.query); query != "" {
		path += "?" + query
	}
	if method == http.MethodGet || method == http.MethodDelete {
		return method + " " + path
	}
	return method + " " + path + " " + x.body
}

// routeOperations returns an operation for each route, and one for a page of each list that follows the total. Reads come first.
// It adds the routes that it leaves out to staged.
func (s *site) routeOperations(staged stagedRoutes) []operation {
	var document struct {
		Paths map[string]map[string]*endpoint
	}
	s.do("GET /api/warren/openapi.json", &document)
	var reads, changes, disruptive []operation
	for _, pattern := range slices.Sorted(maps.Keys(document.Paths)) {
		methods := document.Paths[pattern]
		for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete} {
			e, x := methods[strings.ToLower(method)], recipeOf(method, pattern)
			if e == nil {
				continue
			}
			if x.staged {
				staged[method+" "+pattern] = e.Cost
				continue
			}
			var opposite string
			switch {
			case x.prepare != nil:
			case method == http.MethodPut && e.takes("If-None-Match"):
				opposite = http.MethodDelete
			case method == http.MethodDelete && methods["put"] != nil:
				opposite = http.MethodPut
			case method == http.MethodDelete && methods["post"] != nil:
				opposite = http.MethodPost
			}
			o := s.routeOperation(e.Cost, x, method, pattern, "", opposite)
			switch {
			case x.disruptive:
				disruptive = append(disruptive, o)
			case method != http.MethodGet:
				changes = append(changes, o)
			case e.Cost == total && e.takes("page"):
				reads = append(reads, o, s.routeOperation(page, x, method, pattern, "page=1&page_size=10", ""))
			default:
				reads = append(reads, o)
			}
		}
	}
	return slices.Concat(reads, changes, disruptive)
}

func (s *site) routeOperation(c class, x *recipe, method, pattern, query, opposite string) operation {
	var request string
	return operation{
		name: strings.TrimSuffix(method+" "+pattern+"?"+query, "?"), class: c, handlerOnly: x.handlerOnly,
		prepare: func() {
			if x.prepare != nil {
				x.prepare(s)
			}
			if opposite != "" {
				s.send(x.request(s, opposite, pattern, ""), io.Discard)
			}
			request = x.request(s, method, pattern, query)
		},
		run: func() {
			if x.send != nil {
				x.send(s, request)
				return
			}
			var start firstBytes
			if status := s.send(request, &start); (x.refused == 0 && status >= 300) || (x.refused != 0 && status != x.refused) {
				s.Errorf("%s: status %d: %s; the route %s %s needs a recipe that works", request, status, start, method, pattern)
			}
		},
	}
}

// firstBytes keeps the start of a response, so that the client's allocations do not follow its size.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), 200-len(*b))]...)
	return len(p), nil
}
