package xdeath

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestOnlyTheLastMoveIsMarked(t *testing.T) {
	m := queue.Message{Extensions: queue.Extensions(nil).WithDeathsSinceMove(3)}
	MarkMovedTo(&m, "a")
	earlier := m
	MarkMovedTo(&m, "b")
	if n, _ := m.Extensions.DeathsSinceMove(); n != 3 || !WasMovedTo(&m, "b") || WasMovedTo(&m, "a") || !WasMovedTo(&earlier, "a") || m.Validate() != nil {
		t.Errorf("the extensions are %q, after %q", m.Extensions, earlier.Extensions)
	}
}

func TestPackageQueueDoesNotUseTheTagOfTheMark(t *testing.T) {
	files, err := filepath.Glob("../../queue/*.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		if text, err := os.ReadFile(file); err != nil || strings.Contains(string(text), fmt.Sprint("ExtensionTag = ", extensionMovedTo)) {
			t.Errorf("%s uses the tag %d (%v)", file, extensionMovedTo, err)
		}
	}
}
