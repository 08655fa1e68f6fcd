package roster

import (
	"testing"
	"testing/synctest"
)

func TestContainerIDHasOneOwnerInTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		release, ok := nodes["a"].ClaimContainer(t.Context(), "/", "app")
		if !ok {
			t.Fatal("the first claim failed")
		}
		for id, n := range nodes {
			if _, ok := n.ClaimContainer(t.Context(), "/", "app"); ok {
				t.Errorf("node %s granted a second claim", id)
			}
		}
		if _, ok := nodes["b"].ClaimContainer(t.Context(), "other", "app"); !ok {
			t.Error("a claim in another virtual host failed")
		}
		release()
		if _, ok := nodes["b"].ClaimContainer(t.Context(), "/", "app"); !ok {
			t.Error("a claim after the release failed")
		}
	})
}
