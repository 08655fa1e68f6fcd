package roster

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

func TestOneNodeAtATimeClaimsTheImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes["a"], nodes["b"]
		release, silent, err := a.ClaimImport(t.Context(), a.others)
		if len(silent) != 0 || err != nil {
			t.Fatalf("the first claim: silent nodes %q, %v", silent, err)
		}
		for id, n := range nodes {
			if _, _, err := n.ClaimImport(t.Context(), n.others); !errors.Is(err, ErrImportClaimed) {
				t.Errorf("a second claim on node %s: %v", id, err)
			}
		}
		release()
		if _, silent, err := b.ClaimImport(t.Context(), func() []string { return []string{"a", "unreachable"} }); !slices.Equal(silent, []string{"unreachable"}) || err != nil {
			t.Errorf("a claim after the release: silent nodes %q, %v; want the unreachable node and no error", silent, err)
		}
	})
}
