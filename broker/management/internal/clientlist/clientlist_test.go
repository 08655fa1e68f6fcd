package clientlist

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

type channel struct {
	Name       string `json:"name"`
	Connection string `json:"connection"`
	Number     uint16 `json:"number"`
	User       string `json:"user"`
	Unacked    int    `json:"unacked"`
	Padding    string `json:"padding"`
}

func nameOf(k Key) string { return fmt.Sprintf("%s (%d)", k.Connection, k.Channel) }

func identify(c *channel) (Key, Client) {
	return Key{Connection: c.Connection, Channel: c.Number}, Client{User: c.User}
}

var (
	byKey    = &Kind[channel]{Query: nodequery.Channels, Identify: identify, NameOf: nameOf}
	byObject = &Kind[channel]{Query: nodequery.Channels, Identify: identify, Names: func(c *channel) []string { return []string{c.Name} }}
)

type fakeNode struct {
	channels  []channel
	old       bool // it runs release 0.4.0
	failsFrom int  // the number of the first query that it does not respond to, or 0

	queries, described int
}

type cluster struct {
	kind  *Kind[channel]
	nodes []*fakeNode
}

func (n *fakeNode) objects(kind *Kind[channel]) func(context.Context, *nodequery.Request) ([][]byte, bool) {
	source := func(*Scope) iter.Seq[Item[channel]] {
		return func(yield func(Item[channel]) bool) {
			for item := range kind.Items(n.channels) {
				describe := item.Describe
				if item.Describe = func() channel { n.described++; return describe() }; !yield(item) {
					return
				}
			}
		}
	}
	return func(ctx context.Context, req *nodequery.Request) ([][]byte, bool) {
		switch n.queries++; {
		case n.failsFrom > 0 && n.queries >= n.failsFrom:
			return nil, false
		case n.old:
			return api.Objects(slog.Default(), n.channels), req.Kind == nodequery.Channels
		}
		list, err := kind.Respond(ctx, req, source, api.Memory{})
		return list, err == nil
	}
}

func (c *cluster) query(scope Scope) Query[channel] {
	broadcast := func(ctx context.Context, request []byte) (responses [][]byte) {
		for i, n := range c.nodes {
			responses = append(responses, nodequery.Responder{Node: fmt.Sprint("n", i), Objects: n.objects(c.kind)}.Respond(ctx, request))
		}
		return responses
	}
	return Query[channel]{Kind: c.kind, Peers: nodequery.Client{Broadcast: broadcast}, Scope: scope}
}

func newCluster(r *rand.Rand, kind *Kind[channel], sizes ...int) *cluster {
	c := &cluster{kind: kind}
	for i, size := range sizes {
		n := new(fakeNode)
		for number := range size {
			key := Key{Connection: fmt.Sprintf("c%d-%d", r.IntN(20), i), Channel: uint16(number + 1)}
			n.channels = append(n.channels, channel{nameOf(key), key.Connection, key.Channel, fmt.Sprint("u", r.IntN(2)), r.IntN(5), strings.Repeat(" ", 50)})
		}
		c.nodes = append(c.nodes, n)
	}
	return c
}

func respond(query string, reply func(http.ResponseWriter, *http.Request) error) (int, string) {
	w := httptest.NewRecorder()
	if err := reply(w, httptest.NewRequest(http.MethodGet, "/?"+query, nil)); err != nil {
		api.WriteError(w, err)
	}
	return w.Code, w.Body.String()
}

