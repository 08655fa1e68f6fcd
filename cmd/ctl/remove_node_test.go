package ctl

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// removalReports is a node named n1 that responds to successive removal requests with the given reports, and repeats the last one. An
// empty report closes the connection, as a node that has exited would.
func removalReports(t *testing.T, reports ...string) (dir string) {
	var mu sync.Mutex
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		f := &fake{}
		if strings.HasSuffix(r.URL.Path, "/removal") {
			f.answers = map[string]string{r.Method + " " + r.URL.Path: reports[0]}
			if reports[0] == "" {
				panic(http.ErrAbortHandler)
			}
			if len(reports) > 1 {
				reports = reports[1:]
			}
		}
		f.ServeHTTP(w, r)
	}))
}

func TestNodeRemovalCommands(t *testing.T) {
	const (
		moving  = `{"node":"n2","state":"moving","running":true,"replicas":4,"non_durable":{"queues":1,"messages":2,"largest":[{"vhost":"/","name":"a\nb","messages":2}]}}`
		behind  = `{"node":"n2","state":"catching_up","pending_groups":[7]}`
		removed = `{"node":"n2","state":"removed","remaining_nodes":2,"critical_nodes":["n1","n3"]}`
	)
	for _, c := range []struct {
		name, args string
		reports    []string
		code       int
		want       []string
	}{
		{"progress", "remove_node n2", []string{moving, `503 {"reason":"busy"}`, behind, removed}, 0, []string{
			"4 left on n2", "catch up: [7]", "Node n2 was removed", `queue "a\nb" in vhost "/": 2 messages`, "would cause an outage: n1, n3"}},
		{"json", "remove_node n2 --formatter json", []string{removed}, 0, []string{`"removed":"n2"`, `"result":"ok"`, `"remaining_nodes":2`}},
		{"through the node itself", "remove_node n1", []string{`{"node":"n1","state":"leaving"}`, `{"node":"n1","state":"catching_up"}`, ""}, 0, []string{"Node n1 was removed"}},
		{"canceled meanwhile", "remove_node n2", []string{moving, `{"node":"n2","state":"member"}`}, exitUnavailable, []string{"was canceled"}},
		{"non-durable messages", "remove_node n2", []string{`412 {"reason":"2 messages"}`}, exitUnavailable, []string{"2 messages", "--delete-non-durable"}},
		{"dry run", "remove_node n2 --dry-run", []string{`{"node":"n2","state":"member","replicas":4,"remaining_nodes":3,"non_durable":{"messages":0}}`}, 0,
			[]string{"Would move 4 replica(s) off node n2 and remove it, leaving 3 node(s)"}},
		{"refused dry run", "remove_node n2 --dry-run", []string{`{"node":"n2","state":"member","obstacle":"start n3"}`}, exitUnavailable, []string{"start n3"}},
		{"dry run with non-durable messages", "remove_node n2 --dry-run --formatter json", []string{`{"node":"n2","state":"member","non_durable":{"messages":2}}`},
			exitUnavailable, []string{`{"args":["remove_node","--delete-non-durable","n2"],"if":"intended"}`}},
		{"cancel", "remove_node n2 --cancel", []string{moving}, 0, []string{"Canceling the removal of node n2"}},
		{"nothing to cancel", "remove_node n2 --cancel", []string{`{"node":"n2","state":"member"}`}, 0, []string{"Node n2 is not being removed"}},
		{"too late to cancel", "remove_node n2 --cancel", []string{behind, `404 {"reason":"Not Found"}`}, exitUnavailable, []string{"n2 has already been removed"}},
		{"wrong name", "remove_node n9", []string{`404 {"reason":"Not Found"}`, `{"node":"n1","state":"member"}`}, exitUnavailable,
			[]string{"Node 'n9' is not in the cluster", "cluster_status lists the members.\n"}},
		{"through an older node", "remove_node n2", []string{`404 {"reason":"Not Found"}`}, exitUnavailable, []string{"n1 runs an older release"}},
		{"forget waits", "forget_cluster_node n2", []string{behind, removed}, 0, []string{"catch up: [7]", "would cause an outage"}},
		{"forget through an older node", "forget_cluster_node n2", []string{`404 {"reason":"Not Found"}`}, 0, []string{"older version"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := run(t, removalReports(t, c.reports...), strings.Fields(c.args)...)
			for _, want := range c.want {
				if r.code != c.code || !strings.Contains(r.out+r.err, want) {
					t.Errorf("%+v, want exit code %d and %q", r, c.code, want)
				}
			}
		})
	}
}

func TestTimeoutOfARemovalSaysHowToResume(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	r := nodeRemoval{Node: "n2", State: "catching_up", PendingGroups: []uint64{7}}
	err := r.await((&Tool{Out: io.Discard}).newCall(ctx, removeNodeCommand(), nil))
	f, _ := errors.AsType[*failure](err)
	if f == nil || f.code != exitTempFail || !strings.Contains(f.text, "warrenctl remove_node n2") || !strings.Contains(f.text, "Do not stop another node") {
		t.Errorf("got %+v", err)
	}
}
