package management

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// backlog is the state of a queue that holds messages or dead letters.
type backlog struct {
	queue                       queue.ID
	ready, unacked, deadLetters uint64
	consumed                    bool
}

type backlogs []backlog

// scanBacklogs lists the nonempty queues that this node leads. A pass over all queues is the largest cost of a report, so the callers
// derive all their symptoms from one.
func scanBacklogs(ctx context.Context, o Observer) backlogs {
	var mu sync.Mutex // an engine may still call the function after ctx has ended
	var list backlogs
	o.Values(ctx, false, func(_ uint64, f *leader.Figures) float64 {
		if f.Ready+f.Unacked+f.DeadLetters > 0 {
			mu.Lock()
			defer mu.Unlock()
			list = append(list, backlog{f.Queue, f.Ready, f.Unacked, f.DeadLetters, f.Consumers > 0})
		}
		return 0
	})
	mu.Lock()
	defer mu.Unlock()
	return list
}

// values returns a number of messages for each queue that matches. It omits zeros.
func (all backlogs) values(of func(*backlog) (messages uint64, matches bool)) (list []leader.Value) {
	for i := range all {
		if n, matches := of(&all[i]); matches && n > 0 {
			list = append(list, leader.Value{Queue: all[i].queue, Value: float64(n)})
		}
	}
	return list
}
