//go:build system

package management

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// For any page size, the concatenated pages equal the full list. The list is sorted by the statistic and then by name, in either direction.
func TestPagesSortedByAStatisticAddUpToTheFullList(t *testing.T) {
	w := newWorld(t)
	if code, body := w.do("PUT /api/vhosts/v"); code != 201 {
		t.Fatal(body)
	}
	type counted struct {
		name  string
		ready uint64
	}
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	var want []counted
	w.all = []observe.Queue{}
	for i, id := range rng.Perm(200) {
		vhost := []string{"/", "/", "v"}[id%3]
		name := fmt.Sprintf("%c%03d", 'a'+id%2, id)
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: vhost, Name: name, Durable: true, Group: 1}}); err != nil {
			t.Fatal(err)
		}
		ready := max(0, rng.IntN(30)-10)
		w.all = append(w.all, observe.Queue{Figures: leader.Figures{Queue: queue.ID(i + 1), Ready: uint64(ready)}})
		if vhost == "/" && name[0] == 'a' {
			want = append(want, counted{name, uint64(ready)})
		}
	}
	slices.SortFunc(want, func(a, b counted) int {
		return strings.Compare(fmt.Sprintf("%03d%s", a.ready, a.name), fmt.Sprintf("%03d%s", b.ready, b.name))
	})
	for _, reverse := range []bool{false, true} {
		for _, size := range []int{1, 7, 40, 500} {
			var got []counted
			for page, pages := 1, 1; page <= pages; page++ {
				_, body := w.do(fmt.Sprintf("GET /api/queues/%%2F?name=^(?!b)&use_regex=true&sort=messages_ready&sort_reverse=%v&page=%d&page_size=%d&disable_stats=true", reverse, page, size))
				var list struct {
					Count int `json:"page_count"`
					Items []struct{ Name string }
				}
				if err := json.Unmarshal([]byte(body), &list); err != nil || len(list.Items) == 0 {
					t.Fatalf("page %d of %d: %s", page, size, body)
				}
				pages = list.Count
				for _, q := range list.Items {
					i := slices.IndexFunc(want, func(c counted) bool { return c.name == q.Name })
					got = append(got, want[max(i, 0)])
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("pages of %d, reverse %v:\n%v\nwant\n%v", size, reverse, got, want)
			}
		}
		slices.Reverse(want)
	}
}

// Queues outside the page are neither described nor queried.
func TestPageCostIsIndependentOfQueueCount(t *testing.T) {
	type cost struct{ placed, looked int }
	costs := make(map[string][]cost)
	for _, length := range []int{100, 5000} {
		w := newWorld(t)
		for i := range length {
			q := topology.Queue{VHost: "/", Name: fmt.Sprintf("q%04d", i), Durable: true, Group: uint64(i%4 + 1)}
			if _, err := w.top.Apply(topology.DeclareQueue{Queue: q}); err != nil {
				t.Fatal(err)
			}
			f := leader.Figures{Queue: queue.ID(i + 1), Ready: uint64(i%90 + 1), Consumers: 1, Bytes: 9, OldestReady: time.UnixMilli(int64(i + 1))}
			w.all = append(w.all, observe.Queue{Figures: f, Served: 1, Changed: int64(i + 1)})
		}
		for _, order := range []string{
			"", "&sort=name&sort_reverse=true", "&name=q00", "&name=^q&use_regex=true", "&sort=type", "&sort=durable", "&sort=policy", "&sort=state", "&sort=node",
			"&sort=messages&sort_reverse=true", "&sort=consumers&sort_reverse=true", "&sort=consumer_capacity&sort_reverse=true",
			"&sort=oldest_ready_at", "&sort=idle_since&sort_reverse=true", "&sort=messages_persistent&sort_reverse=true", "&sort=message_bytes_persistent&sort_reverse=true",
			"&sort=delivery_limit", "&sort=arguments.x-max-length", "&sort=members", "&sort=owner_pid_details.name", "&sort=no_such_column",
		} {
			w.placed, w.looked = 0, 0
			if code, body := w.do("GET /api/queues?page=2&page_size=10" + order); code != 200 || strings.Count(body, `"vhost"`) != 10 {
				t.Fatalf("%s: %d %s", order, code, body)
			}
			costs[order] = append(costs[order], cost{w.placed, w.looked})
		}
	}
	for order, c := range costs {
		if c[0] != c[1] || c[1].placed > 14 || c[1].looked != 10 { // 14 placement lookups: 10 queues on the page and 4 groups
			t.Errorf("%s: %+v in a list of 100, %+v in one of 5000", order, c[0], c[1])
		}
	}
}

