package node

import (
	"slices"
	"testing"
)

func TestSeedsFollowTheCluster(t *testing.T) {
	old, moved, named := seed{"10.0.0.1:7946", "a"}, seed{"10.0.0.2:7946", "a"}, seed{"a:7946", "a"}
	for _, tt := range []struct {
		name       string
		kept, want []seed
		others     map[string]string
	}{
		{"a new address replaces the old", []seed{old}, []seed{moved}, map[string]string{"a": moved.Address}},
		{"a host's name stays", []seed{named}, []seed{old, named}, map[string]string{"a": old.Address}},
		{"a node that is not heard of stays", []seed{old}, []seed{old}, map[string]string{"a": ""}},
		{"a node that has left goes", []seed{old, named}, nil, map[string]string{"b": ""}},
		{"a node that is alone keeps nothing", []seed{{"balancer:7946", ""}}, nil, nil},
	} {
		if got := currentSeeds(tt.kept, tt.others); !slices.Equal(got, tt.want) {
			t.Errorf("%s: currentSeeds(%v, %v) = %v, want %v", tt.name, tt.kept, tt.others, got, tt.want)
		}
	}
}
