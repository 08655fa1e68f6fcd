package bucketclaim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

type machine struct {
	disk      *memfs.FS
	location  Location
	ownership *Ownership // nil while it is stopped
	stop      func()
}

// site is a cluster. It implements Peers for its nodes through peersOf.
type site struct {
	*testing.T
	store *memstore.Store
	url   string

	mu      sync.Mutex
	id      string
	silent  []string // the nodes that run but do not respond
	unaware []string // the nodes that run a release without claims
	nodes   map[string]*machine
}

// withSite calls f with a cluster that has been running for a while.
func withSite(t *testing.T, size int, f func(*site)) {
	t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &site{T: t, store: new(memstore.Store), id: "cluster", nodes: make(map[string]*machine)}
			for i := range size {
				s.add(fmt.Sprint("n", i))
			}
			time.Sleep(time.Minute + time.Second)
			s.expectOwner(true)
			f(s)
		})
	})
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

type storeAt struct {
	*memstore.Store
	url string
}

func (s storeAt) URL() string { return s.url }

func (s *site) clusterID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id
}

func (s *site) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) add(name string) {
	m := &machine{disk: memfs.New(1), location: Location{"directory", "mount"}}
	s.must(m.disk.MkdirAll("/data"))
	s.mu.Lock()
	s.nodes[name] = m
	s.mu.Unlock()
	s.start(name)
}

func (s *site) names() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.nodes))
}

func (s *site) ownership(name string) *Ownership {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.nodes[name]; m != nil {
		return m.ownership
	}
	return nil
}

