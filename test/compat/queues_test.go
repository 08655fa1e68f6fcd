//go:build system

package compat

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/compat/diff"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/live"
)

var record = flag.Bool("record", false, "write to testdata what RabbitMQ answers")

// recordedQueues holds RabbitMQ's API responses for queuesInUse, by queue name.
const recordedQueues = "testdata/queues-3.10.json"

// queuesInUse lists the test's queues. Each gets one unacknowledged message, two ready messages, a policy and an operator policy.
var queuesInUse = map[string]struct {
	durable   bool
	arguments amqp.Table
}{
	"live.classic":   {true, amqp.Table{"x-message-ttl": 600_000, "x-max-priority": 5}},
	"live.quorum":    {true, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 7}},
	"live.transient": {false, amqp.Table{"x-single-active-consumer": true}},
}

type object = map[string]any

// The test compares the response of GET /api/queues/{vhost}/{name} field by field.
func TestQueueDetailsMatchRabbitMQ(t *testing.T) {
	if *record {
		b, end, err := diff.StartRabbitMQ(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		keep(t, recordedQueues, described(t, b.Addrs[0], b.HTTP))
	}
	recorded := make(map[string]object)
	recall(t, recordedQueues, &recorded)
	if len(recorded) != len(queuesInUse) {
		t.Fatalf("%d queues are recorded", len(recorded))
	}
	n := live.Start(t, node.Config{}, "n1")[0]
	found := make(map[string]bool)
	for name, queue := range described(t, n.AMQP, n.HTTP) {
		compareMembers("", recorded[name], queue, func(member, theirs, ours string) {
			if found[member] = true; otherMembers[member] == "" {
				t.Errorf("%s: %s is %s, in RabbitMQ %s", name, member, ours, theirs)
			}
		})
	}
	for _, member := range slices.Sorted(maps.Keys(otherMembers)) {
		if !found[member] {
			t.Errorf("%s does not differ", member)
		}
	}
}

// otherMembers lists the JSON fields in which Warren is expected to differ from RabbitMQ, with the reason for each.
var otherMembers = map[string]string{
	"backing_queue_status":        "it is how Erlang's queues are made",
	"garbage_collection":          "no queue is a process",
	"reductions":                  "likewise",
	"reductions_details":          "likewise",
	"recoverable_slaves":          "there are no mirrors",
	"messages_paged_out":          "RabbitMQ 4 has it no more",
	"message_bytes_paged_out":     "likewise",
	"single_active_consumer_ctag": "another name of 3.10 for single_active_consumer_tag",
	"messages_ram":                "durable queues are on disk",
	"messages_ready_ram":          "likewise",
	"messages_unacknowledged_ram": "likewise",
	"message_bytes_ram":           "likewise",
}

// volatileFields matches fields whose values depend on the node or the time.
var volatileFields = regexp.MustCompile(`(^|\.)(node|leader|members\[\]|online\[\]|open_files|memory|consumer_capacity|consumer_utilisation|rate|channel_details\..*)$`)

// compareMembers compares RabbitMQ's JSON response (theirs) with Warren's (ours). It calls differ for each missing field, different type or
// different value. It does not compare the values of fields that match volatileFields.
func compareMembers(path string, theirs, ours any, differ func(member, theirs, ours string)) {
	if volatileFields.MatchString(path) {
		if reflect.TypeOf(theirs) != reflect.TypeOf(ours) {
			differ(path, fmt.Sprintf("%T", theirs), fmt.Sprintf("%T", ours))
		}
		return
	}
	switch theirs := theirs.(type) {
	case object:
		ours, ok := ours.(object)
		if !ok {
			break
		}
		for name, v := range theirs {
			member := strings.TrimPrefix(path+"."+name, ".")
			if _, there := ours[name]; !there {
				differ(member, fmt.Sprint(v), "absent")
				continue
			}
			compareMembers(member, v, ours[name], differ)
		}
		return
	case []any:
		ours, ok := ours.([]any)
		if ok && len(ours) == len(theirs) {
			for i := range theirs {
				compareMembers(path+"[]", theirs[i], ours[i], differ)
			}
			return
		}
	}
	if !reflect.DeepEqual(theirs, ours) {
		differ(path, fmt.Sprint(theirs), fmt.Sprint(ours))
	}
}

// described creates the test's queues on a broker, and returns the HTTP API's description of each queue.
func described(t *testing.T, addr, api string) map[string]object {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for kind, limit := range map[string]int{"policies": 100, "operator-policies": 50} {
		path := "/api/" + kind + "/%2F/live"
		ask(t, http.MethodPut, api, path, object{"pattern": "^live", "apply-to": "queues", "definition": object{"max-length": limit}})
		defer ask(t, http.MethodDelete, api, path, nil)
	}
	list := make(map[string]object)
	for name, q := range queuesInUse {
		ch, err := conn.Channel()
		if err == nil {
			err = ch.Confirm(false)
		}
		if err == nil {
			_, err = ch.QueueDeclare(name, q.durable, false, false, false, q.arguments)
		}
		if err == nil {
			err = ch.Qos(1, 0, false)
		}
		for range 3 {
			var confirmed *amqp.DeferredConfirmation
			if err == nil {
				confirmed, err = ch.PublishWithDeferredConfirmWithContext(t.Context(), "", name, false, false, amqp.Publishing{DeliveryMode: 2, Body: []byte("four")})
			}
			if err == nil {
				_, err = confirmed.WaitContext(t.Context())
			}
		}
		if err == nil {
			_, err = ch.Consume(name, "tag", false, false, false, false, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		look := time.NewTicker(100 * time.Millisecond)
		defer look.Stop()
		for ; ; <-look.C {
			j := ask(t, http.MethodGet, api, "/api/queues/%2F/"+name, nil)
			consumers, _ := j["consumer_details"].([]any)
			stats, _ := j["message_stats"].(object)
			if j["messages_ready"] == 2.0 && j["messages_unacknowledged"] == 1.0 && len(consumers) == 1 && stats["publish"] == 3.0 && stats["deliver"] == 1.0 {
				delete(j, "idle_since") // ignore this field, because it appears only after a delay
				list[name] = j
				break
			}
		}
		if _, err := ch.QueueDelete(name, false, false, false); err != nil {
			t.Fatal(err)
		}
	}
	return list
}

func ask(t *testing.T, method, host, path string, body any) (answer object) {
	t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	status, got, err := httpcall.Do(t.Context(), http.DefaultClient, method, "http://guest:guest@"+host+path, string(text))
	if err == nil && len(got) > 0 {
		err = json.Unmarshal(got, &answer)
	}
	if err != nil || status >= 300 {
		t.Fatalf("%s %s: %d %v %s", method, path, status, err, got)
	}
	return answer
}

func keep(t *testing.T, file string, v any) {
	t.Helper()
	text, err := json.MarshalIndent(v, "", " ")
	if err == nil {
		err = os.WriteFile(file, append(text, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func recall(t *testing.T, file string, v any) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, v)
	}
	if err != nil {
		t.Fatal(err)
	}
}
