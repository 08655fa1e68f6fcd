package meta

import (
	"time"

	pb "github.com/warrenmq/warren/proto"
)

// Every log entry costs two fsyncs and several requests on every node, so commands should share entries. But clients that each send one
// command at a time drift apart, until every command gets its own entry. The leader therefore delays the next entry briefly, like
// PostgreSQL's commit_delay. If n commands were in flight during the last commit, the leader assumes n active clients and waits for n
// commands. It does not wait if n is less than gatherClients.
const (
	// gatherWindow is the maximum wait for more commands, measured from the last commit.
	gatherWindow = 5 * time.Millisecond
	// gatherClients is the minimum number of concurrent commands for which the leader delays an entry to batch them.
	gatherClients = 4
)

// forecast says how many commands to wait for before appending the next entry, and until when. The zero value means no wait.
type forecast struct {
	commands int
	until    time.Time
}

// forecastAfter estimates the next entry's commands from those just committed plus the batches that arrived meanwhile (queued).
func forecastAfter(committed []appendRequest, queued int) forecast {
	commands := queued
	for _, req := range committed {
		commands += len(req.batch.GetCommands())
	}
	if commands < gatherClients {
		return forecast{}
	}
	return forecast{commands, time.Now().Add(gatherWindow)}
}

// gather collects the requests for one entry, starting with the first request and any queued requests. It then waits until the expected
// number of commands has arrived or the deadline has passed.
func (a *appender) gather(first appendRequest, expected forecast) (reqs []appendRequest) {
	commands, size := 0, 0
	batches := make(map[string]int) // number of batches from each node
	for next := first; ; {
		reqs = append(reqs, next)
		commands += len(next.batch.GetCommands())
		size += batchBytes(next.batch)
		if len(reqs) >= entryBatches || size >= entryBytes {
			return reqs
		}
		origin := next.batch.GetOrigin()
		batches[origin]++
		if batches[origin] >= maxSending || commands >= expected.commands {
			expected = forecast{} // stop waiting: enough commands have arrived, or this sender can send no more until the entry commits
		}
		var ok bool
		if next, ok = a.next(expected.until); !ok {
			return reqs
		}
	}
}

// next returns the next request. If the queue is empty, it waits until the deadline at most.
func (a *appender) next(deadline time.Time) (req appendRequest, ok bool) {
	if len(a.queue) > 0 { // the receive cannot block, because no other goroutine reads the queue
		return <-a.queue, true
	}
	if wait := time.Until(deadline); wait > 0 {
		select {
		case req = <-a.queue:
			return req, true
		case <-time.After(wait):
		}
	}
	return req, false
}

func batchBytes(b *pb.MetaBatch) (n int) {
	for _, c := range b.GetCommands() {
		n += len(c.GetTopology()) + len(c.GetMqtt()) + 32
	}
	return n
}
