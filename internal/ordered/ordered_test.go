package ordered

import (
	"cmp"
	"slices"
	"testing"
)

func treeOf(items ...int) Tree[int] {
	tree := NewTree(2, cmp.Less[int])
	for _, item := range items {
		tree.ReplaceOrInsert(item)
	}
	return tree
}

func TestFloor(t *testing.T) {
	tree := treeOf(30, 10, 50, 20, 40)
	for key, want := range map[int]int{9: 0, 10: 10, 29: 20, 99: 50} {
		if got, found := tree.Floor(key); got != want || found != (want != 0) {
			t.Errorf("Floor(%d) = %d, %v; want %d", key, got, found, want)
		}
	}
}

func TestACloneKeepsItsItems(t *testing.T) {
	tree := treeOf(3, 1, 2)
	clone := tree.Clone()
	tree.Delete(2)
	if got := slices.Collect(clone.Ascend); !slices.Equal(got, []int{1, 2, 3}) || tree.Has(2) {
		t.Errorf("the clone has %v, and the original %v", got, slices.Collect(tree.Ascend))
	}
}
