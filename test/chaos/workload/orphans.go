package workload

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// recoveredInfix separates the original name of a recovered orphan from its queue ID.
const recoveredInfix = "-recovered-"

var orphanRemedy = regexp.MustCompile(`recover_orphaned_queue (\d+)`)

// OriginalName returns the name to which a queue's messages were published. It differs only for a recovered orphan.
func OriginalName(queue string) string {
	original, _, _ := strings.Cut(queue, recoveredInfix)
	return original
}

// recoverOrphans follows doctor's remedy for the queues whose declaration a revert has erased, and consumes them. A majority of a queue's
// own disks may have kept its messages, so they must still arrive. The publishers must have stopped.
func (r *RevertRound) recoverOrphans(ctx context.Context) error {
	var report struct {
		Findings []struct{ Queue, Remedy string }
	}
	if err := r.c.callJSON(ctx, 1, http.MethodGet, "/api/warren/stuck", nil, &report); err != nil {
		return fmt.Errorf("search for orphans: %w", err)
	}
	for _, f := range report.Findings {
		if id := orphanRemedy.FindStringSubmatch(f.Remedy); id != nil && strings.HasPrefix(f.Queue, r.prefix) {
			path := "/api/warren/orphans/%2F/" + OriginalName(f.Queue) + recoveredInfix + id[1]
			if err := r.c.callJSON(ctx, 1, http.MethodPost, path, map[string]string{"id": id[1]}, nil); err != nil {
				return fmt.Errorf("recover the orphan of %s: %w", f.Queue, err)
			}
		}
	}
	var queues []listedQueue // an earlier request may have succeeded without a response
	if err := r.c.callJSON(ctx, 1, http.MethodGet, "/api/queues?disable_stats=true&columns=name", nil, &queues); err != nil {
		return fmt.Errorf("list the recovered orphans: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range queues {
		if strings.HasPrefix(q.Name, r.prefix) && strings.Contains(q.Name, recoveredInfix) && !slices.Contains(r.queues, q.Name) {
			r.queues = append(r.queues, q.Name)
			r.startConsumer(q.Name, 1)
		}
	}
	return nil
}
