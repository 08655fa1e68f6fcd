package migrate

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"regexp"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/cmd/control"
)

const temporaryPrefix = "warren-migrate-"

// temporaryName is the name of the temporary user, and the prefix of the temporary exchanges.
func (m *Migration) temporaryName() string { return temporaryPrefix + m.header.ID }

// temporaryNameFor returns the name of a queue's temporary objects: the exchange in Warren and the policy at the source.
func (m *Migration) temporaryNameFor(q queueName) string {
	sum := sha256.Sum256([]byte(q.name))
	return fmt.Sprintf("%s.%x", m.temporaryName(), sum[:12])
}

// createUser creates a temporary Warren user to publish the messages, unless the operator specified a user. The temporary user is
// unaffected by the import and needs no password from the operator. It has the impersonator tag, so that Warren accepts messages with their
// original user-id.
func (m *Migration) createUser(ctx context.Context) error {
	if m.target.namedUser {
		return nil
	}
	name, password := m.temporaryName(), rand.Text()
	user := map[string]any{"password_hash": auth.NewPasswordHash(auth.SHA256, password), "hashing_algorithm": auth.SHA256, "tags": []string{"impersonator"}}
	if _, err := m.target.API.Put(ctx, control.Path("users", name), user); err != nil {
		return fmt.Errorf("cannot create the temporary user %s in Warren: %w", name, err)
	}
	m.target.uri = m.target.uri.WithCredentials(name, password)
	own := "^" + regexp.QuoteMeta(name)
	permissions := map[string]string{"configure": own, "write": ".*", "read": own}
	granted := make(map[string]bool)
	for _, j := range m.jobs {
		if j.problem != "" || granted[j.vhost] {
			continue
		}
		granted[j.vhost] = true
		// Ignore status 400, which means that the virtual host was not imported. The failure is reported later, for each affected queue.
		if _, err := m.target.API.Put(ctx, control.Path("permissions", j.vhost, name), permissions); err != nil && !hasStatus(err, http.StatusBadRequest) {
			return fmt.Errorf("cannot give the temporary user %s access to vhost %q: %w", name, j.vhost, err)
		}
	}
	return nil
}

// deleteUser deletes the temporary user. This also cleans up after a killed run, because all runs use the same name.
func (m *Migration) deleteUser(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err := m.target.API.Delete(ctx, control.Path("users", m.temporaryName()), ""); err != nil && !hasStatus(err, http.StatusNotFound) {
		return fmt.Errorf("the temporary user %s remains in Warren until the next run: %v", m.temporaryName(), err)
	}
	return nil
}

func hasStatus(err error, code int) bool {
	refusal, refused := errors.AsType[*control.Refusal](err)
	return refused && refusal.Code == code
}
