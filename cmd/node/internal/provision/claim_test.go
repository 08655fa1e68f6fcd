package provision

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/roster"
)

// fakeCluster is the state that the importers of all nodes share.
type fakeCluster struct {
	importTime   time.Duration
	queryTimeout time.Duration // how long a claim waits for a node that does not respond

	mu      sync.Mutex
	digest  string
	claims  int
	imports []bool // for each complete import, whether it kept existing objects
}

// fakeNode has a copy of the cluster's digest that only a read barrier updates.
type fakeNode struct {
	Importer
	cluster *fakeCluster
	digest  string
	silent  []string           // the peers that do not respond; the others are not modeled
	errs    map[string][]error // the next results of each operation
}

func (c *fakeCluster) node() *fakeNode {
	n := &fakeNode{cluster: c, digest: c.digest, errs: make(map[string][]error)}
	n.Importer = Importer{
		Read: func(context.Context) ([]File, error) {
			return []File{{Name: "file", Text: []byte(`{"vhosts":[{"name":"v"}]}`)}}, nil
		},
		ImportFile: func(_ context.Context, _ string, _ []byte, again bool) error {
			time.Sleep(c.importTime)
			return n.do("import", func() { c.imports = append(c.imports, again) })
		},
		Peers: func() []string { return slices.Clone(n.silent) },
		Claim: n.claimImport, Meta: n, Logger: slog.New(slog.DiscardHandler),
	}
	return n
}

func (n *fakeNode) do(operation string, effect func()) error {
	if errs := n.errs[operation]; len(errs) > 0 {
		n.errs[operation] = errs[1:]
		return errs[0]
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	effect()
	return nil
}

func (n *fakeNode) claimImport(_ context.Context, peers func() []string) (release func(), silent []string, err error) {
	c := n.cluster
	add := func(claims int) int {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.claims += claims
		return c.claims
	}
	conflict := add(1) > 1
	if silent = peers(); len(silent) > 0 {
		time.Sleep(c.queryTimeout)
	}
	if conflict {
		add(-1)
		return nil, silent, roster.ErrImportClaimed
	}
	return func() { add(-1) }, silent, nil
}

func (n *fakeNode) Imported() string                   { return n.digest }
func (n *fakeNode) View(read func(*topology.Topology)) { panic("the file has a virtual host") }

func (n *fakeNode) Current(context.Context) error {
	return n.do("barrier", func() { n.digest = n.cluster.digest })
}

func (n *fakeNode) SetImported(_ context.Context, digest string) error {
	return n.do("record", func() { n.cluster.digest = digest })
}

func TestOnlyOneNodeImportsHoweverLongItTakes(t *testing.T) {
	for _, earlier := range []string{"", "digest of other files"} {
		synctest.Test(t, func(t *testing.T) {
			c := &fakeCluster{importTime: 5 * silenceLimit, digest: earlier}
			var nodes sync.WaitGroup
			for _, n := range []*fakeNode{c.node(), c.node(), c.node()} {
				nodes.Go(func() {
					began := time.Now()
					if err := n.Import(t.Context()); err != nil || time.Since(began) < c.importTime {
						t.Errorf("a node went on after %v, want it to wait for the import: %v", time.Since(began), err)
					}
				})
			}
			nodes.Wait()
			if want := []bool{earlier != ""}; !slices.Equal(c.imports, want) || c.claims > 0 {
				t.Errorf("earlier digest %q: imports %v, want %v; %d claims left", earlier, c.imports, want, c.claims)
			}
		})
	}
}

func TestAnotherNodeImportsIfTheFirstFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{importTime: time.Second}
		first, second, broken := c.node(), c.node(), errors.New("broken")
		first.errs["import"] = []error{broken}
		failed := make(chan error)
		go func() { failed <- first.Import(t.Context()) }()
		synctest.Wait()
		stopped, stop := context.WithCancel(t.Context())
		stop()
		if err := second.Import(stopped); !errors.Is(err, context.Canceled) {
			t.Errorf("a node that stops while it waits: %v", err)
		}
		if err := second.Import(t.Context()); err != nil || !slices.Equal(c.imports, []bool{false}) {
			t.Errorf("imports %v, want one in full: %v", c.imports, err)
		}
		if err := <-failed; !errors.Is(err, broken) {
			t.Errorf("the first node: %v", err)
		}
	})
}

func TestUnresponsiveNodeDelaysTheImportForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(fakeCluster)
		n, began := c.node(), time.Now()
		n.silent = []string{"frozen"}
		if err := n.Import(t.Context()); err != nil || len(c.imports) != 1 || time.Since(began).Truncate(time.Second) != silenceLimit {
			t.Errorf("%d imports after %v, want 1 after %v: %v", len(c.imports), time.Since(began), silenceLimit, err)
		}
	})
}

// Each waiting node holds its own claim while it waits for the silent node, so the waiting nodes see each other's claims.
func TestUnresponsiveNodeDelaysSeveralNodesOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{queryTimeout: 2 * time.Second}
		ctx, cancel := context.WithTimeout(t.Context(), silenceLimit+5*c.queryTimeout)
		defer cancel()
		var nodes sync.WaitGroup
		for _, n := range []*fakeNode{c.node(), c.node(), c.node()} {
			n.silent = []string{"frozen"}
			nodes.Go(func() {
				if err := n.Import(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
		if len(c.imports) != 1 {
			t.Errorf("%d imports, want 1", len(c.imports))
		}
	})
}

func TestWaitingEndsWhenAnotherNodeHasImported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(fakeCluster)
		n, began := c.node(), time.Now()
		if err := c.node().Import(t.Context()); err != nil {
			t.Fatal(err)
		}
		n.Peers = func() []string {
			n.digest = c.digest // replication catches up
			return []string{"frozen"}
		}
		if err := n.Import(t.Context()); err != nil || len(c.imports) != 1 || time.Since(began) > 2*claimPause {
			t.Errorf("%d imports after %v, want 1 at once: %v", len(c.imports), time.Since(began), err)
		}
	})
}

func TestImportSurvivesAnElectionButNotALongOutage(t *testing.T) {
	for _, operation := range []string{"barrier", "import", "record"} {
		for _, cause := range []error{meta.ErrNoQuorum, leader.ErrUnavailable} {
			synctest.Test(t, func(t *testing.T) {
				c := new(fakeCluster)
				n := c.node()
				n.errs[operation] = []error{cause, cause}
				if err := n.Import(t.Context()); err != nil || len(c.imports) != 1 || c.digest == "" {
					t.Errorf("%s fails twice with %q: %d imports, digest %q, %v", operation, cause, len(c.imports), c.digest, err)
				}
				n = new(fakeCluster).node()
				n.errs[operation] = slices.Repeat([]error{cause}, maxAttempts)
				if err := n.Import(t.Context()); !errors.Is(err, cause) {
					t.Errorf("%s always fails with %q: %v", operation, cause, err)
				}
			})
		}
	}
}
