package topology

import (
	"fmt"
	"slices"
	"testing"
)

// formatChanges formats changes for comparison.
func formatChanges(changes []Change) []string {
	var lines []string
	for _, c := range changes {
		switch c.Kind {
		case ExchangeAdded:
			lines = append(lines, "+x "+c.Exchange.Name)
		case ExchangeRemoved:
			lines = append(lines, "-x "+c.Exchange.Name)
		case QueueAdded:
			lines = append(lines, "+q "+c.Queue.Name)
		case QueueRemoved:
			lines = append(lines, "-q "+c.Queue.Name)
		case BindingAdded:
			lines = append(lines, fmt.Sprintf("+b %s>%s", c.Binding.Source, c.Binding.Destination))
		case BindingRemoved:
			lines = append(lines, fmt.Sprintf("-b %s>%s", c.Binding.Source, c.Binding.Destination))
		default:
			lines = append(lines, fmt.Sprintf("%d %s", c.Kind, c.VHost))
		}
	}
	return lines
}

func TestDeletionCascades(t *testing.T) {
	for _, tt := range []struct {
		name    string
		setup   []Command
		command Command
		want    []string
	}{
		{"a deleted queue takes its bindings",
			[]Command{durable("q", nil), exchange("x", Direct), bindQueue("x", "q", "a", nil), bindQueue("x", "q", "b", nil)},
			DeleteQueue{VHost: "/", Name: "q"},
			[]string{"-b x>q", "-b x>q", "-q q"}},
		{"an auto-delete exchange is deleted with its last binding",
			[]Command{durable("q", nil), autoDelete("x"), bindQueue("x", "q", "a", nil), bindQueue("x", "q", "b", nil)},
			DeleteQueue{VHost: "/", Name: "q"},
			[]string{"-b x>q", "-b x>q", "-q q", "-x x"}},
		{"an auto-delete exchange stays while it has a binding",
			[]Command{durable("q", nil), durable("p", nil), autoDelete("x"), bindQueue("x", "q", "a", nil), bindQueue("x", "p", "b", nil)},
			DeleteQueue{VHost: "/", Name: "q"},
			[]string{"-b x>q", "-q q"}},
		{"an unused auto-delete exchange survives the removal of a binding to it",
			[]Command{autoDelete("x"), exchange("s", Fanout), bindExchange("s", "x")},
			Unbind(bindExchange("s", "x")),
			[]string{"-b s>x"}},
		{"auto-deletion cascades upwards",
			[]Command{durable("q", nil), autoDelete("x"), autoDelete("y"), autoDelete("z"),
				bindQueue("x", "q", "", nil), bindExchange("y", "x"), bindExchange("z", "y")},
			Unbind(bindQueue("x", "q", "", nil)),
			[]string{"-b x>q", "-b y>x", "-x x", "-b z>y", "-x y", "-x z"}},
		{"auto-deletion ends in a cycle that holds itself",
			[]Command{durable("q", nil), autoDelete("x"), autoDelete("y"), bindExchange("x", "y"), bindExchange("y", "x"), bindQueue("x", "q", "", nil)},
			DeleteQueue{VHost: "/", Name: "q"},
			[]string{"-b x>q", "-q q"}},
		{"a deleted exchange leaves its destinations",
			[]Command{durable("q", nil), exchange("x", Fanout), autoDelete("y"), autoDelete("s"), bindQueue("x", "q", "", nil),
				bindQueue("y", "q", "", nil), bindExchange("x", "y"), bindExchange("s", "x")},
			DeleteExchange{"/", "x", false},
			[]string{"-b x>q", "-b x>y", "-b s>x", "-x x", "-x s"}},
		{"an exchange bound to itself can be deleted",
			[]Command{exchange("x", Fanout), bindExchange("x", "x")},
			DeleteExchange{"/", "x", false},
			[]string{"-b x>x", "-x x"}},
		{"closing a connection deletes its queues in order",
			[]Command{exclusive("b", "c1"), exclusive("a", "c1"), exclusive("c", "c2"), autoDelete("x"),
				Bind{Binding: Binding{VHost: "/", Source: "x", Destination: "a"}, Connection: "c1"}},
			DeleteOwned{Owner: "c1"},
			[]string{"-q b", "-b x>a", "-q a", "-x x"}},
		{"a node restart drops its transient queues",
			[]Command{exclusive("b", "c1"), durable("q", nil)},
			DropTransient{Home: "a@1", BeforeEpoch: 4},
			[]string{"-q b"}},
		{"a deleted vhost takes everything",
			[]Command{DeclareVHost{VHost: VHost{Name: "v"}}, DeclareQueue{Queue: Queue{VHost: "v", Name: "q", Exclusive: true, Owner: "c", Home: "h"}},
				Bind{Binding: Binding{VHost: "v", Source: "amq.fanout", Destination: "q"}, Connection: "c"}},
			DeleteVHost{Name: "v"},
			[]string{"-b amq.fanout>q", "-x ", "-x amq.direct", "-x amq.fanout", "-x amq.headers", "-x amq.match",
				"-x amq.rabbitmq.trace", "-x amq.topic", "-q q", "3 v"}},
		{"an exchange takes its hidden queue",
			[]Command{durable("q", nil), ofType("late", Delayed, Arguments{"x-delayed-type": Direct}), bindQueue("late", "q", "k", nil)},
			DeleteExchange{"/", "late", false},
			[]string{"-b late>q", "-x late", "-q amq.delayed.late"}},
		{"a cluster restart drops non-durable exchanges but keeps durable auto-delete ones",
			[]Command{DeclareExchange{Exchange: Exchange{VHost: "/", Name: "v", Type: Fanout}},
				exclusive("e", "c"), Bind{Binding: Binding{VHost: "/", Source: "v", Destination: "e"}, Connection: "c"},
				DeclareExchange{Exchange: Exchange{VHost: "/", Name: "s", Type: Fanout, AutoDelete: true, Durable: true}}, bindExchange("s", "v"),
				DeclareExchange{Exchange: Exchange{VHost: "/", Name: "later", Type: Fanout}}},
			DropVolatile{Through: 4},
			[]string{"-b v>e", "-b s>v", "-x v"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			top := New()
			must(t, top, tt.setup...)
			if got := formatChanges(must(t, top, tt.command).Changes); !slices.Equal(got, tt.want) {
				t.Errorf("Apply(%+v)\n got %q\nwant %q", tt.command, got, tt.want)
			}
			checkIndexes(t, top)
		})
	}
}

