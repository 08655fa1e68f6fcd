package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

type keys = map[string]any

func inheriting(definition keys) keys {
	definition["inherit"] = true
	return definition
}

func TestInheritingPoliciesAddUp(t *testing.T) {
	const one, two = int64(1), int64(2)
	for name, c := range map[string]struct {
		policies []keys // named a, b and c, with equal priorities
		kind     Kind
		want     string
	}{
		"without the key":    {[]keys{{"expires": one}, {"max-length": one}}, QuorumQueue, "expires=1@a"},
		"false":              {[]keys{{"expires": one, "inherit": false}, {"max-length": one}}, QuorumQueue, "expires=1@a"},
		"only the loser":     {[]keys{{"expires": one}, inheriting(keys{"max-length": one})}, QuorumQueue, "expires=1@a"},
		"nothing to inherit": {[]keys{inheriting(keys{"expires": one})}, QuorumQueue, "expires=1@a"},
		"only that key":      {[]keys{inheriting(keys{}), {"expires": one}}, QuorumQueue, "expires=1@b"},
		"own keys win":       {[]keys{inheriting(keys{"expires": two}), {"expires": one, "max-length": one}}, QuorumQueue, "expires=2@a max-length=1@b"},
		"a chain": {
			[]keys{inheriting(keys{"expires": one}), inheriting(keys{"max-length": one}), {"max-length": two, "message-ttl": two}}, QuorumQueue,
			"expires=1@a max-length=1@b message-ttl=2@c",
		},
		"a chain ends": {[]keys{inheriting(keys{"expires": one}), {"max-length": one}, {"message-ttl": two}}, QuorumQueue, "expires=1@a max-length=1@b"},
		"a skipped policy is not inherited": {
			[]keys{inheriting(keys{"expires": one, IncludeClassicKey: true}), {"delivery-limit": one}, {"message-ttl": two}}, ClassicQueue,
			"expires=1@a include-classic-queues=true@a message-ttl=2@c",
		},
		"another spelling": {[]keys{inheriting(keys{"x-cache-ttl": one}), {"cache-ttl": two}}, QuorumQueue, "x-cache-ttl=1@a"},
		"federation keys are one choice": {
			[]keys{inheriting(keys{"federation-upstream": "u"}), {"federation-upstream-set": "all", "alternate-exchange": "x"}}, Exchange,
			"alternate-exchange=x@b federation-upstream=u@a",
		},
	} {
		var list []*Policy
		for i, definition := range c.policies {
			list = append(list, &Policy{Name: string(rune('a' + i)), Definition: definition})
			if err := Check(list[i], false); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		for _, p := range []*Policy{Match(list, c.kind, "q"), NewSet(list).MatchAll(c.kind, "q")[0]} {
			var got []string
			for _, key := range slices.Sorted(maps.Keys(p.Definition)) {
				if key != "inherit" {
					got = append(got, fmt.Sprintf("%s=%v@%s", key, p.Definition[key], p.Origin(key)))
				}
			}
			if strings.Join(got, " ") != c.want || p.Name != "a" {
				t.Errorf("%s: %q has %q, want %q", name, p.Name, got, c.want)
			}
		}
	}
}

func TestInheritIsABooleanOfLevel7(t *testing.T) {
	for _, operator := range []bool{false, true} {
		for _, v := range []any{"yes", int64(1), nil} {
			if Check(&Policy{Definition: keys{"inherit": v}}, operator) == nil {
				t.Errorf("inherit may be %#v", v)
			}
		}
	}
	for _, v := range []bool{false, true} {
		if p := (&Policy{Definition: keys{"inherit": v}}); CheckLevel(p, level.Sixth) == nil || CheckLevel(p, level.Seventh) != nil {
			t.Errorf("inherit %v does not need exactly level 7", v)
		}
	}
}

func TestKeysThatExcludeEachOtherCanMeetThroughInheritance(t *testing.T) {
	fair := &Policy{Name: "a", Definition: inheriting(keys{"fair-key": "routing-key"})}
	for key, conflicts := range map[string]bool{"group-key": true, "dead-letter-routing-key": false} {
		merged := Match([]*Policy{fair, {Name: "b", Definition: keys{key: "routing-key"}}}, QuorumQueue, "q")
		if got := merged.Conflict(); (got != "") != conflicts || merged.Origin(key) != "b" {
			t.Errorf("with %s from %q, the conflict is %q", key, merged.Origin(key), got)
		}
	}
}
