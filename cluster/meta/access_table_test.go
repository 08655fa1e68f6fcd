package meta

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/internal/ordered"
)

func TestAccessTableMatchesAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	name := func() string { return []string{"", "a", "a\x00", "ab", "b"}[rng.IntN(5)] }
	table, model := newAccessTable[accessKey](), make(map[accessKey]accessKey)
	for step := range 5000 {
		k := accessKey{name(), name(), name()}
		remove := func(keys []accessKey, matches func(accessKey) bool) {
			table.remove(keys...)
			maps.DeleteFunc(model, func(other, _ accessKey) bool { return matches(other) })
		}
		switch rng.IntN(20) {
		case 0:
			remove(table.ofUser(k.user), func(o accessKey) bool { return o.user == k.user })
		case 1:
			remove(table.ofVHost(k.vhost), func(o accessKey) bool { return o.vhost == k.vhost })
		case 2:
			remove(table.ofUserIn(k.user, k.vhost), func(o accessKey) bool { return o.user == k.user && o.vhost == k.vhost })
		case 3:
			remove([]accessKey{k}, func(o accessKey) bool { return o == k })
		default:
			table.put(k, k)
			model[k] = k
		}
		list := table.sorted()
		for i := 1; i < len(list); i++ {
			if !lessByUser(&list[i-1], &list[i]) {
				t.Fatalf("step %d: %q is not sorted", step, list)
			}
		}
		if !maps.Equal(table.values, model) || len(list) != len(model) || table.byVHost.Len() != len(model) {
			t.Fatalf("step %d: the table has %q, want %q", step, list, slices.Collect(maps.Keys(model)))
		}
	}
}

func TestRemovingPermissionsVisitsNoOthers(t *testing.T) {
	comparisons := func(others int) (n int) {
		counted := func(less func(a, b *accessKey) bool) ordered.Tree[*accessKey] {
			return ordered.NewTree(accessTreeDegree, func(a, b *accessKey) bool { n++; return less(a, b) })
		}
		table := accessTable[bool]{make(map[accessKey]bool), counted(lessByUser), counted(lessByVHost)}
		for i := range others {
			table.put(accessKey{user: strconv.Itoa(i), vhost: strconv.Itoa(i)}, true)
		}
		n = 0
		table.remove(table.ofUser("5")...)
		table.remove(table.ofVHost("6")...)
		if len(table.values) != others-2 {
			t.Fatalf("%d of %d permissions are left", len(table.values), others)
		}
		return n
	}
	if few, many := comparisons(1000), comparisons(10_000); many > 2*few {
		t.Errorf("%d comparisons beside 1,000 permissions, and %d beside 10,000", few, many)
	}
}