func TestCommandResultDistinguishesTheRequestedChangeFromSideEffects(t *testing.T) {
	top := New()
	for _, tt := range []struct {
		command Command
		want    string // the main change, or "" if nothing changed
	}{
		{durable("q", nil), "+q q"},
		{durable("q", nil), ""},
		{autoDelete("x"), "+x x"},
		{DeclareExchange{Exchange: Exchange{VHost: "/", Name: "d", Type: "x-delayed-message", Durable: true, Arguments: Arguments{"x-delayed-type": "direct"}}, Group: 1}, "+x d"},
		{bindQueue("x", "q", "k", nil), "+b x>q"},
		{bindQueue("x", "q", "k", nil), ""},
		{Unbind(bindQueue("x", "q", "k", nil)), "-b x>q"}, // also removes the auto-delete exchange x
		{exchange("y", Direct), "+x y"},
		{bindQueue("y", "q", "k", nil), "+b y>q"},
		{DeleteQueue{VHost: "/", Name: "q"}, "-q q"}, // also removes the queue's binding
		{DeleteQueue{VHost: "/", Name: "q"}, ""},
		{DeleteExchange{VHost: "/", Name: "d"}, "-x d"},
		{DeleteExchange{VHost: "/", Name: "d"}, ""},
	} {
		got := ""
		if r := must(t, top, tt.command); r.Main().Kind != 0 {
			got = formatChanges([]Change{r.Main()})[0]
		}
		if got != tt.want {
			t.Errorf("Apply(%+v) was for %q, want %q", tt.command, got, tt.want)
		}
	}
}

