package core

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/internal/wait"
)

// revocations tracks users whose permissions have changed, so that their consumers can be rechecked. Without the recheck, a consumer would
// keep receiving messages after losing its read permission. RabbitMQ rechecks consumers only when a client renews its secret.
type revocations struct {
	wake chan struct{}

	mu    sync.Mutex
	users map[string]bool // "" stands for all users
}

// maxRevokedUsers limits the number of users tracked by name. Above this limit, all clients are rechecked.
const maxRevokedUsers = 1000

// Revise cancels a user's consumers that have lost a read permission. An empty user name means all users. Call Revise after
// a permission change. It does not block.
func (b *Broker) Revise(user string) {
	r := &b.revoked
	r.mu.Lock()
	if len(r.users) >= maxRevokedUsers {
		user = ""
	}
	r.users[user] = true
	r.mu.Unlock()
	wait.Signal(r.wake)
}

func (b *Broker) announceRevocations(ctx context.Context) {
	r := &b.revoked
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		r.mu.Lock()
		users := r.users
		r.users = make(map[string]bool)
		r.mu.Unlock()
		for _, c := range b.named("") {
			if users[""] || users[c.Info.User] {
				c.permissionsChanged.Store(true)
				c.Wake()
			}
		}
	}
}
