// Package termguard keeps hashicorp/raft from panicking when the term cannot be stored.
//
// After a disk failure, a node shuts down and reports the cause. Without this guard, a vote request during that shutdown would crash the
// process.
package termguard

import (
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Store wraps a raft.StableStore with the guard. Only Raft may use a Store.
type Store struct {
	raft.StableStore
	// Failed is called just before the guard ends Raft's main loop. It must trigger a Raft shutdown without blocking.
	Failed func(error)

	running atomic.Bool
}

// Arm enables the guard, which terminates any goroutine that fails to store the term. Call it only after raft.NewRaft, because NewRaft
// stores the term on the caller's own goroutine.
func (s *Store) Arm() { s.running.Store(true) }

// SetUint64 stores a value. If the term cannot be stored, SetUint64 terminates Raft's main goroutine. Returning an error would make Raft
// panic, and returning nil would let Raft act in an unpersisted term. Deferred functions still run, so Shutdown completes.
func (s *Store) SetUint64(key []byte, value uint64) error {
	err := s.StableStore.SetUint64(key, value)
	if err != nil && string(key) == "CurrentTerm" && s.running.Load() {
		s.Failed(err)
		runtime.Goexit()
	}
	return err
}
