//go:build long

package compat

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/diff"
	"github.com/warrenmq/warren/test/live"
)

// defined lists HTTP API requests. Together, they create every kind of object that a definitions file can contain.
var defined = []struct{ request, body string }{
	{"PUT vhosts/orders", `{"description":"what is ordered","tags":"production","default_queue_type":"quorum"}`},
	{"PUT vhost-limits/orders/max-queues", `{"value":100}`},
	{"PUT users/app", `{"password":"app","tags":"management,billing"}`},
	{"PUT users/long", fmt.Sprintf(`{"password_hash":%q,"hashing_algorithm":%q,"tags":""}`, base64.StdEncoding.EncodeToString(auth.NewPasswordHash(auth.SHA512, "long")), auth.SHA512)},
	{"PUT users/machine", `{"password_hash":"","tags":"monitoring"}`},
	{"PUT user-limits/app/max-connections", `{"value":10}`},
	{"PUT permissions/orders/app", `{"configure":"^app-","write":".*","read":"^(?!secret).*"}`},
	{"PUT permissions/orders/long", `{"configure":"","write":"","read":".*"}`},
	{"PUT topic-permissions/orders/app", `{"exchange":"topic","write":"^{username}\\.","read":".*"}`},
	{"PUT exchanges/orders/topic", `{"type":"topic","durable":true,"arguments":{"alternate-exchange":"rest"}}`},
	{"PUT exchanges/orders/rest", `{"type":"fanout","durable":true,"internal":true}`},
	{"PUT exchanges/orders/hashed", `{"type":"x-consistent-hash","durable":true,"arguments":{"hash-header":"id"}}`},
	{"PUT queues/orders/by-default", `{"durable":true}`},
	{"PUT queues/orders/classic", `{"durable":true,"arguments":{"x-queue-type":"classic","x-max-priority":5,"x-message-ttl":60000,"x-dead-letter-exchange":"rest"}}`},
	{"PUT queues/orders/quorum", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":3,"x-overflow":"reject-publish"}}`},
	{"PUT queues/orders/stream", `{"durable":true,"arguments":{"x-queue-type":"stream","x-max-length-bytes":1000000000,"x-max-age":"7D"}}`},
	{"PUT queues/orders/passing", `{"durable":false,"auto_delete":true,"arguments":{"x-queue-type":"classic"}}`},
	{"POST bindings/orders/e/topic/q/quorum", `{"routing_key":"*.new.#"}`},
	{"POST bindings/orders/e/topic/e/hashed", `{"routing_key":"#","arguments":{"x":1}}`},
	{"POST bindings/orders/e/hashed/q/classic", `{"routing_key":"2"}`},
	{"POST bindings/orders/e/amq.headers/q/classic", `{"routing_key":"","arguments":{"x-match":"any","kind":"book"}}`},
	{"PUT policies/orders/short", `{"pattern":"^classic$","apply-to":"queues","priority":3,"definition":{"max-length":1000,"expires":3600000}}`},
	{"PUT operator-policies/orders/bound", `{"pattern":".*","apply-to":"queues","definition":{"max-length-bytes":1000000}}`},
	{"PUT global-parameters/team", `{"value":{"name":"orders","members":[1,2]}}`},
}

// newer lists the fields missing from RabbitMQ 3.10 exports, by object kind.
var newer = map[string][]string{"vhosts": {"description", "tags", "metadata", "limits"}, "queues": {"type"}}

// Users must be able to migrate back to RabbitMQ.
func TestRabbitMQImportsWarrenDefinitions(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	warren := asked{T: t, http: live.Start(t, node.Config{}, "n1")[0].HTTP}
	for _, d := range defined {
		warren.must(strings.Replace(d.request, " ", " /api/", 1) + " " + d.body)
	}
	exported := warren.definitions()
	rabbit, err := cluster.RunRabbitMQWith(ctx, cluster.RabbitMQOptions{Size: 1, Plugins: diff.Plugins()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := rabbit.Close(); err != nil {
			t.Error(err)
		}
	}()
	n := rabbit.Nodes[0]
	other := asked{T: t, http: n.HTTP}
	if code, answer := other.send("guest", http.MethodPost, "/api/definitions", exported); code != http.StatusNoContent {
		t.Fatalf("RabbitMQ's answer to %s: %d %s", exported, code, answer)
	}
	want, got := things(t, exported), things(t, other.definitions())
	if len(want) < len(defined) {
		t.Errorf("only %d objects were exported", len(want))
	}
	for thing := range want {
		if !got[thing] {
			t.Errorf("RabbitMQ has no %s", thing)
		}
	}
	for thing := range got {
		if !want[thing] && !strings.Contains(thing, `"internal_cluster_id"`) { // each cluster generates its own ID
			t.Errorf("RabbitMQ has made %s", thing)
		}
	}
	back := asked{T: t, http: live.Start(t, node.Config{}, "n2")[0].HTTP}
	if code, answer := back.send("guest", http.MethodPost, "/api/definitions", other.definitions()); code != http.StatusNoContent {
		t.Errorf("Warren's response to RabbitMQ's export: %d %s", code, answer)
	}
	imported := things(t, back.definitions())
	for thing := range got {
		if !imported[thing] {
			t.Errorf("Warren has not imported %s", thing)
		}
	}
	for _, user := range []string{"app", "long"} {
		c, err := amqp.Dial("amqp://" + user + ":" + user + "@" + n.AMQP + "/orders")
		if err != nil {
			t.Errorf("%s cannot log in: %v", user, err)
			continue
		}
		c.Close()
	}
}

// definitions exports the broker's definitions.
func (b *asked) definitions() string {
	b.Helper()
	code, text := b.send("guest", http.MethodGet, "/api/definitions", "")
	if code != http.StatusOK {
		b.Fatalf("%d %s", code, text)
	}
	return string(text)
}

// things returns the set of objects in a definitions file. Each key is the text of an object, including its kind.
func things(t *testing.T, file string) map[string]bool {
	t.Helper()
	var categories map[string]any
	if err := json.Unmarshal([]byte(file), &categories); err != nil {
		t.Fatal(err)
	}
	all := make(map[string]bool)
	for category, list := range categories {
		items, _ := list.([]any) // skip non-list fields: they only identify the exporting broker
		for _, item := range items {
			thing := item.(map[string]any)
			maps.DeleteFunc(thing, func(member string, _ any) bool { return slices.Contains(newer[category], member) })
			text, err := json.Marshal(thing) // sorts the keys
			if err != nil {
				t.Fatal(err)
			}
			all[category+" "+string(text)] = true
		}
	}
	return all
}
