package edge

import (
	"errors"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// maxFinished limits the backlog of finished transactions to report to one primary group. The report lets the group drop their commit
// decisions. Transactions beyond the limit are not reported, and the group must find out on its own that they have finished.
const maxFinished = 4096

// coordinator assigns numbers to this process's transactions and keeps their statistics. The zero value is ready to use.
type coordinator struct {
	mu    sync.Mutex
	last  uint64
	open  map[Target][]uint64 // sequence numbers of the running transactions on each target, ascending
	done  map[uint64][]uint64 // finished transactions, keyed by the group that still stores their commit decisions
	stats TxStats
}

// TxStats counts the transactions that this node has coordinated or resolved since it started.
type TxStats struct {
	Commits uint64
	Aborts  [queue.TxReasons]uint64 // by reason
	Unknown uint64                  // commits that timed out with an unknown outcome
	// ResolvedCommits and ResolvedAborts count the prepared transaction parts whose coordinator stopped responding, so that a leader on
	// this node had to get the outcome from the primary group.
	ResolvedCommits, ResolvedAborts uint64
}

// TxStats returns this node's transaction counters.
func (e *Edge) TxStats() TxStats {
	e.txs.mu.Lock()
	defer e.txs.mu.Unlock()
	return e.txs.stats
}

// begin returns the number of a new transaction.
func (c *coordinator) begin(parts []*txPart) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open, c.done = make(map[Target][]uint64), make(map[uint64][]uint64)
	}
	c.last++
	for _, p := range parts {
		c.open[p.target] = append(c.open[p.target], c.last)
	}
	return c.last
}

// end records that the coordinator will send no more requests for a transaction.
func (c *coordinator) end(number uint64, parts []*txPart) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		open := c.open[p.target]
		i, _ := slices.BinarySearch(open, number)
		c.open[p.target] = slices.Delete(open, i, i+1)
		if len(open) == 1 {
			delete(c.open, p.target)
		}
	}
}

// finished records that all participants have applied a transaction.
func (c *coordinator) finished(primary Target, number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if done := c.done[primary.Group]; primary.Group != 0 && len(done) < maxFinished {
		c.done[primary.Group] = append(done, number)
	}
}

// command builds one transaction step for t. The step also tells t which earlier transactions are over, so that t can drop their state.
func (c *coordinator) command(step queue.TxStep, id queue.TxID, t Target) queue.Tx {
	c.mu.Lock()
	defer c.mu.Unlock()
	done := c.done[t.Group]
	delete(c.done, t.Group)
	return queue.Tx{Step: step, ID: id, Floor: c.open[t][0], Finished: done}
}

// count adds the result of one Edge.Commit call to the statistics. An abort counts even if the core then repeats the commit
// without a deleted exclusive or auto-delete queue.
func (c *coordinator) count(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch abort, ok := errors.AsType[*leader.TxAbortedError](err); {
	case ok && abort.Reason < queue.TxReasons:
		c.stats.Aborts[abort.Reason]++
	case err == nil || errors.Is(err, leader.ErrTxUnfinished):
		c.stats.Commits++
	default:
		c.stats.Unknown++
	}
}

func (c *coordinator) countResolved(committed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if committed {
		c.stats.ResolvedCommits++
	} else {
		c.stats.ResolvedAborts++
	}
}
