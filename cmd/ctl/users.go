package ctl

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// user is a user in the format of the HTTP API.
type user struct {
	Password         *string  `json:"password,omitempty"`
	PasswordHash     *string  `json:"password_hash,omitempty"`
	HashingAlgorithm string   `json:"hashing_algorithm,omitempty"`
	Tags             []string `json:"tags"`
}

func userCommands() []*command {
	var hashed bool
	return []*command{
		listing{path: at("users"), from: map[string]string{"user": "name"}, banner: bannerFunc("Listing users ...", nil)}.lists(command{
			use: "list_users [--no-table-headers]", short: "Lists users and their tags", section: users, tools: inBoth,
			columns: columns("user tags"),
		}),
		{
			use: "add_user <username> [<password>] [<password_hash> --pre-hashed-password]", minArgs: 1, maxArgs: 2, section: users, tools: inCtl,
			short: "Creates a user with no permissions",
			long:  "If you omit the password, it is read from standard input.",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&hashed, "pre-hashed-password", false,
					"treat the password as a Base64 hash from hash_password; the algorithm must match the node's password_hashing_module")
			},
			run: func(c *call, args []string) error { return addUser(c, args, hashed) },
		},
		{
			use: "delete_user <username>", minArgs: 1, maxArgs: 1, section: users, tools: inCtl,
			short: "Deletes a user and closes the user's connections",
			run: func(c *call, args []string) error {
				c.out.banner("Deleting user %q ...", args[0])
				err := c.node.Delete(c.ctx, control.Path("users", args[0]), "")
				return c.succeeded(orMissing(err, noUser(args[0])))
			},
		},
		{
			use: "change_password <username> <password>", minArgs: 1, maxArgs: 2, section: users, tools: inCtl,
			short: "Changes a user's password",
			long:  "If you omit the password, it is read from standard input.",
			run: func(c *call, args []string) error {
				c.out.banner("Changing password for user %q ...", args[0])
				password, err := readPassword(c, args)
				if err != nil {
					return err
				}
				return changeUser(c, args[0], func(u user) user { return user{Password: &password, Tags: u.Tags} })
			},
		},
		{
			use: "clear_password <username>", minArgs: 1, maxArgs: 1, section: users, tools: inCtl,
			short: "Removes a user's password, which disables password login for that user",
			run: func(c *call, args []string) error {
				c.out.banner("Clearing password for user %q ...", args[0])
				none := ""
				return changeUser(c, args[0], func(u user) user { return user{PasswordHash: &none, Tags: u.Tags} })
			},
		},
		{
			use: "set_user_tags <username> <tag> [...]", minArgs: 1, maxArgs: -1, section: users, tools: inCtl,
			short: "Sets a user's tags, such as administrator, monitoring, policymaker, management or standby",
			run: func(c *call, args []string) error {
				c.out.banner("Setting tags for user %q to [%s] ...", args[0], strings.Join(args[1:], ", "))
				return changeUser(c, args[0], func(u user) user {
					u.Tags = append([]string{}, args[1:]...)
					return u
				})
			},
		},
	}
}

func noUser(name string) error {
	return &failure{code: exitNoUser, text: fmt.Sprintf("User %q does not exist", name)}
}

func fetchUser(c *call, name string) (u user, err error) {
	err = c.node.Get(c.ctx, control.Path("users", name), &u)
	return u, orMissing(err, noUser(name))
}

func putUser(c *call, name string, u user) error {
	_, err := c.node.Put(c.ctx, control.Path("users", name), u)
	return err
}

func changeUser(c *call, name string, change func(user) user) error {
	u, err := fetchUser(c, name)
	if err != nil {
		return err
	}
	return c.succeeded(putUser(c, name, change(u)))
}

// readPassword returns args[1]. If that argument is missing, it reads a line from standard input instead.
func readPassword(c *call, args []string) (string, error) {
	if len(args) == 2 {
		return args[1], nil
	}
	return c.firstLine("Password")
}