// For every sort column, the pages have the same order as the unpaged list with all fields.
func TestPagesMatchTheListForEverySortColumn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		now := time.Now()
		rng := seeded(t)
		w.do(`PUT /api/policies/%2F/p {"pattern":"^a","definition":{"max-length":5}}`)
		w.do(`PUT /api/operator-policies/%2F/o {"pattern":"7$","definition":{"max-length":3}}`)
		w.all = []observe.Queue{}
		for i := range 80 {
			kind := []string{"classic", "quorum"}[rng.IntN(2)]
			q := topology.Queue{VHost: "/", Name: fmt.Sprintf("%c%02d", 'a'+rng.IntN(5), i), Durable: true, Group: 1, Arguments: topology.Arguments{"x-queue-type": kind}}
			switch {
			case kind == "quorum" && rng.IntN(2) == 0:
				q.Arguments["x-delivery-limit"] = int64(rng.IntN(9))
			case kind == "classic" && rng.IntN(2) == 0:
				q.Group, q.Home, q.Exclusive, q.Owner = 0, "n1", true, fmt.Sprint("c", rng.IntN(3))
			}
			if _, err := w.top.Apply(topology.DeclareQueue{Queue: q}); err != nil {
				t.Fatal(err)
			}
			if i%2 == 1 { // this queue's leader does not respond
				w.do("DELETE /api/queues/%2F/" + q.Name)
				continue
			}
			f := leader.Figures{Queue: queue.ID(i + 1), Ready: uint64(rng.IntN(3)), Unacked: uint64(rng.IntN(3)), DeadLetters: uint64(rng.IntN(3)), DeadBytes: uint64(rng.IntN(3)),
				OutBytes: uint64(rng.IntN(5)), Bytes: uint64(5 + rng.IntN(5)), Consumers: rng.IntN(3), Published: uint64(rng.IntN(5))}
			if f.Ready > 0 {
				f.OldestReady = now.Add(-time.Duration(rng.IntN(9)) * time.Hour)
			}
			if f.Unacked > 0 {
				f.OldestUnacked = now.Add(-time.Duration(rng.IntN(9)) * time.Hour)
			}
			w.all = append(w.all, observe.Queue{Figures: f, Served: float64(min(f.Consumers, 1)) / float64(1+rng.IntN(3)), Changed: now.Unix() - int64(rng.IntN(3)*1000)})
		}
		columns := []string{"arguments.x-delivery-limit", "effective_policy_definition.max-length", "owner_pid_details.name", "message_stats.publish", "message_stats.disk_writes", "messages_ready_details.rate", "none"}
		for column := range api.FieldsOf(reflect.TypeFor[queueJSON]()) {
			if column != "message_stats" { // an object, not a sortable value
				columns = append(columns, column)
			}
		}
		for _, column := range columns {
			for _, reverse := range []bool{false, true} {
				order := fmt.Sprintf("?columns=name&sort=%s&sort_reverse=%v", column, reverse)
				_, whole := w.do("GET /api/queues" + order)
				var pages []string
				for page := 1; page <= 4; page++ {
					_, body := w.do(fmt.Sprintf("GET /api/queues%s&page_size=10&page=%d", order, page))
					_, items, _ := strings.Cut(body, `"items":[`)
					items, _, _ = strings.Cut(items, "]")
					pages = append(pages, items)
				}
				if got := "[" + strings.Join(pages, ",") + "]"; got != whole {
					t.Errorf("by %s, reverse %v:\n%s\nwant\n%s", column, reverse, got, whole)
				}
			}
		}
	})
}

