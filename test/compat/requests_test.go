//go:build system

package compat

import "fmt"

// request describes a call to an HTTP API route. The call targets existing objects, so it succeeds for any authorized user.
type request struct {
	what   string // distinguishes several requests for one route
	path   string // "" for the default path
	body   string // {name} is expanded as in the path
	before string // setup request, sent before each attempt
}

// requests holds the test requests for each HTTP API route that needs more than a plain request to its default path.
var requests = map[string][]request{
	"PUT /api/cluster-name":                {{body: `{"name":"n"}`}},
	"POST /api/all-configuration":          {{body: `{}`}},
	"POST /api/definitions":                {{body: `{}`}},
	"POST /api/definitions/{vhost}":        {{body: `{}`}},
	"PUT /api/global-parameters/{name}":    {{body: `{"value":1}`}},
	"DELETE /api/global-parameters/{name}": {{before: `PUT /api/global-parameters/g {"value":1}`}},
	"PUT /api/feature-flags/{name}/enable": {{body: `{}`}},

	"PUT /api/queues/{vhost}/{queue}": {
		{body: `{"durable":true}`},
		{"that is not there", "/api/queues/v/new", `{"durable":true}`, "DELETE /api/queues/v/new"},
		{"with dead letters", "/api/queues/v/new", `{"durable":true,"arguments":{"x-dead-letter-exchange":"x"}}`, "DELETE /api/queues/v/new"},
	},
	"DELETE /api/queues/{vhost}/{queue}":       {{path: "/api/queues/v/old", before: `PUT /api/queues/v/old {"durable":true}`}},
	"POST /api/queues/{vhost}/{queue}/get":     {{body: `{"ackmode":"ack_requeue_true","count":1,"encoding":"auto"}`, before: "POST /api/exchanges/v/amq.default/publish " + messageFor("q")}},
	"POST /api/queues/{vhost}/{queue}/actions": {{body: `{"action":"sync"}`}},
	"PUT /api/exchanges/{vhost}/{exchange}": {
		{body: `{"type":"direct","durable":true}`},
		{"that is not there", "/api/exchanges/v/new", `{"type":"direct"}`, "DELETE /api/exchanges/v/new"},
		{"with an alternate", "/api/exchanges/v/new", `{"type":"direct","arguments":{"alternate-exchange":"x"}}`, "DELETE /api/exchanges/v/new"},
	},
	"DELETE /api/exchanges/{vhost}/{exchange}":                        {{path: "/api/exchanges/v/old", before: `PUT /api/exchanges/v/old {"type":"direct"}`}},
	"GET /api/exchanges/{vhost}/{exchange}/bindings/destination":      {{path: "/api/exchanges/v/y/bindings/destination"}},
	"GET /api/warren/queues/{vhost}/{queue}/consumers":                {{path: "/api/warren/queues/v/consumed/consumers"}},
	"POST /api/exchanges/{vhost}/{exchange}/publish":                  {{body: messageFor("k")}, {what: "to a queue", path: "/api/exchanges/v/amq.default/publish", body: messageFor("q")}},
	"POST /api/exchanges/{vhost}//publish":                            {{body: messageFor("q")}},
	"POST /api/bindings/{vhost}/e/{source}/q/{destination}":           {{body: `{"routing_key":"k"}`}},
	"POST /api/bindings/{vhost}/e/{source}/e/{destination}":           {{body: `{"routing_key":"k"}`}},
	"DELETE /api/bindings/{vhost}/e/{source}/q/{destination}/{props}": {{before: `POST /api/bindings/v/e/x/q/q {"routing_key":"k"}`}},
	"DELETE /api/bindings/{vhost}/e/{source}/e/{destination}/{props}": {{before: `POST /api/bindings/v/e/x/e/y {"routing_key":"k"}`}},

	"PUT /api/policies/{vhost}/{name}":                   {{body: aPolicy}},
	"DELETE /api/policies/{vhost}/{name}":                {{before: "PUT /api/policies/v/p " + aPolicy}},
	"PUT /api/operator-policies/{vhost}/{name}":          {{body: aPolicy}},
	"DELETE /api/operator-policies/{vhost}/{name}":       {{before: "PUT /api/operator-policies/v/p " + aPolicy}},
	"POST /api/policies/{vhost}/{name}/preview":          {{body: aPolicy}},
	"POST /api/operator-policies/{vhost}/{name}/preview": {{body: aPolicy}},
	"PUT /api/parameters/{component}/{vhost}/{name}": {
		{body: `{"value":{"max-queues":100}}`},
		{what: "an operator policy", path: "/api/parameters/operator_policy/v/p", body: `{"value":` + aPolicy + `}`},
	},
	"DELETE /api/parameters/{component}/{vhost}/{name}": {
		{before: `PUT /api/parameters/vhost-limits/v/limits {"value":{"max-queues":100}}`},
		{what: "an operator policy", path: "/api/parameters/operator_policy/v/p", before: "PUT /api/operator-policies/v/p " + aPolicy},
	},

	"PUT /api/vhosts/{vhost}":                                 {{body: `{}`}},
	"DELETE /api/vhosts/{vhost}":                              {{path: "/api/vhosts/old", before: "PUT /api/vhosts/old {}"}},
	"PUT /api/vhost-limits/{vhost}/{name}":                    {{body: `{"value":100}`}},
	"DELETE /api/vhost-limits/{vhost}/{name}":                 {{before: `PUT /api/vhost-limits/v/max-queues {"value":100}`}},
	"PUT /api/users/{user}":                                   {{body: target}},
	"DELETE /api/users/{user}":                                {{path: "/api/users/old", before: `PUT /api/users/old {"tags":""}`}},
	"POST /api/users/bulk-delete":                             {{body: `{"users":["old"]}`, before: `PUT /api/users/old {"tags":""}`}},
	"PUT /api/user-limits/{user}/{name}":                      {{body: `{"value":100}`}},
	"DELETE /api/user-limits/{user}/{name}":                   {{before: `PUT /api/user-limits/target/max-channels {"value":100}`}},
	"PUT /api/permissions/{vhost}/{user}":                     {{body: all}},
	"DELETE /api/permissions/{vhost}/{user}":                  {{before: "PUT /api/permissions/v/target " + all}},
	"PUT /api/topic-permissions/{vhost}/{user}":               {{body: aTopic}},
	"PUT /api/topic-permissions/{vhost}/{user}/{exchange}":    {{body: aTopic}},
	"DELETE /api/topic-permissions/{vhost}/{user}":            {{before: "PUT /api/topic-permissions/v/target " + aTopic}},
	"DELETE /api/topic-permissions/{vhost}/{user}/{exchange}": {{before: "PUT /api/topic-permissions/v/target " + aTopic}},

	"POST /api/queues/quorum/{vhost}/{queue}/replicas/add":      {{body: `{"node":"{node}"}`}},
	"DELETE /api/queues/quorum/{vhost}/{queue}/replicas/delete": {{body: `{"node":"{node}"}`}},
	"PUT /api/queues/quorum/{vhost}/{queue}/leader":             {{body: `{"node":"{node}"}`}},
	"POST /api/queues/quorum/replicas/on/{node}/grow":           {{body: `{"vhost_pattern":"v","queue_pattern":"q","strategy":"all"}`}},
	"POST /api/warren/replicas/grow":                            {{body: `{"count":1,"vhost_pattern":"v","queue_pattern":"q","strategy":"all"}`}},
	"PUT /api/warren/queues/{vhost}/{queue}/move":               {{body: `{"node":"{node}"}`}},
	"PUT /api/warren/groups/{group}/leader":                     {{body: `{"node":"{node}"}`}},
	"PUT /api/warren/nodes/{node}/log/level":                    {{body: `{"value":"info"}`}},
	"PUT /api/warren/nodes/{node}/limits/memory":                {{body: `{"value":"0.6"}`}},
	"PUT /api/warren/nodes/{node}/limits/disk":                  {{body: `{"value":"1MB"}`}},
	"POST /api/warren/authenticate":                             {{body: `{"username":"guest","password":"guest"}`}},
	"POST /api/warren/warnings":                                 {{body: `{"command":"c","text":"t"}`}},
	"GET /api/warren/events":                                    {{path: "/api/warren/events?watch=/api/whoami"}},

	"POST /api/warren/queues/{vhost}/{queue}/messages/delete":        {{body: `{"filter":{}}`, before: "POST /api/exchanges/v/amq.default/publish " + messageFor("q")}},
	"POST /api/warren/queues/{vhost}/{queue}/messages/move":          {{body: `{"filter":{},"to":{"queue":"q"}}`, before: "POST /api/exchanges/v/amq.default/publish " + messageFor("q")}},
	"POST /api/warren/queues/{vhost}/{queue}/messages/requeue":       {{body: `{"filter":{}}`}},
	"GET /api/warren/exchanges/{vhost}/{exchange}/messages":          {{path: "/api/warren/exchanges/v/later/messages"}},
	"POST /api/warren/exchanges/{vhost}/{exchange}/messages/delete":  {{path: "/api/warren/exchanges/v/later/messages/delete", body: `{"filter":{}}`, before: delayed}},
	"POST /api/warren/exchanges/{vhost}/{exchange}/messages/move":    {{path: "/api/warren/exchanges/v/later/messages/move", body: `{"filter":{},"to":{"queue":"q"}}`, before: delayed}},
	"POST /api/warren/exchanges/{vhost}/{exchange}/messages/requeue": {{path: "/api/warren/exchanges/v/later/messages/requeue", body: `{"filter":{}}`, before: delayed}},

	"PUT /api/stream/super-streams/{vhost}/{name}":           {{body: `{"partitions":1}`, before: "DELETE /api/warren/super-streams/v/super"}},
	"DELETE /api/warren/super-streams/{vhost}/{name}":        {{path: "/api/warren/super-streams/v/bare", before: "PUT /api/exchanges/v/bare " + bareSuperStream}},
	"PUT /api/warren/streams/{vhost}/{queue}/offsets/{name}": {{body: `{"offset":0}`}},
	"GET /api/warren/streams/{vhost}/{queue}/seek":           {{path: "/api/warren/streams/v/s/seek?time=0"}},

	"GET /api/warren/super-streams/{vhost}/{name}": {
		{path: "/api/warren/super-streams/v/bare", before: "PUT /api/exchanges/v/bare " + bareSuperStream},
	},
	"GET /api/warren/super-streams/{vhost}/{name}/actions": {
		{path: "/api/warren/super-streams/v/bare/actions", before: "PUT /api/exchanges/v/bare " + bareSuperStream},
	},

	"PUT /api/queues/{vhost}/{queue}/scheduled/{message_id}":             {{body: `{"deliver_at":1}`}},
	"PUT /api/queues/{vhost}/{queue}/scheduled/number/{number}":          {{body: `{"deliver_at":1}`}},
	"GET /api/exchanges/{vhost}/{exchange}/scheduled":                    {{path: "/api/exchanges/v/later/scheduled"}},
	"PUT /api/exchanges/{vhost}/{exchange}/scheduled/{message_id}":       {{path: "/api/exchanges/v/later/scheduled/m", body: `{"deliver_at":1}`}},
	"PUT /api/exchanges/{vhost}/{exchange}/scheduled/number/{number}":    {{path: "/api/exchanges/v/later/scheduled/number/99999", body: `{"deliver_at":1}`}},
	"DELETE /api/exchanges/{vhost}/{exchange}/scheduled/{message_id}":    {{path: "/api/exchanges/v/later/scheduled/m"}},
	"DELETE /api/exchanges/{vhost}/{exchange}/scheduled/number/{number}": {{path: "/api/exchanges/v/later/scheduled/number/99999"}},
}

