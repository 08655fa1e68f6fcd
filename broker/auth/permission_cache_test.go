package auth

import (
	"strings"
	"testing"
	"time"
)

func TestPermissionCacheStoresOnlyDigestsOfLongRoutingKeys(t *testing.T) {
	backend := &counted{granted: true}
	r, prefix := CachePermissions(backend, time.Hour, false), strings.Repeat("x", 60_000)
	for _, last := range []string{"a", "b", "a", "b"} {
		if granted, err := r.MayRoute(Write, Resource{VHost: "/", Name: "x"}, prefix+last); !granted || err != nil {
			t.Fatalf("got %t, %v", granted, err)
		}
	}
	if backend.asked != 2 {
		t.Errorf("the backend was called %d times, want once for each of 2 keys", backend.asked)
	}
	for key := range r.(*cachedPermissions).results.kept {
		if len(key.routingKey) > 255 {
			t.Errorf("the cache keeps a key of %d bytes", len(key.routingKey))
		}
	}
}
