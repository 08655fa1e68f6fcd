//go:build system

package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/restore"
)

func TestRestoreReproducesDefinitionsExactly(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		typed := wire.Table{"a": 2.0, "b": wire.Decimal{Scale: 1, Value: 15}, "c": time.Unix(9, 0), "d\xff": []byte{0xfe}, "e": int8(1)}
		s.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: typed},
			&wire.ExchangeDeclare{Exchange: "x", Type: "headers", Durable: true, Arguments: typed},
			&wire.QueueBind{Queue: "q", Exchange: "x", Arguments: wire.Table{"v": 2.0}},
			&wire.QueueBind{Queue: "q", Exchange: "x", Arguments: wire.Table{"v": int64(2)}},
			&wire.ExchangeDeclare{Exchange: "link", Type: "x-federation-upstream", Durable: true, AutoDelete: true, Internal: true, Arguments: wire.Table{"x-max-hops": int64(1)}},
			&wire.QueueBind{Queue: "q", Exchange: "link"}, &wire.ExchangeBind{Source: "x", Destination: "link", Arguments: typed})
		node.must(t, "POST", "/api/definitions/%2F", `{"queues":[{"escaped":{"name":"old%FF"},"legacy_arguments":true,"paused":true,"arguments":{"x-message-deduplication":true}}],
			"bindings":[{"source":"amq.fanout","destination_type":"queue","escaped":{"destination":"old%FF"}}]}`)
		s.publishIDs("amq.fanout", "", nil, "1", "1")
		s.AwaitConfirms(time.Second)
		export := func() string { return string(node.must(t, "GET", "/api/definitions?exact=true", "")) }
		file, want := node.must(t, "GET", "/api/warren/backup", ""), export()
		check := func(opts restore.Options, messages uint64) {
			t.Helper()
			if r, _, err := node.restore(t, file, opts); err != nil || r.Messages != messages || export() != want {
				t.Fatalf("%+v: %+v, %v\ngot  %s\nwant %s", opts, r, err, export(), want)
			}
		}
		s.Must(&wire.QueueDelete{Queue: "q"}, &wire.ExchangeDelete{Exchange: "x"})
		check(restore.Options{VHost: "/", Queue: "q"}, 0)
		s.Must(&wire.ExchangeBind{Source: "amq.topic", Destination: "link"}) // deleting q auto-deleted the exchange "link"; the restore must have re-created it
		want = export()
		check(restore.Options{Overwrite: true}, 2)
		if plain := string(node.must(t, "GET", "/api/definitions", "")); strings.Contains(plain, "_arguments") {
			t.Errorf("the ordinary export has Warren's own fields: %s", plain)
		}
	})
}

func TestRestorePreservesConsistentHashRouting(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		queues := strings.Fields("e a d f b c")
		bind := func(q string) {
			s.Must(&wire.QueueDeclare{Queue: q, Durable: true}, &wire.QueueBind{Queue: q, Exchange: "x", RoutingKey: "2"})
		}
		keys := func() (all string) {
			for i := range 40 {
				s.publishIDs("x", fmt.Sprint(i), nil, fmt.Sprint(i))
			}
			s.AwaitConfirms(time.Second)
			for _, q := range queues {
				got := node.must(t, "POST", "/api/queues/%2F/"+q+"/get", `{"count":40,"ackmode":"ack_requeue_false","encoding":"auto"}`)
				all += fmt.Sprintf("%s\n", regexp.MustCompile(`"routing_key":"\d+"`).FindAll(got, -1))
			}
			return all
		}
		s.Must(&wire.ExchangeDeclare{Exchange: "x", Type: "x-consistent-hash", Durable: true})
		for _, q := range queues {
			bind(q)
		}
		s.Must(&wire.QueueBind{Queue: "a", Exchange: "x", RoutingKey: "1"}, &wire.QueueUnbind{Queue: "a", Exchange: "x", RoutingKey: "2"})
		file, want := node.must(t, "GET", "/api/warren/backup", ""), keys()
		check := func(opts restore.Options) {
			t.Helper()
			_, _, err := node.restore(t, file, opts)
			if got := keys(); err != nil || got != want || strings.Count(got, "routing_key") != 40 {
				t.Fatalf("%+v: %v\ngot  %s\nwant %s", opts, err, got, want)
			}
		}
		s.Must(&wire.QueueDelete{Queue: "d"})
		check(restore.Options{VHost: "/", Queue: "d"})
		check(restore.Options{VHost: "/", Queue: "d", Overwrite: true})
		check(restore.Options{Overwrite: true})
		s.Must(&wire.ExchangeDelete{Exchange: "x"})
		check(restore.Options{VHost: "/"})

		s.Must(&wire.QueueDelete{Queue: "e"})
		bind("e")
		if r, _, err := node.restore(t, file, restore.Options{VHost: "/", Queue: "e"}); r != nil || !strings.Contains(fmt.Sprint(err), "move keys") {
			t.Fatalf("a queue that was bound again: %+v, %v", r, err)
		}
		check(restore.Options{VHost: "/", Queue: "e", Overwrite: true})
	})
}

