package core

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/auth"
)

// ErrUserChanged is returned by Reauthenticate for the credentials of another user.
var ErrUserChanged = errors.New("the user of a connection cannot change")

// Reauthenticate is like Renew, for a protocol that repeats the whole login. After an error, the front end must close the connection.
func (c *Client) Reauthenticate(ctx context.Context, a auth.Attempt) error {
	id, err := c.cfg.Authenticator.Login(ctx, a)
	if c.reportsEvents() {
		c.cfg.Events.Login(&c.Info, a, err)
	}
	if err != nil {
		return err
	}
	if id.Name != c.Info.User {
		return ErrUserChanged
	}
	c.identity = id
	c.stopExpiry()
	c.watchExpiry()
	return id.VHostAccess(c.Info.VHost)
}
