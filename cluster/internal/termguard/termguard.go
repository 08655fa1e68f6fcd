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

// Store is a raft.StableStore that terminates the calling goroutine if the term cannot be stored. Only Raft may use it.
type Store struct {
	raft.StableStore
	// Failed is called if the term cannot be stored, just before Raft's main loop is ended. It must start a shutdown without blocking.
	Failed func(error)

	running atomic.Bool
}

// Arm enables the guard, which terminates any goroutine that fails to store the term. Call it only after raft.NewRaft. NewRaft stores the
// term on its caller's goroutine, which must not be terminated.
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
