package bucketclaim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

// expectKeeping checks that the cluster owns the objects, and whether each running node delays deletions.
func (s *site) expectKeeping(want bool) {
	s.Helper()
	s.expectOwner(true)
	for _, name := range s.names() {
		if o := s.ownership(name); o != nil && o.KeepUntil().IsZero() == want {
			s.Fatalf("%s keeps the objects until %v, want a delay: %t", name, o.KeepUntil(), want)
		}
	}
}

// stopAsReleaseWithoutClaims leaves the disks and the store as 0.4.0 does.
func (s *site) stopAsReleaseWithoutClaims() {
	s.stop(s.names()...)
	for name, m := range s.nodes {
		s.must(m.disk.Remove("/data/objects.json"))
		s.store.SetContent(claimKey("cluster", name), nil)
	}
	s.store.SetContent("cluster/1/1/segment.stream", []byte("messages"))
}

func (s *site) rebootInTurn(mount string) {
	for _, name := range s.names() {
		s.stop(name)
		s.nodes[name].location.Mount = mount
		s.start(name)
	}
}

// withUnrecognizedCopies calls f with each kind of copy that looks like its original, as soon as it owns the objects.
func withUnrecognizedCopies(t *testing.T, f func(original, clone *site)) {
	for name, stop := range map[string]func(*site){
		"a release without claims":       (*site).stopAsReleaseWithoutClaims,
		"disks, the original is stopped": func(s *site) { s.stop(s.names()...) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{1, 3} {
				withSite(t, size, func(s *site) {
					stop(s)
					c := s.clone(diskCopy)
					for _, name := range c.names() {
						c.start(name)
						time.Sleep(time.Second)
					}
					for c.ownership("n0").Check(c.Context()) != nil {
						time.Sleep(time.Second)
					}
					f(s, c)
				})
			}
		})
	}
}

func TestAPresumedOwnerDelaysDeletions(t *testing.T) {
	withUnrecognizedCopies(t, func(_, c *site) {
		c.expectKeeping(true)
		time.Sleep(time.Minute)
		c.add("added")
		c.add("also added")
		c.rebootInTurn("third mount")
		c.expectKeeping(true)
		c.stop(c.names()...)
		time.Sleep(keepTime - time.Hour)
		c.start(c.names()...)
		c.expectKeeping(true)
		time.Sleep(time.Hour)
		c.expectKeeping(false)
	})
}

func TestTakeEndsTheDelayOfDeletions(t *testing.T) {
	withUnrecognizedCopies(t, func(_, c *site) {
		time.Sleep(time.Minute)
		c.stop(c.names()[1:]...) // they must not bring the delay back
		c.must(c.ownership("n0").Take(c.Context()))
		c.expectKeeping(false)
		c.stop("n0")
		c.start(c.names()...)
		c.expectKeeping(false)
	})
}

func TestAnOriginalThatReturnsCanTakeItsObjectsBack(t *testing.T) {
	withUnrecognizedCopies(t, func(s, c *site) {
		time.Sleep(time.Minute)
		s.start(s.names()...)
		s.expectDoubt()
		c.expectKeeping(true)
		s.must(s.ownership("n0").Take(s.Context()))
		s.expectKeeping(false)
		c.expectDoubt()
	})
}

func TestAnUploadBeforeTheFirstClaimDelaysNoDeletion(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.stop(s.names()...)
		s.store = new(memstore.Store)
		s.store.SetFault(memstore.Failing(objectstore.Unreachable))
		s.start("n2")
		time.Sleep(5 * time.Minute)
		s.store.SetFault(nil)
		s.expectOwner(true)
		s.store.SetContent("cluster/1/1/segment.stream", []byte("messages"))
		s.start("n0", "n1")
		time.Sleep(2 * renewEvery)
		s.expectKeeping(false)
	})
}

func TestAClusterThatKeepsRunningDelaysNoDeletion(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.expectKeeping(false)
		s.rebootInTurn("second mount")
		s.expectKeeping(false)

		s.stop("n1", "n2")
		s.nodes["n1"].location, s.nodes["n2"].location = diskCopy, diskCopy
		s.start("n1", "n2")
		time.Sleep(watchTime + 10*time.Second)
		s.expectKeeping(false)

		s.stopAsReleaseWithoutClaims()
		for i, name := range s.names() { // a rolling upgrade
			rest := s.names()[i+1:]
			s.change(func() { s.unaware = rest })
			s.start(name)
			s.expectKeeping(false)
		}
	})
}

func TestAStartWithAnEmptyStoreDoesNotEndTheDelayOfDeletions(t *testing.T) {
	visitEmptyStore := func(c *site) {
		shared := c.store
		for _, store := range []*memstore.Store{new(memstore.Store), shared} {
			c.store = store
			c.start(c.names()...)
			time.Sleep(5 * time.Minute)
			c.expectOwner(true)
			if store == shared {
				c.expectKeeping(true)
			}
			c.stop(c.names()...)
		}
	}
	t.Run("before the delay", func(t *testing.T) {
		for _, size := range []int{1, 3} {
			withSite(t, size, func(s *site) {
				s.stop(s.names()...)
				visitEmptyStore(s.clone(diskCopy))
			})
			withSite(t, size, func(s *site) {
				s.stopAsReleaseWithoutClaims()
				visitEmptyStore(s.clone(diskCopy))
			})
		}
	})
	t.Run("during the delay", func(t *testing.T) {
		withUnrecognizedCopies(t, func(_, c *site) {
			time.Sleep(time.Minute)
			c.stop(c.names()...)
			visitEmptyStore(c)
		})
	})
}

func TestARestartWithAnEmptyStoreDelaysNoDeletion(t *testing.T) {
	for _, size := range []int{1, 3} {
		withSite(t, size, func(s *site) {
			s.stop(s.names()...)
			s.store = new(memstore.Store)
			s.start(s.names()...)
			time.Sleep(time.Minute)
			s.expectKeeping(false)
		})
	}
}