// checkIndexes checks that the indexes of top are consistent.
func checkIndexes(t testing.TB, top *Topology) {
	t.Helper()
	queues, owned, homed := 0, 0, 0
	for name, v := range top.vhosts {
		queues += len(v.queues) + len(v.hidden)
		for _, q := range v.hidden {
			if top.byID[q.ID] != q || !v.owns(q) {
				t.Fatalf("hidden queue %+v has no exchange", q)
			}
		}
		for b := range v.bindings.bySource.Ascend {
			if v.exchanges[b.Source] == nil || !v.has(b.end()) {
				t.Fatalf("vhost %q: binding %+v lacks its source or destination", name, b)
			}
			if other, _ := v.bindings.byDestination.Get(b); other != b {
				t.Fatalf("vhost %q: binding %+v is %+v by destination", name, b, other)
			}
		}
		if !slices.Equal(top.Queues(name), sortedQueues(v.queues)) {
			t.Fatalf("vhost %q: the sorted queues differ from the queues by name", name)
		}
		from, to := v.bindings.bySource.Len(), v.bindings.byDestination.Len()
		if from != to {
			t.Fatalf("vhost %q: %d bindings by source, %d by destination", name, from, to)
		}
		for _, q := range v.queues {
			if top.byID[q.ID] != q {
				t.Fatalf("queue %q is not under its id %d", q.Name, q.ID)
			}
			if q.Owner != "" {
				owned++
			}
			if q.Home != "" {
				homed++
			}
		}
	}
	checkCounts(t, top)
	count := func(i index) (n int) {
		for _, m := range i {
			n += len(m)
		}
		return n
	}
	if len(top.byID) != queues || count(top.owned) != owned || count(top.homes) != homed {
		t.Fatalf("%d queues, %d by id; %d owned, %d by owner; %d homed, %d by home",
			queues, len(top.byID), owned, count(top.owned), homed, count(top.homes))
	}
}

// checkCounts compares the running counts and the index of parameters with a scan.
func checkCounts(t testing.TB, top *Topology) {
	t.Helper()
	var used usage
	for _, v := range top.vhosts {
		used.queues, used.exchanges = used.queues+v.countedQueues(), used.exchanges+len(v.exchanges)
	}
	links := 0
	for key := range top.parameters {
		if !top.parameterKeys.Has(key) || top.hasScope(key.vhost) != nil {
			t.Fatalf("parameter %+v is not indexed, or has no vhost", key)
		}
		if IsLink(key.component) {
			links++
		}
	}
	if top.used != used || top.linkCount != links || top.parameterKeys.Len() != len(top.parameters) {
		t.Fatalf("counted %+v, %d links and %d parameters, want %+v, %d and %d",
			top.used, top.linkCount, top.parameterKeys.Len(), used, links, len(top.parameters))
	}
}

func TestQueueAndExchangeLookups(t *testing.T) {
	top := world(t)
	if q, err := top.FindQueue("/", "mine", "conn-1"); err != nil || q.Name != "mine" {
		t.Errorf("FindQueue by the owner = %v, %v", q, err)
	}
	for _, tt := range []struct {
		call string
		err  func() error
		want string
	}{
		{"FindQueue missing", func() error { _, err := top.FindQueue("/", "none", "c"); return err }, "no queue 'none' in vhost '/'"},
		{"FindExchange missing", func() error { _, err := top.FindExchange("/", "none"); return err }, "no exchange 'none' in vhost '/'"},
		{"FindExchange default", func() error { _, err := top.FindExchange("/", ""); return err }, "operation not permitted on the default exchange"},
		{"CheckPublish internal", func() error { return CheckPublish(top.Exchange("/", "in")) }, "cannot publish to internal exchange 'in' in vhost '/'"},
		{"QueueInUse", func() error { return QueueInUse(top.Queue("/", "q")) }, "queue 'q' in vhost '/' in use"},
		{"QueueNotEmpty", func() error { return QueueNotEmpty(top.Queue("/", "q")) }, "queue 'q' in vhost '/' not empty"},
	} {
		if err := tt.err(); err == nil || err.Error() != tt.want {
			t.Errorf("%s: got %v, want %s", tt.call, err, tt.want)
		}
	}
	if _, err := top.FindQueue("/", "mine", "conn-2"); err == nil {
		t.Error("another connection found an exclusive queue")
	}
	if n := len(top.BindingsTo("/", "q", false)); n != 2 {
		t.Errorf("%d bindings to q, want 2", n)
	}
	if n := len(top.BindingsFrom("/", "x")); n != 2 {
		t.Errorf("%d bindings from x, want 2", n)
	}
}

func BenchmarkDeleteVHostWithManyQueues(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		top := withQueues(b, 100_000, false)
		b.StartTimer()
		if _, err := top.Apply(DeleteVHost{Name: "/"}); err != nil {
			b.Fatal(err)
		}
	}
}