func (s *site) start(names ...string) {
	for _, name := range names {
		m := s.nodes[name]
		o := New(Config{
			Store: storeAt{s.store, s.url}, Self: name, ClusterID: s.clusterID, Peers: peersOf{s, name},
			Disk: m.disk, Path: "/data/objects.json", Location: m.location, Logger: slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(s.Context())
		ended := make(chan error, 1)
		s.mu.Lock()
		m.ownership, m.stop = o, func() { cancel(); s.must(<-ended) }
		s.mu.Unlock()
		go func() { ended <- o.Run(ctx) }()
		synctest.Wait()
	}
}

func (s *site) stop(names ...string) {
	for _, name := range names {
		s.nodes[name].stop()
		s.mu.Lock()
		s.nodes[name].ownership = nil
		s.mu.Unlock()
	}
}

// The locations of the two kinds of copy.
var fileCopy, diskCopy = Location{"other directory", "mount"}, Location{"directory", "other mount"}

// clone returns a stopped copy of the cluster.
func (s *site) clone(at Location) *site {
	c := &site{T: s.T, store: s.store, id: s.clusterID(), nodes: make(map[string]*machine)}
	for name, m := range s.nodes {
		c.nodes[name] = &machine{disk: m.disk.Clone(), location: at}
	}
	return c
}

func (s *site) expectOwner(want bool) {
	s.Helper()
	for _, name := range s.names() {
		if o := s.ownership(name); o != nil {
			if err := o.Check(s.Context()); (err == nil) != want {
				s.Fatalf("%s: the check returned %v, want ownership: %t", name, err, want)
			}
		}
	}
}

// expectDoubt checks that the cluster never owns the objects in the next minutes, and ends up asking for an operator.
func (s *site) expectDoubt() {
	s.Helper()
	for range 60 {
		s.expectOwner(false)
		time.Sleep(5 * time.Second)
	}
	if name := s.names()[0]; s.ownership(name).Doubt() == "" {
		s.Fatalf("%s reports no doubt", name)
	}
}

type peersOf struct {
	*site
	self string
}

func (p peersOf) Members() []string { return p.names() }

func (p peersOf) Running() []string {
	running := slices.DeleteFunc(p.names(), func(name string) bool { return name == p.self || p.ownership(name) == nil })
	p.mu.Lock()
	defer p.mu.Unlock()
	return append(running, p.unaware...)
}

func (p peersOf) Standing(ctx context.Context, node string, fresh bool) (report, error) {
	p.mu.Lock()
	silent := slices.Contains(p.silent, node)
	unaware := slices.Contains(p.unaware, node)
	p.mu.Unlock()
	if unaware {
		return report{unaware: true}, nil
	}
	if o := p.ownership(node); o != nil && !silent {
		return o.report(ctx, fresh)
	}
	return report{}, errors.New("down")
}

func (p peersOf) Take(ctx context.Context, node string) error { return p.ownership(node).takeOwn(ctx) }

func TestACopyNeverOwnsTheObjects(t *testing.T) {
	for name, history := range map[string]func(s *site) (clone *site){
		"files, the original runs": func(s *site) *site { return s.clone(fileCopy) },
		"files, the original is stopped": func(s *site) *site {
			s.stop(s.names()...)
			return s.clone(fileCopy)
		},
		"disks, the original runs": func(s *site) *site { return s.clone(diskCopy) },
		"disks, the original has run since": func(s *site) *site {
			defer s.stop(s.names()...)
			defer time.Sleep(renewEvery)
			return s.clone(diskCopy)
		},
		"a release without claims": func(s *site) *site {
			c := s.clone(diskCopy)
			for _, m := range c.nodes {
				s.must(m.disk.Remove("/data/objects.json"))
			}
			return c
		},
		"a corrupt file": func(s *site) *site {
			s.stop(s.names()...)
			c := s.clone(diskCopy)
			for _, m := range c.nodes {
				s.must(m.disk.Cut("/data/objects.json", 10))
			}
			return c
		},
		"disks of nodes that were replaced since": func(s *site) *site {
			c, old := s.clone(diskCopy), s.names()
			s.add("new")
			s.stop(old...)
			s.mu.Lock()
			maps.DeleteFunc(s.nodes, func(name string, _ *machine) bool { return name != "new" })
			s.mu.Unlock()
			time.Sleep(renewEvery + time.Second)
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{1, 3} {
				withSite(t, size, func(s *site) {
					c := history(s)
					c.start(c.names()...)
					c.add("added")
					c.expectDoubt()
					c.stop(c.names()...)
					c.start(c.names()...)
					c.expectDoubt()
					s.start(slices.DeleteFunc(s.names(), func(name string) bool { return s.ownership(name) != nil })...)
					s.expectOwner(true)
				})
			}
		})
	}
}

func TestAnOutageOfTheStoreDoesNotCountAsWatching(t *testing.T) {
	withSite(t, 1, func(s *site) {
		c := s.clone(diskCopy)
		c.start("n0")
		s.store.SetFault(memstore.Failing(objectstore.Unreachable))
		time.Sleep(10 * time.Minute)
		s.store.SetFault(nil)
		c.expectDoubt()
		s.expectOwner(true)
	})
}

func TestTheOriginalNeedsNoOperator(t *testing.T) {
	for _, size := range []int{1, 3} {
		withSite(t, size, func(s *site) {
			all := s.names()
			s.stop(all...)
			s.start(all...)
			s.expectOwner(true)

			s.stop(all...)
			for _, m := range s.nodes {
				m.disk, m.location = m.disk.Fork(), diskCopy // a power loss
			}
			s.start(all...)
			time.Sleep(watchTime + 10*time.Second)
			s.expectOwner(true)

			for _, applied := range []bool{false, true} { // a full store, and lost responses
				s.store.SetFault(func(_ context.Context, op objectstore.Op, _ string) (objectstore.Cause, bool) {
					if op == objectstore.OpPut {
						return objectstore.Full, applied
					}
					return "", false
				})
				time.Sleep(time.Hour)
				s.expectOwner(true)
			}
			s.store.SetFault(nil)
			s.nodes["n0"].disk.FailWrites(errors.New("the disk is full"))
			time.Sleep(time.Hour)
			s.expectOwner(true)
		})
	}
}

func TestNodesCanMoveOneAtATime(t *testing.T) {
	withSite(t, 3, func(s *site) {
		for _, name := range s.names() {
			s.stop(name)
			s.nodes[name].location = fileCopy
			s.start(name)
			s.expectOwner(true)
		}
	})
}

func TestTakeMovesTheOwnershipForGood(t *testing.T) {
	for _, size := range []int{1, 3} {
		withSite(t, size, func(s *site) {
			c := s.clone(fileCopy)
			s.add("later")
			c.start(c.names()...)
			c.must(c.ownership("n0").Take(c.Context()))
			s.expectDoubt()
			c.expectOwner(true)
			if doubt := c.ownership("n0").Doubt(); doubt != "" {
				s.Errorf("the owner still reports that %s", doubt)
			}
		})
	}
}

// recoverOn returns the result of a forced recovery on a stopped node's disk.
func (s *site) recoverOn(name string, at Location) *site {
	r := s.clone(at)
	maps.DeleteFunc(r.nodes, func(other string, _ *machine) bool { return other != name })
	r.id = "recovered"
	r.start(name)
	return r
}

func TestAForcedRecoveryRevokesTheClaimsOfTheLostNodes(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.stop(s.names()...)
		r := s.recoverOn("n0", s.nodes["n0"].location)
		r.stop("n0") // the record remembers the former ID
		r.start("n0")
		time.Sleep(watchTime + renewEvery)
		r.expectOwner(true)
		s.start(s.names()...)
		s.expectDoubt()
	})
}

