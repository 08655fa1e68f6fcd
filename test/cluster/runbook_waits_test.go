//go:build system && long

package cluster

import (
	"testing"
	"time"
)

func TestRunbooksDelayOtherClientsAtMostTwoSeconds(t *testing.T) {
	for name, run := range map[string]func(*testing.T) time.Duration{"lost disk": replaceLostDisk, "secret": changeClusterSecret} {
		t.Run(name, func(t *testing.T) {
			if wait := run(t); wait > 2*time.Second {
				t.Errorf("a client on another node waited %v", wait)
			}
		})
	}
}
