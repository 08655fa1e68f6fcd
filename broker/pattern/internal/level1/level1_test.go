package level1

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"unicode"
)

func TestTheScriptsAreThoseThatGo126Accepted(t *testing.T) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(unicode.Scripts)), func(name string) bool {
		_, err := Compile(`\p{` + name + "}")
		return err != nil
	})
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(names, " ")))); got != "e436e83bf777a4f62bef9bb7c1e7525041ea9e983c1f67e301da4417693fb891" {
		t.Errorf("these %d scripts are accepted, want 117: %v", len(names), names)
	}
}