func TestARecoveredCopyRevokesNoClaim(t *testing.T) {
	for _, test := range []struct {
		at      Location
		stopped []string
	}{{fileCopy, []string{"n0", "n1", "n2"}}, {diskCopy, []string{"n0"}}, {diskCopy, nil}} {
		withSite(t, 3, func(s *site) {
			s.stop(test.stopped...)
			s.recoverOn("n0", test.at)
			time.Sleep(10 * time.Minute)
			if token := s.store.Content(claimKey("cluster", "n0")); string(token) == revoked {
				s.Errorf("%+v: the original's claim is revoked", test)
			}
			s.start(test.stopped...)
			s.expectOwner(true)
		})
	}
}

func TestARenewalAfterTheIDHasChangedLeavesNoDoubt(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.change(func() { s.id = "recovered" })
		time.Sleep(renewEvery)
		s.stop("n0")
		s.start("n0")
		s.expectOwner(true)
	})
}

func TestAClusterCanReturnToItsPreviousStore(t *testing.T) {
	for _, moved := range []bool{false, true} { // an empty store with the same URL, and a copy of the bucket at another one
		withSite(t, 3, func(s *site) {
			use := func(store *memstore.Store, url string) {
				s.stop(s.names()...)
				s.store, s.url = store, url
				s.start(s.names()...)
				s.expectOwner(true)
				time.Sleep(time.Hour + time.Second)
			}
			first, other, url := s.store, new(memstore.Store), ""
			if moved {
				url = "s3://other"
				for _, key := range first.Keys() {
					other.SetContent(key, first.Content(key))
				}
			}
			use(other, url)
			use(first, "")
		})
	}
}

func TestSilentNodesDoNotHelpACopy(t *testing.T) {
	withSite(t, 3, func(s *site) {
		c := s.clone(diskCopy)
		s.stop("n0") // so the copy of n0 holds its claim
		c.start(c.names()...)
		c.expectDoubt()
		c.stop("n1")
		c.change(func() { c.silent = []string{"n2"} })
		c.expectDoubt()
	})
	withSite(t, 3, func(s *site) {
		s.change(func() { s.silent = []string{"n1", "n2"} })
		s.store.SetContent(claimKey("cluster", "n0"), []byte("another copy's token"))
		if err := s.ownership("n0").Check(s.Context()); err == nil {
			s.Error("the earlier claims of silent nodes outweigh a lost one")
		}
	})
}

type unreadableDisk struct{ log.FS }

func (unreadableDisk) Open(string) (log.File, error) { return nil, errors.New("input/output error") }

func TestAnUnreadableFileIsADoubtThatTakeEnds(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.stop("n0")
		cfg := Config{
			Store: s.store, Self: "n0", ClusterID: s.clusterID, Peers: peersOf{s, "n0"},
			Disk: unreadableDisk{s.nodes["n0"].disk}, Path: "/data/objects.json", Location: s.nodes["n0"].location, Logger: slog.New(slog.DiscardHandler),
		}
		o := New(cfg)
		if err := o.step(s.Context()); err == nil || o.Doubt() == "" {
			s.Errorf("the renewal returned %v, and the doubt is %q", err, o.Doubt())
		}
		s.must(o.Take(s.Context()))
	})
}

func TestLocateTellsDirectoriesApart(t *testing.T) {
	locate := func(dir string) Location {
		l, err := Locate(dir)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	dir := t.TempDir()
	before := locate(dir)
	if err := errors.Join(os.WriteFile(dir+"/file", nil, 0o600), os.Rename(dir, dir+"-renamed")); err != nil {
		t.Fatal(err)
	}
	if after, other := locate(dir+"-renamed"), locate(t.TempDir()); after != before || other.Directory == before.Directory {
		t.Errorf("a directory is %v, then %v, and another one is %v", before, after, other)
	}
}
