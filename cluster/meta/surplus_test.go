package meta

import "testing"

// Surplus groups are spread evenly. If possible, no replica moves.
func TestSurplusGroupsAreSpreadEvenlyAcrossNodes(t *testing.T) {
	group := func(id uint64, preferred string, others ...string) GroupInfo {
		all := append([]string{preferred}, others...)
		return GroupInfo{ID: id, Size: 3, Preferred: preferred, Replicas: all, Target: all}
	}
	moving := group(1, "a", "b", "d")
	moving.Replicas = []string{"a", "b", "c"}
	tests := []struct {
		name   string
		have   map[string]int
		groups []GroupInfo
		want   uint64 // 0 if no group should move
	}{
		{"one more is even", map[string]int{"a": 5, "d": 4}, []GroupInfo{group(1, "a", "b", "d")}, 0},
		{"two more are not", map[string]int{"a": 6, "d": 4}, []GroupInfo{group(1, "a", "b", "d")}, 1},
		{"every node keeps its share", map[string]int{"a": 4, "d": 0}, []GroupInfo{group(1, "a", "b", "d")}, 0},
		{"the node with the most groups gives one", map[string]int{"a": 6, "b": 7, "d": 4}, []GroupInfo{group(1, "a", "b", "d"), group(2, "b", "a", "c")}, 2},
		{"an existing replica is preferred", map[string]int{"a": 6, "d": 4}, []GroupInfo{group(1, "a", "b", "c"), group(2, "a", "b", "d")}, 2},
		{"moving groups are skipped", map[string]int{"a": 6, "d": 4}, []GroupInfo{moving}, 0},
	}
	ten := &placer{cfg: &Config{GroupsPerNode: 4, Replicas: 3}}
	for _, tt := range tests {
		if g, ok := ten.surplus(view{groups: tt.groups}, tt.have, "d"); g.ID != tt.want || ok != (tt.want > 0) {
			t.Errorf("%s: group %d, %v, want %d", tt.name, g.ID, ok, tt.want)
		}
	}
}