func addUser(c *call, args []string, hashed bool) error {
	if args[0] == "" {
		return badArgument("Bad argument: user cannot be an empty string")
	}
	if hashed && len(args) == 2 && !isBase64(args[1]) {
		return badArgument("Bad argument: Could not Base64 decode provided password hash value")
	}
	c.out.banner("Adding user %q ...", args[0])
	secret, err := readPassword(c, args)
	if err != nil {
		return err
	}
	u := user{Password: &secret, Tags: []string{}}
	if hashed {
		if !isBase64(secret) {
			return &failure{code: exitData, text: "Could not Base64 decode provided password hash value"}
		}
		u = user{PasswordHash: &secret, Tags: []string{}}
	}
	if _, err := fetchUser(c, args[0]); err == nil {
		return &failure{code: exitSoftware, text: fmt.Sprintf("User %q already exists", args[0])}
	} else if c.failureOf(err).code != exitNoUser {
		return err
	}
	if err := putUser(c, args[0], u); err != nil {
		return err
	}
	if c.dryRun {
		return c.wouldDo("add the user", row{"status": "ok"})
	}
	welcome := fmt.Sprintf("Done. Don't forget to grant the user permissions to some virtual hosts! See '%s help set_permissions' to learn more.", c.tool.Program)
	if c.formatter == "json" {
		return c.printWithNode("", map[string]any{"status": "ok", "message": welcome})
	}
	c.out.banner("%s", welcome)
	return nil
}

func isBase64(s string) bool {
	_, err := base64.StdEncoding.DecodeString(s)
	return err == nil
}

