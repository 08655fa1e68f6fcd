//go:build system

package growth

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/testtier"
)

// The number of objects of each kind in the small site, and the factor of the large one. The process holds both ends of three
// connections for each unit of the size, so the long test needs about 16,000 file descriptors.
var (
	smallSize = testtier.Size(50, 250)
	added     = uint64((factor - 1) * smallSize)
)

const factor = 10

var listCosts = flag.Bool("costs", false, "log the bytes that each operation allocates at both sizes; use it with -v")

// The small site repeats each operation smallRepetitions times. The large site repeats it only while it exceeds its limit.
const smallRepetitions, largeRepetitions = 4, 60

type class string

const (
	constant class = "constant"
	result   class = "result"
	total    class = "total"
	page     class = "page" // one page of a route whose class is total
)

// limit returns the bytes that an operation may allocate at the large site.
func (o *operation) limit(small uint64) uint64 {
	const noise, pageBytes = 6 << 10, 1 << 10 // a unit of the site's size has up to five objects of a kind
	switch {
	case o.class == total:
		return small * factor * 3 / 2 // slices and maps grow in steps
	case o.class == page:
		return small + noise + pageBytes*added
	case !strings.HasPrefix(o.name, "GET "):
		return small + small/5 + noise // a write to the metadata log costs more when the log's B-tree gains a level
	}
	return small + small/50 + noise
}

// operation is something to measure. prepare may be nil, and runs before each repetition.
type operation struct {
	name         string
	class        class
	prepare, run func()
	handlerOnly  bool // see recipe.handlerOnly
}

// measure returns the least that a repetition allocates, because the node's background work can only add to it. It stops early at enough.
func (o *operation) measure(repetitions int, enough uint64) uint64 {
	least, count := uint64(math.MaxUint64), allocated
	if o.handlerOnly {
		count = allocatedByHandlers
	}
	for i := 0; i < repetitions && least > enough; i++ {
		if o.prepare != nil {
			o.prepare()
		}
		if i >= smallRepetitions {
			awaitQuiet() // after the preparation, which can start background work itself
		}
		least = min(least, count(o.run))
	}
	return least
}

// TestCostsGrowAsDeclared must not run in parallel with another test, because it counts the allocations of the whole process.
func TestCostsGrowAsDeclared(t *testing.T) {
	suspects := compareSites(t)
	for _, name := range slices.Sorted(maps.Keys(suspects)) {
		t.Logf("first comparison: %s", suspects[name])
	}
	if len(suspects) == 0 || t.Failed() {
		return
	}
	// A count at the small site can be too low, when work that normally overlaps the operation happens to follow it. No number of
	// repetitions at the large site makes up for that, so both sites are built again.
	again := compareSites(t)
	for _, name := range slices.Sorted(maps.Keys(suspects)) {
		if excess, confirmed := again[name]; confirmed {
			t.Error(excess)
		}
	}
}

// compareSites measures each operation at both sizes. It returns a description of each one that exceeds its limit, by name.
func compareSites(t *testing.T) map[string]string {
	small, excesses := make(map[string]uint64), make(map[string]string)
	visit(t, smallSize, func(t *testing.T, o *operation, repeatable bool) {
		repetitions := 1
		if repeatable {
			repetitions = smallRepetitions
		}
		if small[o.name] = o.measure(repetitions, 0); small[o.name] == 0 {
			t.Errorf("no allocation of %s was counted", o.name)
		}
	})
	if t.Failed() {
		return nil
	}
	visit(t, factor*smallSize, func(t *testing.T, o *operation, repeatable bool) {
		before, known := small[o.name]
		if !known {
			t.Fatalf("%s did not run at the small site", o.name)
		}
		delete(small, o.name)
		repetitions, limit := 1, o.limit(before)
		if repeatable {
			repetitions = largeRepetitions
		}
		bytes := o.measure(repetitions, limit)
		if *listCosts {
			t.Logf("%-8s %9d %9d  %s", o.class, before, bytes, o.name)
		}
		if bytes > limit {
			excesses[o.name] = fmt.Sprintf("%s has the class %s, but allocates %d bytes at %d objects and %d at %d, or %d for each added object",
				o.name, o.class, before, smallSize, bytes, factor*smallSize, (bytes-before)/added)
		}
	})
	if len(small) > 0 && !t.Failed() {
		t.Errorf("these operations did not run at the large site: %v", slices.Sorted(maps.Keys(small)))
	}
	return excesses
}

// visit builds a site, and passes each operation to check, in the same order at every size.
func visit(t *testing.T, size int, check func(t *testing.T, o *operation, repeatable bool)) {
	dir := dataDirectory(t)
	staged := make(stagedRoutes)
	t.Run("running", func(t *testing.T) {
		s := start(t, dir, withXMPP)
		s.xmpp.accept()
		s.do("GET /api/whoami", nil) // the first node of a process compresses the UI before it responds, which must not count as the import
		check(t, &operation{name: "import the site", class: total, run: func() { s.define(size) }}, false)
		check(t, &operation{name: "connect the site's clients", class: total, run: func() { s.connect(size) }}, false)
		check(t, &operation{name: "start the site's links", class: total, run: func() { s.addLinks(size) }}, false)
		check(t, &operation{name: "XMPP: subscribe the site's users", class: total, run: func() { s.xmpp.addSubscribers(size) }}, false)
		check(t, &operation{name: "XMPP: reconnect", class: total, run: func() { s.xmpp.reconnect(size) }}, false)
		s.addProbes()
		for _, o := range slices.Concat(s.protocolOperations(), s.scrapes(), s.routeOperations(staged)) {
			check(t, &o, true)
		}
	})
	t.Run("restart", func(t *testing.T) {
		var s *site
		check(t, &operation{name: "restart", class: total, run: func() { s = start(t, dir) }}, false)
		visitStandby(&stage{s, staged, check})
	})
	t.Run("cluster", func(t *testing.T) { visitCluster(&stage{newSite(t), staged, check}, size) })
	if len(staged) > 0 && !t.Failed() {
		t.Errorf("no stage has measured these routes: %v", slices.Sorted(maps.Keys(staged)))
	}
}

// stagedRoutes has the classes of the routes that need more than one node, and have not been measured yet.
type stagedRoutes map[string]class

// stage measures routes that must be called in a certain order, because they change the cluster.
type stage struct {
	*site
	routes stagedRoutes
	check  func(t *testing.T, o *operation, repeatable bool)
}

// measure checks a route against its declared class. It calls run once, which should wait for the work that the route starts.
func (s *stage) measure(route string, run func()) { s.checkRoute(route, nil, run, false) }

// repeat is like measure, for a route that can be called repeatedly.
func (s *stage) repeat(route string, run func()) { s.checkRoute(route, nil, run, true) }

// alternate is like repeat, for a route whose effect the preparation undoes.
func (s *stage) alternate(route string, prepare, run func()) { s.checkRoute(route, prepare, run, true) }

func (s *stage) checkRoute(route string, prepare, run func(), repeatable bool) {
	c, known := s.routes[route]
	if !known {
		s.Fatalf("%s is not a route with a staged recipe", route)
	}
	delete(s.routes, route)
	s.check(s.T, &operation{name: route, class: c, prepare: prepare, run: run}, repeatable)
}
