package topicfilter

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		name, filter, topic string
		want                bool
	}{
		{"hash matches the parent", "sport/#", "sport", true},
		{"hash matches descendants", "sport/#", "sport/tennis/1", true},
		{"hash does not extend a level", "sport/#", "sports", false},
		{"plus needs a level", "sport/+", "sport", false},
		{"plus matches an empty level", "sport/+", "sport/", true},
		{"plus matches one level", "+", "/finance", false},
		{"a leading slash is an empty level", "+/+", "/finance", true},
		{"hash skips system topics", "#", "$SYS/a", false},
		{"plus skips system topics", "+/a", "$SYS/a", false},
		{"system topics match by name", "$SYS/#", "$SYS/a", true},
		{"a later dollar is ordinary", "a/+", "a/$b", true},
		{"dots are ordinary", "a/b", "a.b", false},
		{"stars are ordinary", "a/*", "a/b", false},
		{"case matters", "a", "A", false},
	} {
		if got := Match(c.filter, c.topic); got != c.want {
			t.Errorf("%s: Match(%q, %q) = %v", c.name, c.filter, c.topic, got)
		}
	}
}

func TestValidation(t *testing.T) {
	long := strings.Repeat("a", MaxTopicLength)
	for topic, want := range map[string]error{
		"/": nil, long: nil, "": ErrInvalid, "a/+": ErrInvalid, "a#": ErrInvalid, "a\x00": ErrInvalid, "\xff": ErrInvalid, long + "a": ErrTooLong,
	} {
		if err := ValidateTopic(topic); !errors.Is(err, want) {
			t.Errorf("ValidateTopic(%q) = %v, want %v", topic, err, want)
		}
	}
	for _, c := range []struct {
		in, share, filter string
		err               error
	}{
		{"+/a/#", "", "+/a/#", nil},
		{"$share", "", "$share", nil},
		{"$share/g/a/+", "g", "a/+", nil},
		{"$share/g//", "g", "/", nil},
		{"$share/g/" + long, "g", long, nil},
		{in: "", err: ErrInvalid},
		{in: "a+", err: ErrInvalid},
		{in: "a/#/", err: ErrInvalid},
		{in: "$share/g", err: ErrInvalid},
		{in: "$share//a", err: ErrInvalid},
		{in: "$share/+/a", err: ErrInvalid},
		{in: "$share/g/a#", err: ErrInvalid},
		{in: "$share/" + long + "a/b", err: ErrTooLong},
	} {
		if share, filter, err := Parse(c.in); share != c.share || filter != c.filter || !errors.Is(err, c.err) {
			t.Errorf("Parse(%q) = %q, %q, %v; want %q, %q, %v", c.in, share, filter, err, c.share, c.filter, c.err)
		}
	}
}

// checkTrees checks Filters and Topics against the Match function. Each word toggles an entry in the indexes: it is added if absent, and
// removed if present.
func checkTrees(t *testing.T, words []string) {
	var filters Filters[string]
	var topics Topics[string]
	present := make(map[string]bool)
	for _, w := range words {
		if ValidateFilter(w) != nil {
			continue
		}
		if present[w] = !present[w]; !present[w] {
			delete(present, w)
			filters.Delete(w)
			topics.Delete(w)
			continue
		}
		filters.Set(w, w)
		if !HasWildcard(w) {
			topics.Set(w, w)
		}
	}
	if filters.Len() != len(present) {
		t.Fatalf("%q: %d filters, want %d", words, filters.Len(), len(present))
	}
	for i, w := range words {
		if ValidateFilter(w) != nil {
			continue
		}
		if _, ok := filters.Get(w); ok != present[w] {
			t.Fatalf("%q: Get(%q) = %v", words, w, ok)
		}
		var wantFilters, wantTopics, gotFilters, gotTopics []string
		for p := range present {
			if Match(p, w) {
				wantFilters = append(wantFilters, p)
			}
			if !HasWildcard(p) && Match(w, p) {
				wantTopics = append(wantTopics, p)
			}
		}
		filters.Match(w, func(f string) { gotFilters = append(gotFilters, f) })
		for from, more := "", true; more; more = from != "" {
			from = topics.Match(w, from, 1+i%5, func(topic string) { gotTopics = append(gotTopics, topic) })
		}
		slices.Sort(wantFilters)
		slices.Sort(wantTopics)
		slices.Sort(gotFilters)
		if !slices.Equal(gotFilters, wantFilters) || !slices.Equal(gotTopics, wantTopics) {
			t.Fatalf("%q, %q: filters %q, want %q; topics %q, want %q", words, w, gotFilters, wantFilters, gotTopics, wantTopics)
		}
	}
	for w := range present {
		filters.Delete(w)
	}
	if len(filters.root.children) != 0 {
		t.Fatalf("%q: nodes remain in an empty tree", words)
	}
}

func TestTreeLookupsAgreeWithTheMatchFunction(t *testing.T) {
	levels := []string{"", "a", "a.", "a0", "b", "$", "$a", "%", "+", "+", "#"}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		words := make([]string, 100)
		for i := range words {
			parts := make([]string, 1+rng.IntN(4))
			for j := range parts {
				parts[j] = levels[rng.IntN(len(levels))]
			}
			words[i] = strings.Join(parts, "/")
		}
		checkTrees(t, words)
	}
}

func FuzzTrees(f *testing.F) {
	f.Add("a a/b a.b a/+ +/b # $SYS/a $SYS/# / +/+ a/# a/b")
	f.Fuzz(func(t *testing.T, in string) { checkTrees(t, strings.Split(in[:min(len(in), 512)], " ")) })
}

func TestTopicSearchSkipsNonMatchingRanges(t *testing.T) {
	var topics Topics[int]
	for i := range 10_000 {
		topics.Set(fmt.Sprintf("site/%d/sensor/%d", i%10, i), i)
	}
	var got []int
	if next := topics.Match("site/+/sensor/5005", "", 50, func(i int) { got = append(got, i) }); next != "" || !slices.Equal(got, []int{5005}) {
		t.Errorf("after 50 topics: matched %v, next %q", got, next)
	}
}

func TestMatchingDoesNotAllocate(t *testing.T) {
	var filters Filters[int]
	filters.Set("a/+/#", 1)
	sum := 0
	if n := testing.AllocsPerRun(10, func() { filters.Match("a/b/c", func(v int) { sum += v }) }); n != 0 || sum == 0 {
		t.Errorf("%v allocations, sum %d", n, sum)
	}
}
