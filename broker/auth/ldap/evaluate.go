package ldap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"

	goldap "github.com/go-ldap/ldap/v3"
)

// queryTags returns a user's tags. As in RabbitMQ, an error in a query only withholds its tag, but an aborted query or a failed bind refuses
// the login.
func (b *Backend) queryTags(ctx context.Context, u *user) (tags []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timeout)
	defer cancel()
	conn := b.queryConn(ctx, u.login)
	about := make(map[string]string)
	setIfKnown(about, "vhost", u.vhost)
	for _, tag := range b.tags {
		switch got := b.evaluate(ctx, conn, u, tag.query, "tag", tag.name, about); {
		case got.certainly(yes):
			tags = append(tags, tag.name)
		case got.outcome == aborted, conn.err != nil:
			return nil, b.failed(contextError(ctx, fmt.Errorf("tag %s: %w", tag.name, worseError(conn.err, got.doubt))))
		case got.doubt != nil && !errors.Is(got.doubt, errNoEntry) && !errors.Is(got.doubt, errNoBranch):
			b.cfg.Logger.Error("LDAP tag query failed; tag not granted", "user", u.name, "tag", tag.name, "error", contextError(ctx, got.doubt))
		}
	}
	if b.cfg.AskAs.DN != "" && b.cfg.AskAs != u.login { // the login has not verified the service account yet
		if err := conn.open(); err != nil {
			return nil, b.failed(contextError(ctx, err))
		}
	}
	return tags, nil
}

// evaluate runs a query for a user. about has the variables that do not derive from the user's name.
func (b *Backend) evaluate(ctx context.Context, conn searcher, u *user, query check, what, name string, about map[string]string) result {
	variables := userVariables(u.name)
	variables["user_dn"] = u.dn
	maps.Copy(variables, about)
	got := query(&queryContext{searcher: conn, variables: variables, groups: b.cfg.GroupBase})
	level := slog.LevelDebug
	if b.cfg.Verbose {
		level = slog.LevelInfo
	}
	details := []any{"user", u.name, what, name, "granted", got.certainly(yes)}
	if got.doubt != nil {
		details = append(details, "reason", got.doubt)
	}
	b.cfg.Logger.Log(ctx, level, "LDAP query evaluated", details...)
	return got
}

// queryConn returns a connection for queries, which lasts until ctx ends. It binds with login unless Config.AskAs is set.
func (b *Backend) queryConn(ctx context.Context, login Login) *lazyConn {
	if !b.cfg.AskAs.isClient() {
		login = b.cfg.AskAs
	}
	return &lazyConn{connect: func() (*goldap.Conn, error) { return b.connectAny(ctx, login) }}
}

// lazyConn connects to the directory on first use, and does not retry.
type lazyConn struct {
	connect func() (*goldap.Conn, error)
	tried   bool
	conn    *goldap.Conn
	err     error
}

func (c *lazyConn) open() error {
	if !c.tried {
		c.tried = true
		c.conn, c.err = c.connect()
	}
	return c.err
}

func (c *lazyConn) Search(r *goldap.SearchRequest) (*goldap.SearchResult, error) {
	if err := c.open(); err != nil {
		return nil, err
	}
	return c.conn.Search(r)
}
