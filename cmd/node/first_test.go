package node_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// logRecorder records the log messages of all nodes.
type logRecorder struct {
	slog.Handler
	logged func(message string) // runs in the goroutine that logs, after the message is recorded
	mu     sync.Mutex
	lines  []string
}

func (h *logRecorder) Handle(_ context.Context, r slog.Record) error {
	h.mu.Lock()
	h.lines = append(h.lines, r.Message)
	h.mu.Unlock()
	h.logged(r.Message)
	return nil
}

func (h *logRecorder) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h *logRecorder) count(begin string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, line := range h.lines {
		if strings.HasPrefix(line, begin) {
			n++
		}
	}
	return n
}

func TestImportedVHostsReplaceTheDefaultVHost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, file, want string }{
		{"they bring one", `{"vhosts":[{"name":"v"}],"queues":[{"vhost":"v","name":"q","durable":true,"arguments":{}}]}`, "v"},
		{"they bring none", `{"queues":[{"vhost":"/","name":"q","durable":true,"arguments":{}}]}`, "/"},
	} {
		nodes := live.Start(t, node.Config{Definitions: func(context.Context) ([]node.Definitions, error) {
			return []node.Definitions{{Name: "file", Text: []byte(c.file)}}, nil
		}}, "n")
		var found []struct{ Name string }
		if err := control.NewClient(nodes[0].Dir).Get(t.Context(), control.Path("vhosts"), &found); err != nil || len(found) != 1 || found[0].Name != c.want {
			t.Errorf("%s: %v, %v; want %s", c.name, found, err, c.want)
		}
	}
}

// Several nodes start together with the same definitions. Only one import happens, however long it takes, and every node sees the result.
func TestNodesStartingTogetherImportDefinitionsOnce(t *testing.T) {
	t.Parallel()
	const file = `{"users":[{"name":"u","password_hash":"","tags":"administrator"}],"vhosts":[{"name":"/"}],"queues":[{"vhost":"/","name":"q","durable":true,"arguments":{}}]}`
	log := &logRecorder{Handler: slog.NewTextHandler(io.Discard, nil)}
	log.logged = func(message string) { // an import does not complete until each node has imported or has begun to wait
		for message == "definitions imported" && log.count(message)+log.count("waiting to import definitions") < 3 && t.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
	}
	nodes := live.Start(t, node.Config{
		Logger: slog.New(log),
		Definitions: func(context.Context) ([]node.Definitions, error) {
			return []node.Definitions{{Name: "file", Text: []byte(file)}}, nil
		},
	}, "a", "b", "c")
	if imported, known := log.count("definitions imported"), log.count("definitions import skipped; the cluster has already imported these definitions"); imported != 1 || known != 2 {
		t.Errorf("%d nodes have imported, and %d have skipped the import; want 1 and 2", imported, known)
	}
	for _, n := range nodes {
		var found []json.RawMessage
		if err := control.NewClient(n.Dir).Get(t.Context(), control.Path("queues")+"?columns=name", &found); err != nil || len(found) != 1 {
			t.Errorf("%s has %s, %v", n.Name, found, err)
		}
	}
}

func TestObjectsCreatedByConfigurationAreAudited(t *testing.T) {
	t.Parallel()
	given := node.NewVHosts{
		Limits:   []node.VHostLimits{{Limits: map[string]int64{topology.MaxQueues: 9}}},
		Policies: []node.VHostPolicy{{Policy: policy.Policy{Name: "p", Pattern: "", Definition: map[string]any{"max-length": int64(1)}}}},
		Users:    []node.VHostUser{{Permission: auth.Permission{User: "m", Read: ".*"}, Tags: []string{"monitoring"}}},
	}
	furnished := func(vhost string) []string {
		return []string{"configuration n vhost.limits.set " + vhost, "configuration n operator.policy.set p " + vhost, "configuration n permission.created m " + vhost}
	}
	definitions := func(file string) func(context.Context) ([]node.Definitions, error) {
		return func(context.Context) ([]node.Definitions, error) {
			return []node.Definitions{{Name: "file", Text: []byte(file)}}, nil
		}
	}
	const m = "configuration n user.created m"
	for _, c := range []struct {
		name string
		cfg  node.Config
		want []string
	}{
		{"a cluster begins", node.Config{}, append(furnished("/"), m, "configuration n vhost.created /", "configuration n user.created guest", "configuration n permission.created guest /")},
		{"definitions bring no virtual host", node.Config{Definitions: definitions(`{"users":[{"name":"u","password_hash":"","tags":""}]}`)},
			append(furnished("/"), m, "configuration n vhost.created /", "configuration file user.created u", "configuration file definitions.import")},
		{"definitions bring one", node.Config{Definitions: definitions(`{"vhosts":[{"name":"v"}]}`)},
			append(furnished("v"), m, "configuration file vhost.created v", "configuration file definitions.import")},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.cfg.NewVHosts = given
			n := live.Start(t, c.cfg, "n")[0]
			operator := control.NewClient(n.Dir)
			if _, err := operator.Put(t.Context(), control.Path("vhosts", "w"), struct{}{}); err != nil {
				t.Fatal(err)
			}
			var lines []struct {
				Who, From, What string
				Details         map[string]string
			}
			if err := operator.Get(t.Context(), control.Path("warren", "audit"), &lines); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, l := range lines {
				got = append(got, strings.Join(slices.DeleteFunc([]string{l.Who, l.From, l.What, l.Details["name"], l.Details["user"], l.Details["vhost"]}, func(s string) bool { return s == "" }), " "))
			}
			want := append(append(c.want, furnished("w")...), "local control socket vhost.created w")
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("the audit has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		})
	}
}
