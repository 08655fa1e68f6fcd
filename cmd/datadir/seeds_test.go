package datadir

import (
	"slices"
	"testing"
)

func TestSavedSeedsTrackClusterMembership(t *testing.T) {
	old, moved, named := Seed{"10.0.0.1:7946", "a"}, Seed{"10.0.0.2:7946", "a"}, Seed{"a:7946", "a"}
	for _, tt := range []struct {
		name       string
		kept, want []Seed
		others     map[string]string
	}{
		{"a new address replaces the old", []Seed{old}, []Seed{moved}, map[string]string{"a": moved.Address}},
		{"a host name is kept", []Seed{named}, []Seed{old, named}, map[string]string{"a": old.Address}},
		{"a node without a known address is kept", []Seed{old}, []Seed{old}, map[string]string{"a": ""}},
		{"a node that has left is removed", []Seed{old, named}, nil, map[string]string{"b": ""}},
		{"a single node saves no seeds", []Seed{{"balancer:7946", ""}}, nil, nil},
	} {
		if got := UpdateSeeds(tt.kept, tt.others); !slices.Equal(got, tt.want) {
			t.Errorf("%s: UpdateSeeds(%v, %v) = %v, want %v", tt.name, tt.kept, tt.others, got, tt.want)
		}
	}
}
