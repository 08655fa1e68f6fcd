package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/cmd/control"
)

func permissionCommands() []*command {
	return []*command{
		{
			use: "authenticate_user <username> <password>", minArgs: 1, maxArgs: 2, section: users, tools: inCtl,
			short: "Checks whether a user can log in with a password",
			long:  "If you omit the password, it is read from standard input.",
			run: func(c *call, args []string) error {
				c.banner("Authenticating user %q ...", args[0])
				password, err := c.secret(args)
				if err != nil {
					return err
				}
				return c.authenticate(args[0], password)
			},
		},
		{
			use: "set_permissions [--vhost <vhost>] <username> <conf> <write> <read>", minArgs: 4, maxArgs: 4, section: access, tools: inCtl,
			short: "Sets a user's configure, write and read permissions in a virtual host",
			long:  "Each permission is a regular expression that is matched against queue and exchange names.",
			run: func(c *call, args []string) error {
				c.banner("Setting permissions for user %q in vhost %q ...", args[0], c.vhost)
				return c.succeeded(c.permit(args[0], c.vhost, args[1:]))
			},
		},
		{
			use: "set_permissions_globally <username> <conf> <write> <read>", minArgs: 4, maxArgs: 4, section: access, tools: inCtl,
			short: "Sets a user's permissions in all existing virtual hosts",
			run: func(c *call, args []string) error {
				c.banner("Setting permissions for user %q in all virtual hosts ...", args[0])
				names, err := c.names("vhosts")
				if err != nil {
					return err
				}
				for _, vhost := range names {
					if err := c.permit(args[0], vhost, args[1:]); err != nil {
						return err
					}
				}
				return c.succeeded(nil)
			},
		},
		{
			use: "clear_permissions [--vhost <vhost>] <username>", minArgs: 1, maxArgs: 1, section: access, tools: inCtl,
			short: "Revokes a user's permissions in a virtual host",
			run: func(c *call, args []string) error {
				c.banner("Clearing permissions for user %q in vhost %q ...", args[0], c.vhost)
				return c.succeeded(c.cleared(c.node.Delete(c.ctx, control.Path("permissions", c.vhost, args[0]), ""), args[0]))
			},
		},
		{
			use: "set_topic_permissions [--vhost <vhost>] <username> <exchange> <write> <read>", minArgs: 4, maxArgs: 4, section: access, tools: inCtl,
			short: "Sets which routing keys a user can use to publish and bind on a topic exchange",
			run: func(c *call, args []string) error {
				c.banner("Setting topic permissions on %q for user %q in vhost %q ...", args[1], args[0], c.vhost)
				_, err := c.node.Put(c.ctx, control.Path("topic-permissions", c.vhost, args[0]),
					map[string]string{"exchange": args[1], "write": args[2], "read": args[3]})
				return c.succeeded(c.userOrVHost(err, args[0], c.vhost))
			},
		},
		{
			use: "clear_topic_permissions [--vhost <vhost>] <username> [<exchange>]", minArgs: 1, maxArgs: 2, section: access, tools: inCtl,
			short: "Clears a user's topic permissions for one exchange or for all exchanges",
			run: func(c *call, args []string) error {
				if len(args) == 2 {
					c.banner("Clearing topic permissions on %q for user %q in vhost %q ...", args[1], args[0], c.vhost)
				} else {
					c.banner("Clearing topic permissions for user %q in vhost %q ...", args[0], c.vhost)
				}
				path := append([]string{"topic-permissions", c.vhost}, args...)
				return c.succeeded(c.cleared(c.node.Delete(c.ctx, control.Path(path...), ""), args[0]))
			},
		},
	}
}

func (c *call) authenticate(name, password string) error {
	err := c.node.Authenticate(c.ctx, control.Credentials{Username: name, Password: password})
	if r, ok := errors.AsType[*control.Refusal](err); ok && r.Code == http.StatusForbidden {
		return &failure{code: exitData, text: fmt.Sprintf("Error: failed to authenticate user %q\n%s", name, r.Reason)}
	}
	if err != nil {
		return err
	}
	return c.message("Success")
}

// permit sets a user's configure, write and read permissions.
func (c *call) permit(user, vhost string, patterns []string) error {
	_, err := c.node.Put(c.ctx, control.Path("permissions", vhost, user),
		map[string]string{"configure": patterns[0], "write": patterns[1], "read": patterns[2]})
	return c.userOrVHost(err, user, vhost)
}

// userOrVHost makes an error more specific by checking which object is missing: the user or the virtual host.
func (c *call) userOrVHost(err error, user, vhost string) error {
	if !isBad(err, "vhost_or_user_not_found") {
		return err
	}
	return cmp.Or(c.known(user, vhost), err)
}

// cleared ignores a "not found" error from clearing permissions, provided that the user and the virtual host exist.
func (c *call) cleared(err error, user string) error {
	if !isMissing(err) {
		return err
	}
	return c.known(user, c.vhost)
}

// known returns an error if the user or the virtual host does not exist.
func (c *call) known(user, vhost string) error {
	var found any
	if isMissing(c.node.Get(c.ctx, control.Path("users", user), &found)) {
		return &failure{code: exitNoUser, text: fmt.Sprintf("User %s does not exist", user)}
	}
	if isMissing(c.node.Get(c.ctx, control.Path("vhosts", vhost), &found)) {
		return &failure{code: exitUnavailable, text: fmt.Sprintf("Virtual host %s does not exist", vhost)}
	}
	return nil
}

// names returns the names of the objects at an API path.
func (c *call) names(path ...string) ([]string, error) {
	var found []struct{ Name string }
	if err := c.node.Get(c.ctx, control.Path(path...)+"?columns=name", &found); err != nil {
		return nil, err
	}
	names := make([]string, len(found))
	for i, f := range found {
		names[i] = f.Name
	}
	return names, nil
}
