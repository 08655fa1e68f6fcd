package topicfilter

import (
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"
)

func TestASharedLevelDoesNotKeepADeletedLongFilterInMemory(t *testing.T) {
	var filters Filters[int]
	long := "a/" + strings.Repeat("x", MaxTopicLength-2)
	text := weak.Make(unsafe.StringData(long))
	filters.Set(long, 1)
	filters.Set("a/b", 2)
	filters.Delete(long)
	runtime.GC()
	if text.Value() != nil {
		t.Error("the deleted filter is still in memory")
	}
	if v, _ := filters.Get("a/b"); v != 2 {
		t.Errorf("the remaining filter has the value %d, want 2", v)
	}
}
