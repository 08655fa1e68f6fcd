package routing

import (
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"github.com/warrenmq/warren/broker/topology"
)

func TestASharedWordDoesNotKeepARemovedLongKeyInMemory(t *testing.T) {
	trie, long := newTopic(), "a."+strings.Repeat("x", topology.MaxTopicKey-2)
	text := weak.Make(unsafe.StringData(long))
	trie.add(&topology.Binding{RoutingKey: long}, target{queue: 1})
	trie.add(&topology.Binding{RoutingKey: "a.b"}, target{queue: 2})
	trie.remove(&topology.Binding{RoutingKey: long}, target{queue: 1})
	runtime.GC()
	if text.Value() != nil {
		t.Error("the removed key is still in memory")
	}
	if trie.root.child("a").child("b") == nil {
		t.Error("the remaining binding is missing")
	}
}