// A list of any length can be sorted by head timestamp or by an average, even if the response omits the sort column.
func TestLongListsCanBeSortedByHeadTimestampOrAverage(t *testing.T) {
	w := newWorld(t)
	const length = 2*api.MaxPageSize + 1
	for i := range length { // names descend and message counts rise with i; only queue 0 has a timestamp
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprintf("q%04d", length-i), Durable: true, Group: 1}}); err != nil {
			t.Fatal(err)
		}
	}
	const average = "&sort=message_stats.publish_details.avg&msg_rates_age=10&msg_rates_incr=5"
	w.steps([]step{
		{"GET /api/queues?columns=name&sort=head_message_timestamp&page=1&page_size=2", 200, `"items":[{"name":"q1001"},{"name":"q0001"}]`},
		{"GET /api/queues?columns=name&sort=head_message_timestamp&page=1&page_size=2&sort_reverse=true", 200, `"items":[{"name":"q1000"},{"name":"q0999"}]`},
		{"GET /api/queues?columns=name&sort=head_message_timestamp&page=1&page_size=2&name=q100", 200, `"items":[{"name":"q1001"},{"name":"q1000"}]`},
		{"GET /api/queues?columns=name&sort=head_message_timestamp", 200, `[{"name":"q1001"},{"name":"q0001"},`},
		{"GET /api/queues?columns=name&sort=head_message_timestamp&sort_reverse=true", 200, `[{"name":"q1000"},{"name":"q0999"},`},
		{"GET /api/queues?columns=name&page=1&page_size=2&sort_reverse=true" + average, 200, `"items":[{"name":"q0001"},{"name":"q0003"}]`},
		{"GET /api/queues?columns=name&sort_reverse=true&disable_stats=true" + average, 200, `[{"name":"q0001"},{"name":"q0003"},`},
		{"GET /api/queues?columns=name" + average, 200, `[{"name":"q1001"},{"name":"q0999"},`},
	})
}

// Head messages are read only for a single queue, a page, or a request that names the timestamp column. A long list causes no reads.
func TestHeadMessagesAreReadOnlyWhenNeeded(t *testing.T) {
	w := newWorld(t)
	const length = api.MaxPageSize + 1
	for i := range length {
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprintf("q%04d", i), Durable: true, Group: 1}}); err != nil {
			t.Fatal(err)
		}
		w.all = append(w.all, observe.Queue{Figures: leader.Figures{Queue: queue.ID(i + 1)}})
	}
	for _, c := range []struct {
		path  string
		reads int
	}{
		{"/api/queues", 0}, {"/api/queues?page=1&page_size=10", 10}, {"/api/queues?page=1&page_size=10&columns=name,messages", 0}, {"/api/queues?page=1&disable_stats=true", 0},
		{"/api/queues/%2F?columns=name,head_message_timestamp", length}, {"/api/queues/%2F/q0000", 1}, {"/api/queues/%2F/q0000?columns=messages", 0},
	} {
		w.heads = 0
		code, body := w.do("GET " + c.path)
		if code != 200 || w.heads != c.reads || strings.Contains(body, `"head_message_timestamp":1700000000`) != (c.reads > 0) {
			t.Errorf("%s: %d, %d reads, want %d: %.200s", c.path, code, w.heads, c.reads, body)
		}
	}
	for query, want := range map[string]bool{"": false, "?columns=head_message_timestamp": true} {
		r := httptest.NewRequest(http.MethodGet, "/api/queues"+query, nil)
		if got := readsHeads(r.WithContext(api.WithCaller(t.Context(), &api.Caller{Watching: true})), 1); got != want {
			t.Errorf("watching %q reads messages: %v", query, got)
		}
	}
}

func TestQueuePageSortedByString(t *testing.T) {
	w := newWorld(t)
	for i, kind := range []string{"quorum", "classic", "stream", "classic"} {
		q := topology.Queue{VHost: "/", Name: fmt.Sprint("q", i), Durable: true, Group: uint64(i + 1), Arguments: topology.Arguments{"x-queue-type": kind}}
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: q}); err != nil {
			t.Fatal(err)
		}
	}
	w.do(`PUT /api/policies/%2F/p {"pattern":"q1","definition":{"max-length":5}}`)
	w.steps([]step{
		{"GET /api/queues?page=1&sort=type&columns=name", 200, `"items":[{"name":"q1"},{"name":"q3"},{"name":"q0"},{"name":"q2"}]`},
		{"GET /api/queues?page=1&sort=policy&sort_reverse=true&page_size=1&columns=name", 200, `"items":[{"name":"q1"}]`},
		{"GET /api/queues?page=1&sort=exclusive&sort_reverse=true&page_size=1&columns=name", 200, `"items":[{"name":"q3"}]`},
		{"GET /api/queues?page=1&sort=node&columns=name,node", 200, `"items":[{"name":"q0","node":"n1"},{"name":"q2","node":"n1"},{"name":"q1","node":"n2"},{"name":"q3","node":"n2"}]`},
		{"GET /api/queues?page=1&sort=state&columns=name,state", 200, `"items":[{"name":"q1","state":"down"},{"name":"q3","state":"down"},{"name":"q0","state":"running"},`},
	})
}
