//go:build system && long

package objectstore

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/test/internal/seaweed"
)

// SeaweedFS reports full volumes as an internal error, so the cause cannot be Full.
func TestFullSeaweedFS(t *testing.T) {
	server := seaweed.ForTest(t, seaweed.Options{Volumes: 2, VolumeMiB: 1})
	store, data := open(t, server.Config("full")), randomBytes(1<<20)
	var err error
	for i := 0; err == nil && i < 600; i++ { // it notices a full volume only at the next heartbeat
		err = put(t.Context(), store, fmt.Sprint(i), data)
		time.Sleep(100 * time.Millisecond)
	}
	if objectstore.CauseOf(err) != objectstore.Failed || !strings.Contains(err.Error(), "free space") {
		t.Errorf("put: %v", err)
	}
	if got, err := get(t.Context(), store, "0", 0, math.MaxInt64); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d bytes: %v", len(got), err)
	}
}