func permissionCommands() []*command {
	return []*command{
		listing{path: func(c *call, _ []string) []string { return []string{"vhosts", c.vhost, "permissions"} },
			banner: bannerFunc("Listing permissions for vhost %q ...", itsVHost)}.lists(command{
			use:   "list_permissions [--vhost <vhost>] [--no-table-headers]",
			short: "Lists the permissions of all users in a virtual host", section: access, tools: inBoth,
			columns: columns("user configure write read"),
		}),
		listing{path: func(_ *call, args []string) []string { return []string{"users", args[0], "permissions"} },
			banner: bannerFunc("Listing permissions for user %q ...", itsUser)}.lists(command{
			use: "list_user_permissions [--no-table-headers] <username>", short: "Lists a user's permissions in all virtual hosts", section: access, tools: inBoth,
			minArgs: 1, maxArgs: 1, columns: columns("vhost configure write read"),
		}),
		{
			use: "authenticate_user <username> <password>", minArgs: 1, maxArgs: 2, section: users, tools: inCtl,
			short: "Checks whether a user can log in with a password",
			long:  "If you omit the password, it is read from standard input.",
			run: func(c *call, args []string) error {
				c.out.banner("Authenticating user %q ...", args[0])
				password, err := readPassword(c, args)
				if err != nil {
					return err
				}
				return authenticate(c, args[0], password)
			},
		},
		{
			use: "set_permissions [--vhost <vhost>] <username> <conf> <write> <read>", minArgs: 4, maxArgs: 4, section: access, tools: inCtl,
			short: "Sets a user's configure, write and read permissions in a virtual host",
			long:  "Each permission is a regular expression that is matched against queue and exchange names.",
			run: func(c *call, args []string) error {
				c.out.banner("Setting permissions for user %q in vhost %q ...", args[0], c.vhost)
				return c.succeeded(setPermissions(c, args[0], c.vhost, args[1:]))
			},
		},
		{
			use: "set_permissions_globally <username> <conf> <write> <read>", minArgs: 4, maxArgs: 4, section: access, tools: inCtl,
			short: "Sets a user's permissions in all existing virtual hosts",
			run: func(c *call, args []string) error {
				c.out.banner("Setting permissions for user %q in all virtual hosts ...", args[0])
				names, err := c.node.names("vhosts")
				if err != nil {
					return err
				}
				for _, vhost := range names {
					if err := setPermissions(c, args[0], vhost, args[1:]); err != nil {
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
				c.out.banner("Clearing permissions for user %q in vhost %q ...", args[0], c.vhost)
				return c.succeeded(ignoreNotFound(c, c.node.Delete(c.ctx, control.Path("permissions", c.vhost, args[0]), ""), args[0]))
			},
		},
	}
}

func topicPermissionCommands() []*command {
	return []*command{
		listing{path: func(c *call, _ []string) []string { return []string{"vhosts", c.vhost, "topic-permissions"} },
			banner: bannerFunc("Listing topic permissions for vhost %q ...", itsVHost)}.lists(command{
			use: "list_topic_permissions [--vhost <vhost>] [--no-table-headers]", short: "Lists the topic permissions in a virtual host", section: access, tools: inBoth,
			columns: columns("user exchange write read"),
		}),
		listing{path: func(_ *call, args []string) []string { return []string{"users", args[0], "topic-permissions"} },
			headless: true, banner: bannerFunc("Listing topic permissions for user %q ...", itsUser)}.lists(command{
			use:   "list_user_topic_permissions [--no-table-headers] <username>",
			short: "Lists a user's topic permissions in all virtual hosts", section: access, tools: inBoth,
			minArgs: 1, maxArgs: 1, columns: columns("vhost exchange write read"),
		}),
		{
			use: "set_topic_permissions [--vhost <vhost>] <username> <exchange> <write> <read>", minArgs: 4, maxArgs: 4, section: access, tools: inCtl,
			short: "Sets which routing keys a user can use to publish and bind on a topic exchange",
			run: func(c *call, args []string) error {
				c.out.banner("Setting topic permissions on %q for user %q in vhost %q ...", args[1], args[0], c.vhost)
				_, err := c.node.Put(c.ctx, control.Path("topic-permissions", c.vhost, args[0]),
					map[string]string{"exchange": args[1], "write": args[2], "read": args[3]})
				return c.succeeded(userOrVHost(c, err, args[0], c.vhost))
			},
		},
		{
			use: "clear_topic_permissions [--vhost <vhost>] <username> [<exchange>]", minArgs: 1, maxArgs: 2, section: access, tools: inCtl,
			short: "Clears a user's topic permissions for one exchange or for all exchanges",
			run: func(c *call, args []string) error {
				if len(args) == 2 {
					c.out.banner("Clearing topic permissions on %q for user %q in vhost %q ...", args[1], args[0], c.vhost)
				} else {
					c.out.banner("Clearing topic permissions for user %q in vhost %q ...", args[0], c.vhost)
				}
				path := append([]string{"topic-permissions", c.vhost}, args...)
				return c.succeeded(ignoreNotFound(c, c.node.Delete(c.ctx, control.Path(path...), ""), args[0]))
			},
		},
	}
}

func authenticate(c *call, name, password string) error {
	err := c.node.Authenticate(c.ctx, control.Credentials{Username: name, Password: password})
	if r := refusedWith(err, http.StatusForbidden); r != nil {
		return &failure{code: exitData, text: fmt.Sprintf("Error: failed to authenticate user %q\n%s", name, r.Reason)}
	}
	if err != nil {
		return err
	}
	return c.out.message("Success")
}

// setPermissions sets a user's configure, write and read permissions.
func setPermissions(c *call, user, vhost string, patterns []string) error {
	_, err := c.node.Put(c.ctx, control.Path("permissions", vhost, user),
		map[string]string{"configure": patterns[0], "write": patterns[1], "read": patterns[2]})
	return userOrVHost(c, err, user, vhost)
}

// userOrVHost makes an error more specific by checking which object is missing: the user or the virtual host.
func userOrVHost(c *call, err error, user, vhost string) error {
	if !namesMissingObject(err) {
		return err
	}
	return cmp.Or(requireUserAndVHost(c, user, vhost), err)
}

// ignoreNotFound ignores a "not found" error from clearing permissions, provided that the user and the virtual host exist.
func ignoreNotFound(c *call, err error, user string) error {
	if !isMissing(err) {
		return err
	}
	return requireUserAndVHost(c, user, c.vhost)
}

// requireUserAndVHost returns an error if the user or the virtual host does not exist.
func requireUserAndVHost(c *call, user, vhost string) error {
	var found any
	if isMissing(c.node.Get(c.ctx, control.Path("users", user), &found)) {
		return &failure{code: exitNoUser, text: fmt.Sprintf("User %s does not exist", user)}
	}
	if isMissing(c.node.Get(c.ctx, control.Path("vhosts", vhost), &found)) {
		return &failure{code: exitUnavailable, text: fmt.Sprintf("Virtual host %s does not exist", vhost)}
	}
	return nil
}
