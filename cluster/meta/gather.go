package meta

import (
	"time"

	pb "github.com/warrenmq/warren/proto"
)

// A log entry costs two fsyncs and several requests on every node, however few commands it holds. Clients that send one command at a time
// tend to drift apart, until every command gets its own entry. To keep them batched, the next entry waits briefly for as many commands as
// were in flight during the last commit, like PostgreSQL's commit_delay. It does not wait if there were fewer than gatherClients.
const (
	// gatherWindow is how long after a commit the next entry may wait for more commands.
	gatherWindow = 5 * time.Millisecond
	// gatherClients is the minimum number of concurrent commands that makes waiting worthwhile.
	gatherClients = 4
)

// forecast is how many commands the next entry waits for, and until when. The zero value does not wait.
type forecast struct {
	commands int
	until    time.Time
}

// forecastAfter returns the forecast after a commit. queued is the number of batches that arrived during the commit.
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

// gather collects the requests for one entry. It takes the first request and any queued requests, and waits for more until
// the forecast's count or deadline is reached.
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
			expected = forecast{} // a node at its in-flight limit sends nothing more until this entry is committed
		}
		var ok bool
		if next, ok = a.next(expected.until); !ok {
			return reqs
		}
	}
}

// next returns a request that is queued or arrives before the deadline.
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