const (
	target  = `{"password":"target","tags":""}`
	all     = `{"configure":".*","write":".*","read":".*"}`
	aTopic  = `{"exchange":"amq.topic","write":".*","read":".*"}`
	aPolicy = `{"pattern":"^none$","apply-to":"queues","priority":0,"definition":{"max-length":5}}`
	delayed = `POST /api/exchanges/v/later/publish {"routing_key":"k","properties":{"headers":{"x-delay":86400000}},"payload":"m","payload_encoding":"string"}`
)

func messageFor(key string) string {
	return fmt.Sprintf(`{"routing_key":%q,"properties":{},"payload":"m","payload_encoding":"string"}`, key)
}

// usual holds the default values of path variables. A key is "<variable>" or "<preceding path segment> <variable>".
var usual = map[string]string{
	"topic": "t", "client_id": "c", "message_id": "m", "number": "99999",
	"vhost": "v", "queue": "q", "exchange": "x", "source": "x", "q destination": "q", "e destination": "y", "props": "k", "user": "target",
	"component": "vhost-limits", "parameters name": "limits", "global-parameters name": "g", "policies name": "p", "operator-policies name": "p",
	"vhost-limits name": "max-queues", "user-limits name": "max-channels", "feature-flags name": "quorum_queue", "topic-permissions exchange": "amq.topic",
	"within": "1", "unit": "weeks", "protocols": "amqp", "pattern": "q", "password": "secret", "filter": "rabbit", "group": "1",
	"super-streams name": "super", "offsets name": "none", "groups name": "none", "streams queue": "s", "stream queue": "s",
	"kind": "shovel", "id": "none", "orphans name": "none", "links name": "none", "vhost name": "none", "federation-upstreams name": "none",
}

// there lists the setup requests that create the objects under test.
var there = []string{
	"PUT /api/vhosts/v {}", "PUT /api/permissions/v/guest " + all, "PUT /api/users/target " + target, "PUT /api/permissions/v/target " + all,
	"PUT /api/topic-permissions/v/target " + aTopic, `PUT /api/user-limits/target/max-channels {"value":100}`, `PUT /api/vhost-limits/v/max-queues {"value":100}`,
	`PUT /api/global-parameters/g {"value":1}`, "PUT /api/policies/v/p " + aPolicy, "PUT /api/operator-policies/v/p " + aPolicy,
	`PUT /api/queues/v/s {"durable":true,"arguments":{"x-queue-type":"stream"}}`,
	`PUT /api/queues/v/q {"durable":true}`, `PUT /api/exchanges/v/x {"type":"direct","durable":true}`, `PUT /api/exchanges/v/y {"type":"direct","durable":true}`,
	`POST /api/bindings/v/e/x/q/q {"routing_key":"k"}`, `POST /api/bindings/v/e/x/e/y {"routing_key":"k"}`, "POST /api/exchanges/v/x/publish " + messageFor("k"),
}

const bareSuperStream = `{"type":"direct","arguments":{"x-super-stream":true}}`