func TestPoliciesDoNotDropMessagesDuringRestore(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		limit := func(n int) {
			node.must(t, "PUT", "/api/policies/%2F/p", fmt.Sprintf(`{"pattern":".","definition":{"max-length":%d}}`, n))
		}
		limit(2)
		s.Must(&wire.QueueDeclare{Queue: "a", Durable: true})
		s.publishIDs("", "a", nil, "1", "2")
		s.AwaitConfirms(time.Second)
		file, opts := node.must(t, "GET", "/api/warren/backup", ""), restore.Options{VHost: "/", Queue: "a"}
		s.Must(&wire.QueueDelete{Queue: "a"})

		limit(1)
		if r, _, err := node.restore(t, file, opts); r != nil || !errors.As(err, new(*restore.LossError)) {
			t.Fatalf("with a stricter policy: %+v, %v", r, err)
		}
		node.must(t, "DELETE", "/api/policies/%2F/p", "")
		s.Must(&wire.QueueDeclare{Queue: "b", Durable: true})
		s.publishIDs("", "b", nil, "1", "2", "3")
		s.AwaitConfirms(time.Second)
		if r, _, err := node.restore(t, file, opts); r != nil || !errors.As(err, new(*restore.ConflictError)) {
			t.Fatalf("without the policy: %+v, %v", r, err)
		}
		opts.KeepDefinitions = true
		if _, warnings, err := node.restore(t, file, opts); err != nil || !strings.Contains(warnings, `not restored: policy "p"`) {
			t.Fatalf("with KeepDefinitions: %q, %v", warnings, err)
		}
		wantBackup(t, takeBackup(node.m, "", nil), map[string]string{"queue a": "next 3: 1 2", "queue b": "next 4: 1 2 3"})
	})
}

func TestInheritedKeysSurviveABackup(t *testing.T) {
	inherited := 0
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		for seed := range uint64(5) {
			r := rand.New(rand.NewPCG(seed, 0))
			node.must(t, "PUT", "/api/vhosts/v", "{}")
			for i := range 4 {
				key := []string{"max-length", "max-unacked", "consumer-timeout"}[r.IntN(3)]
				node.must(t, "PUT", fmt.Sprint("/api/policies/v/p", i), fmt.Sprintf(`{"pattern":"[0-%d]","priority":%d,"definition":{"inherit":%t,%q:%d}}`,
					r.IntN(4), r.IntN(3), r.IntN(4) > 0, key, 60000+i))
			}
			node.must(t, "POST", "/api/definitions/v", `{"queues":[{"name":"q0"},{"name":"q1"},{"name":"q2"}]}`)
			explain := func() (all string) {
				for i := range 3 {
					all += string(node.must(t, "GET", fmt.Sprintf("/api/warren/queues/v/q%d/explain", i), ""))
				}
				return all
			}
			file, want := node.must(t, "GET", "/api/warren/backup", ""), explain()
			node.must(t, "DELETE", "/api/vhosts/v", "")
			if _, _, err := node.restore(t, file, restore.Options{VHost: "v"}); err != nil || explain() != want {
				t.Fatalf("seed %d: %v\ngot  %s\nwant %s", seed, err, explain(), want)
			}
			inherited += strings.Count(want, `"key":"inherit","value":true`)
			node.must(t, "DELETE", "/api/vhosts/v", "")
		}
	})
	if inherited < 3 {
		t.Errorf("only %d queues had a policy that inherits", inherited)
	}
}