func TestListEqualsTheOneMadeFromAllObjects(t *testing.T) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
		size := func() int { return []int{0, 1, maxInline, maxInline + 1, 60, 60, 60, 600}[r.IntN(8)] }
		c := newCluster(r, []*Kind[channel]{byKey, byObject}[seed%2], size(), size(), size())
		c.nodes[1].old = seed%3 == 0
		scope := Scope{Users: [][]string{nil, {"u1"}}[r.IntN(2)]}
		var all []channel
		for _, n := range c.nodes {
			all = append(all, slices.DeleteFunc(slices.Clone(n.channels), func(x channel) bool { return !scope.Admits(Client{User: x.User}) })...)
		}
		slices.SortFunc(all, func(a, b channel) int {
			x, _ := identify(&a)
			y, _ := identify(&b)
			return x.compare(&y)
		})
		query := pick("", "page=1&", "page=1&page_size=3&", "page=2&page_size=7&", "page=9223372036854775807&", "page=0&") +
			pick("", "", "name=C1&", "name=%5Ec.-0&use_regex=true&", "name=(&use_regex=true&") +
			pick("", "sort=name&", "sort=unacked&", "sort=absent&") + pick("", "sort_reverse=true&") + pick("", "columns=name")
		status, got := respond(query, c.query(scope).Reply)
		wantStatus, want := respond(query, func(w http.ResponseWriter, r *http.Request) error { return api.ReplyList(w, r, all) })
		bothInvalid := status == http.StatusBadRequest && wantStatus == status
		if got != want && !bothInvalid {
			t.Fatalf("seed %d, %s:\ngot  %d %.300s\nwant %d %.300s", seed, query, status, got, wantStatus, want)
		}
	}
}

func TestAPageDescribesOnlyItsObjects(t *testing.T) {
	c := newCluster(rand.New(rand.NewPCG(1, 0)), byKey, 2000, 2000)
	status, body := respond("page=2&page_size=20&sort=name&name=c1", c.query(Scope{}).Reply)
	var page api.PageJSON
	if err := json.Unmarshal([]byte(body), &page); err != nil || status != http.StatusOK || page.ItemCount != 20 || page.TotalCount != 4000 {
		t.Fatalf("%d %.200s: %v", status, body, err)
	}
	if n := c.nodes[0].described + c.nodes[1].described; n != 20 {
		t.Errorf("%d objects were described for a page of 20", n)
	}
}

func TestAListIsNeverCutShortInSilence(t *testing.T) {
	c := newCluster(rand.New(rand.NewPCG(1, 0)), byKey, 2000, 2000)
	c.nodes[1].failsFrom = 2
	if status, body := respond("", c.query(Scope{}).Reply); status != http.StatusServiceUnavailable || !strings.Contains(body, "n1") {
		t.Errorf("a failure before the response began: %d %.200s", status, body)
	}
	c.nodes[1].queries, c.nodes[1].failsFrom = 0, 4
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, http.ErrAbortHandler) {
			t.Errorf("a failure in the middle of the response gave %v, but must abort the connection", err)
		}
	}()
	respond("", c.query(Scope{}).Reply)
}

func TestObjectsWithTheSameKeyAreAllListed(t *testing.T) {
	for _, copies := range []int{2, maxInline + 1} {
		c := &cluster{kind: byKey, nodes: []*fakeNode{{channels: slices.Repeat([]channel{{Connection: "c", Number: 1}}, copies)}}}
		err := c.query(Scope{}).With(t.Context(), func(list []channel) error {
			if len(list) != copies {
				t.Errorf("got %d of %d objects", len(list), copies)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}

func FuzzSelection(f *testing.F) {
	f.Add(selectionCodec.Append(nil, &selection{Filter: "c", Sort: "unacked", Limit: 3}), false)
	f.Add(selectionCodec.Append(nil, &selection{Keys: []Key{{Connection: "c1-0", Channel: 1}}}), true)
	c := newCluster(rand.New(rand.NewPCG(1, 0)), byObject, 40)
	f.Fuzz(func(t *testing.T, value []byte, second bool) {
		request := &nodequery.Request{Kind: nodequery.Channels, Value: string(value)}
		if second {
			request.Kind = Describe
		}
		if elements, ok := c.nodes[0].objects(c.kind)(t.Context(), request); ok {
			if _, _, err := c.query(Scope{}).parse(t.Context(), new(selection), elements); err != nil {
				t.Errorf("the response cannot be read: %v", err)
			}
		}
	})
}
