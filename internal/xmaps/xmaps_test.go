package xmaps

import "testing"

func TestANilMapIsCreatedAndAZeroCountIsDeleted(t *testing.T) {
	var counts map[string]int
	if Add(&counts, "a", 2); counts["a"] != 2 {
		t.Errorf("after adding 2: %v", counts)
	}
	if Add(&counts, "a", -2); len(counts) != 0 {
		t.Errorf("after subtracting 2: %v", counts)
	}
	var values map[string]*int
	if first := GetOrNew(&values, "a"); first == nil || GetOrNew(&values, "a") != first {
		t.Errorf("GetOrNew did not keep its value: %v", values)
	}
}
