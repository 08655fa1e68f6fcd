// Package termguard keeps hashicorp/raft from panicking when it cannot store its term.
//
// After a disk failure a node stops with an error that names the cause. A vote request that arrived during that stop
// would crash the process instead.
package termguard

import (
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Store is a stable store that only Raft may use.
type Store struct {
	raft.StableStore
	// Failed is called before Raft's main loop ends. It must not block, and must cause Raft to be shut down.
	Failed func(error)

	running atomic.Bool
}

// Arm enables the guard. Call it only after raft.NewRaft, or a failed write there would terminate the caller's goroutine.
func (s *Store) Arm() { s.running.Store(true) }

// SetUint64 terminates Raft's main goroutine if the term cannot be stored. Returning an error would make Raft panic, and
// returning nil would let it act in a term that is not on disk. Deferred cleanup still runs, so Shutdown completes.
func (s *Store) SetUint64(key []byte, value uint64) error {
	err := s.StableStore.SetUint64(key, value)
	if err != nil && string(key) == "CurrentTerm" && s.running.Load() {
		s.Failed(err)
		runtime.Goexit()
	}
	return err
}
