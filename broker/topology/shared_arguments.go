package topology

const (
	maxSharedTables     = 64
	maxSharedTableBytes = 512 // encoded size
)

// sharedArguments caches recent argument tables by their encoding. Applications declare many queues with equal arguments, and even a table
// with one entry takes twice the memory of a Queue. Stored tables are never modified, so the cache has no effect on the replicated state.
type sharedArguments map[string]Arguments

// share returns a table that is equal to args. The arguments must be valid.
func (s sharedArguments) share(args Arguments) Arguments {
	if len(args) == 0 {
		return args
	}
	var w writer
	w.table(args)
	if len(w.buf) > maxSharedTableBytes {
		return args
	}
	if shared, ok := s[string(w.buf)]; ok {
		return shared
	}
	if len(s) >= maxSharedTables {
		clear(s)
	}
	s[string(w.buf)] = args
	return args
}
