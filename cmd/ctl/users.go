package ctl

import (
	"encoding/base64"
	"fmt"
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
		{
			use: "add_user <username> [<password>] [<password_hash> --pre-hashed-password]", minArgs: 1, maxArgs: 2, section: users, tools: inCtl,
			short: "Creates a user with no permissions",
			long:  "If you omit the password, it is read from standard input.",
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&hashed, "pre-hashed-password", false,
					"treat the password as a Base64 hash from hash_password; the algorithm must match the node's password_hashing_module")
			},
			run: func(c *call, args []string) error { return c.addUser(args, hashed) },
		},
		{
			use: "delete_user <username>", minArgs: 1, maxArgs: 1, section: users, tools: inCtl,
			short: "Deletes a user and closes the user's connections",
			run: func(c *call, args []string) error {
				c.banner("Deleting user %q ...", args[0])
				err := c.node.Delete(c.ctx, control.Path("users", args[0]), "")
				if isMissing(err) {
					return noUser(args[0])
				}
				return c.succeeded(err)
			},
		},
		{
			use: "change_password <username> <password>", minArgs: 1, maxArgs: 2, section: users, tools: inCtl,
			short: "Changes a user's password",
			long:  "If you omit the password, it is read from standard input.",
			run: func(c *call, args []string) error {
				c.banner("Changing password for user %q ...", args[0])
				password, err := c.secret(args)
				if err != nil {
					return err
				}
				return c.changeUser(args[0], func(u user) user { return user{Password: &password, Tags: u.Tags} })
			},
		},
		{
			use: "clear_password <username>", minArgs: 1, maxArgs: 1, section: users, tools: inCtl,
			short: "Removes a user's password, which disables password login for that user",
			run: func(c *call, args []string) error {
				c.banner("Clearing password for user %q ...", args[0])
				none := ""
				return c.changeUser(args[0], func(u user) user { return user{PasswordHash: &none, Tags: u.Tags} })
			},
		},
		{
			use: "set_user_tags <username> <tag> [...]", minArgs: 1, maxArgs: -1, section: users, tools: inCtl,
			short: "Sets a user's tags, such as administrator, monitoring, policymaker or management",
			run: func(c *call, args []string) error {
				c.banner("Setting tags for user %q to [%s] ...", args[0], strings.Join(args[1:], ", "))
				return c.changeUser(args[0], func(u user) user {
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

func (c *call) user(name string) (u user, err error) {
	err = c.node.Get(c.ctx, control.Path("users", name), &u)
	if isMissing(err) {
		err = noUser(name)
	}
	return u, err
}

func (c *call) putUser(name string, u user) error {
	_, err := c.node.Put(c.ctx, control.Path("users", name), u)
	return err
}

func (c *call) changeUser(name string, change func(user) user) error {
	u, err := c.user(name)
	if err != nil {
		return err
	}
	return c.succeeded(c.putUser(name, change(u)))
}

// secret returns args[1]. If that argument is missing, it reads a line from standard input instead.
func (c *call) secret(args []string) (string, error) {
	if len(args) == 2 {
		return args[1], nil
	}
	return c.firstLine("Password")
}

// firstLine reads a secret from the first line of standard input. The argument is the secret's name for error messages.
func (c *call) firstLine(what string) (string, error) {
	var b strings.Builder
	one := make([]byte, 1)
	for {
		n, err := c.In.Read(one)
		if n == 1 && one[0] != '\n' {
			b.WriteByte(one[0])
			continue
		}
		text := strings.TrimPrefix(strings.TrimSuffix(b.String(), "\r"), "\ufeff")
		if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") {
			return "", &failure{code: exitData, text: "Standard input is encoded as UTF-16. Save the file as UTF-8."}
		}
		if n == 1 || text != "" {
			return text, nil
		}
		if err != nil {
			return "", &failure{code: exitData, text: what + " is not provided via argument or stdin"}
		}
	}
}

func (c *call) addUser(args []string, hashed bool) error {
	if args[0] == "" {
		return badArgument("Bad argument: user cannot be an empty string")
	}
	if hashed && len(args) == 2 && !isBase64(args[1]) {
		return badArgument("Bad argument: Could not Base64 decode provided password hash value")
	}
	c.banner("Adding user %q ...", args[0])
	secret, err := c.secret(args)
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
	if _, err := c.user(args[0]); err == nil {
		return &failure{code: exitSoftware, text: fmt.Sprintf("User %q already exists", args[0])}
	} else if c.failureOf(err).code != exitNoUser {
		return err
	}
	if err := c.putUser(args[0], u); err != nil {
		return err
	}
	welcome := fmt.Sprintf("Done. Don't forget to grant the user permissions to some virtual hosts! See '%s help set_permissions' to learn more.", c.Program)
	if c.formatter == "json" {
		name, err := c.nodeName()
		if err != nil {
			return err
		}
		return c.printJSON(map[string]any{"status": "ok", "node": name, "message": welcome})
	}
	c.banner("%s", welcome)
	return nil
}

func isBase64(s string) bool {
	_, err := base64.StdEncoding.DecodeString(s)
	return err == nil
}
