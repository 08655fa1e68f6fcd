package xslices

import (
	"strconv"
	"testing"
)

// JSON encodes a nil slice as null, and an empty one as [].
func TestOnlyFilterReturnsNil(t *testing.T) {
	if Map(nil, strconv.Itoa) == nil {
		t.Error("Map returned nil")
	}
	if got := Filter([]int{1}, func(n int) bool { return n > 1 }); got != nil {
		t.Errorf("Filter returned %v", got)
	}
}
